import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { listenUdp } from '../../../../registrator/serve/dns/udp-sockets.ts';
import { freePort } from '../../../support/ports.ts';

it('replies from the queried address, including an address that the host acquires later', async () => {
  const port = await freePort();
  const addresses = ['127.0.0.1', '127.0.0.2', '192.0.2.1'];
  const server = await listenUdp(
    { host: '0.0.0.0', port },
    (bytes, _client, reply) => reply(bytes),
    () => addresses,
  );
  const client = createSocket('udp4');
  onTestFinished(() => {
    server.close();
    client.close();
  });
  await once(client.bind(0, '127.0.0.1'), 'listening');
  const findSource = async (address: string) => {
    client.send('query', port, address);
    const [, sender] = await once(client, 'message');
    return sender.address;
  };
  expect([await findSource('127.0.0.1'), await findSource('127.0.0.2')]).toEqual(['127.0.0.1', '127.0.0.2']);
  expect(await findSource('127.0.0.3')).toBe('127.0.0.1');
  addresses.push('127.0.0.3');
  await expect.poll(() => findSource('127.0.0.3')).toBe('127.0.0.3');
});

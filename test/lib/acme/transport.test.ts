import { once } from 'node:events';
import type { RequestListener } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { createHttpsTransport, RESPONSE_BYTES_MAX } from '../../../lib/acme/transport.ts';
import { issueCertificate } from '../../../server/transport/tls/issue.ts';

async function fetchFrom(handler: RequestListener, signal = new AbortController().signal) {
  const hosts = ['127.0.0.1'];
  const pair = await issueCertificate({ subject: { CN: 'CA' }, usage: ['serverAuth'], hosts, validityDays: 1 });
  const server = createServer(pair, handler);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  return createHttpsTransport(pair.cert)({ method: 'GET', url, headers: {}, signal });
}

test('follows no redirect', async () => {
  const response = await fetchFrom((_, reply) => void reply.writeHead(302, { Location: '/other' }).end());
  expect(response).toMatchObject({ status: 302, headers: { location: '/other' } });
});

test('rejects a long response', async () => {
  await expect(fetchFrom((_, reply) => void reply.end('x'.repeat(RESPONSE_BYTES_MAX + 1)))).rejects.toThrow('256 KiB');
});

test('rejects a truncated response', async () => {
  await expect(fetchFrom((_, reply) => void reply.write('x', () => reply.destroy()))).rejects.toThrow();
});

test('abandons a stalled response', async () => {
  await expect(fetchFrom((_, reply) => void reply.write('x'), AbortSignal.timeout(200))).rejects.toThrow();
});

import { spawnSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { lookup, Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';

const EXAMPLE_ADDRESS = '10.0.0.7';
const GUARD_ERROR = /tests may only reach loopback/;

describe.skipIf(process.env.ROSTER_TEST_NETWORK === 'host')('test network isolation', () => {
  // If this check fails, the tests below are not run, so they cannot send any traffic.
  beforeAll(() => {
    const addresses = Object.values(networkInterfaces()).flat();
    expect(addresses.filter((address) => address?.internal !== true)).toEqual([]);
  });

  it('gives child processes no route to an example address', () => {
    const script = `require('node:net').connect(80, '${EXAMPLE_ADDRESS}').on('error', ({ code }) => console.log(code))`;
    expect(spawnSync(process.execPath, ['-e', script], { encoding: 'utf8' }).stdout).toBe('ENETUNREACH\n');
  });

  it.each([
    ['an IPv4 address', () => connect(80, EXAMPLE_ADDRESS)],
    ['an IPv6 address', () => connect({ port: 80, host: '2001:db8::7' })],
    [
      'a name',
      () =>
        connect({
          port: 80,
          host: 'web',
          lookup: (_, __, done) => done(null, [{ address: EXAMPLE_ADDRESS, family: 4 }]),
        }),
    ],
  ])('rejects TCP connections to %s before they reach the kernel', async (_, open) => {
    await expect(once(open(), 'connect')).rejects.toThrow(GUARD_ERROR);
  });

  it('also rejects HTTP and UDP', async () => {
    await expect(fetch(`http://${EXAMPLE_ADDRESS}/`)).rejects.toMatchObject({
      cause: { message: expect.stringMatching(GUARD_ERROR) },
    });
    const socket = createSocket('udp4');
    onTestFinished(() => void socket.close());
    expect(String(await new Promise((resolve) => socket.send('x', 53, EXAMPLE_ADDRESS, resolve)))).toMatch(GUARD_ERROR);
  });

  it('never queries a name server', async () => {
    await expect(lookup('web.example.org')).rejects.toMatchObject({ code: 'ENOTFOUND' });
    expect(new Resolver().getServers()).toEqual(['127.0.0.1:1']);
  });
});

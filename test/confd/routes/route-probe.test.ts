import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { RouteProbe } from '../../../confd/routes/route-probe.ts';
import { silentLogger } from '../../../lib/log/log.ts';

it('reports the hosts that another site or an old file serves, and all hosts once the proxy stops', async () => {
  const shadowed = new Set(['b.com']);
  const server = createServer(({ headers }, response) => {
    response.end(shadowed.has(headers.host!) ? '' : 'v1');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  let reported: unknown;
  const timing = { intervalMs: 10, retryMs: 5, graceMs: 20 };
  const probe = new RouteProbe(
    (server.address() as AddressInfo).port,
    silentLogger,
    () => (reported = probe.unserved),
    timing,
  );
  onTestFinished(() => probe.close());
  const expectReport = (expected: unknown) => expect.poll(() => reported, { timeout: 20_000 }).toEqual(expected);

  const hosts = ['a.com', 'b.com', '*.c.com'];
  probe.update(new Map(hosts.map((host) => [host, ['v1']])));
  expect(probe.unserved).toEqual([{ host: 'a.com' }, { host: 'b.com' }, { host: '*.c.com' }]);
  await expectReport([{ host: 'b.com', reason: expect.stringContaining('status 200') }]);
  shadowed.clear();
  await expectReport([]);
  probe.update(new Map(hosts.map((host) => [host, host === 'a.com' ? ['v2'] : ['v2', 'v1']])));
  await expectReport([{ host: 'a.com', reason: expect.stringContaining('has not loaded the file') }]);
  probe.update(new Map(hosts.map((host) => [host, ['v1']])));
  await expectReport([]);
  shadowed.add('roster-probe.c.com');
  await expectReport([{ host: '*.c.com', reason: expect.stringContaining('status 200') }]);

  server.close();
  probe.update(new Map(Array.from({ length: 101 }, (_, index) => [`h${index}.com`, ['v1']])));
  await expectReport([{ reason: expect.stringContaining('ECONNREFUSED') }]);
});

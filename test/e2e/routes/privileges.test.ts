/** The processes that handle requests do not run as root. */
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { formatWorkerIdentity } from '../../../confd/proxies/haproxy/worker-identity.ts';
import { listProcesses } from '../../../lib/process/process-table.ts';
import { requirePeers } from '../../support/peers.ts';
import { Balancer } from './balancer.ts';

const listChildren = (pids: readonly number[]): number[] =>
  listProcesses().flatMap(({ pid, parent }) => (pids.includes(parent) ? pid : []));

it.skipIf(formatWorkerIdentity('') === '')("HAProxy's workers give up root, also after a reload", async (context) => {
  requirePeers(context, 'haproxy');
  const balancer = new Balancer('haproxy');
  onTestFinished(() => balancer.close());
  await balancer.open();
  await balancer.register('web/1', ['web.localhost']);
  await balancer.start();
  await balancer.register('api/1', ['api.localhost']);
  await balancer.applied();
  expect([await balancer.ask('web.localhost'), await balancer.ask('api.localhost')]).toEqual(['web', 'api']);
  const listWorkers = (): number[] => listChildren(listChildren([balancer.renderer!.pid!]));
  await expect.poll(listWorkers, { timeout: 60_000 }).toHaveLength(1);
  const workers = listWorkers();
  expect(readFileSync(`/proc/${workers[0]}/status`, 'utf8')).not.toMatch(/^[UG]id:.*\b0\b/m);

  const port = await balancer.listen('web');
  await balancer.register('web/1', ['web.localhost'], { port });
  await balancer.applied();
  expect(await balancer.fetch('web.localhost')).toMatchObject({ port });
  expect(listWorkers()).toEqual(workers);
});

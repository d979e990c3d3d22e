/** What reloads cost is limited and reported. */
import { once } from 'node:events';
import { expect, it, onTestFinished, type TestContext } from 'vitest';
import { WebSocket } from 'ws';
import type { ProxyName } from '../../../confd/proxies/common/settings.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { Balancer, eventually } from './balancer.ts';

async function start(context: TestContext, proxy: ProxyName, flags: readonly string[] = []): Promise<Balancer> {
  requirePeers(context, proxy);
  const balancer = new Balancer(proxy);
  onTestFinished(() => balancer.close());
  await balancer.open();
  await balancer.register('web/1', ['web.localhost']);
  await balancer.start(flags);
  return balancer;
}

it.for(['nginx', 'haproxy'] as const)('reports the old workers of %s', async (proxy, context) => {
  const address = `127.0.0.1:${await freePort()}`;
  const balancer = await start(context, proxy, [`--listen=${address}`]);
  const readMetric = async (name: string): Promise<number> => {
    const text = await (await fetch(`http://${address}/metrics`)).text();
    return Number(new RegExp(`^roster_confd_${name} (.+)$`, 'm').exec(text)?.[1]);
  };
  await eventually(() => readMetric('old_workers')).toBe(0);
  const socket = new WebSocket(`ws://127.0.0.1:${balancer.httpPort}`, { headers: { host: 'web.localhost' } });
  await once(socket, 'open');
  await balancer.register('api/1', ['api.localhost']);
  await eventually(() => readMetric('old_workers')).toBe(1);
  expect(await readMetric('old_worker_bytes')).toBeGreaterThan(100_000);
  socket.close();
  await eventually(() => readMetric('old_workers')).toBe(0);
});

it('delays the new instances of a flapping service, and says so', async (context) => {
  const balancer = await start(context, 'nginx');
  const listDelayed = async (): Promise<readonly string[] | undefined> =>
    (await balancer.readReport())?.services?.web?.delayed;
  const port = await balancer.listen('web');
  const isListed = async (): Promise<boolean> => (await balancer.readFile()).includes(`:${port}`);
  const flap = async (id: string): Promise<void> => {
    await balancer.register(`web/${id}`, ['web.localhost'], { port });
    await balancer.applied();
    await balancer.client.delete(`/catalog/web/${id}`);
    await balancer.applied();
    expect(await isListed()).toBe(false);
  };
  for (const id of 'abcdef') await flap(id);

  await balancer.register('web/last', ['web.localhost'], { port });
  await eventually(listDelayed).toEqual(['last']);
  await eventually(() => balancer.ctl('route', 'list')).toContain('delays new instances');
  expect(await isListed()).toBe(false);
  await balancer.ctl('service', 'wait', 'web', '--rendered');
  expect(await isListed()).toBe(true);
});

import { expect, it, onTestFinished, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { waitForAbort } from '../../../lib/async/wait.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { buildEntries } from '../../../registrator/layouts/entries.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import { Reconciler, UNVERIFIED_MS_MAX } from '../../../registrator/write/reconcile.ts';
import { EtcdRegistry } from '../../../registrator/write/registries/etcd-registry.ts';
import { startStore } from '../store.ts';

/** Overwrites a key that the agent does not watch. */
async function startAndOverwrite(verifyMs: number) {
  const store = await startStore();
  const client = new Client({ endpoints: [store.endpoint] });
  const registry = new EtcdRegistry(client);
  const common = { name: 'web', ip: '10.0.0.7', port: 80, protocol: 'tcp', state: 'up', tags: [], attrs: {} } as const;
  const services = Array.from({ length: 1_100 }, (_, n): AgentService => ({ ...common, id: `i${n}`, origin: 'test' }));
  const timing = { ttlSeconds: 6_000, coalesceMs: 0, verifyMs, callTimeoutMs: 60_000 };
  const reconciler = new Reconciler(
    { ...timing, layouts: [parseLayout('address')], hostname: 'h1', sweepUnleased: false },
    { registry, log: silentLogger, desired: (layouts) => buildEntries(services, layouts), isComplete: () => true },
  );
  onTestFinished(async () => {
    await reconciler.close();
    client.close();
    await store.stop();
  });
  reconciler.start();
  await reconciler.written();
  const key = '/services/web/i1099';
  await client.put(key, Buffer.from('overwritten'));
  return { client, registry, services, reconciler, key };
}

it('repairs unwatched keys even under continuous changes', async () => {
  const verifyMs = 600_000;
  const { registry, reconciler, key } = await startAndOverwrite(verifyMs);
  const now = performance.now.bind(performance);
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + verifyMs + UNVERIFIED_MS_MAX);
  await reconciler.written().finally(() => clock.mockRestore());
  expect(await registry.read([key], {})).toMatchObject([{ value: '10.0.0.7:80' }]);
});

it('repairs unwatched keys periodically, but writes a change without waiting for verification', async () => {
  const { client, registry, services, reconciler, key } = await startAndOverwrite(100);
  await expect.poll(() => registry.read([key], {})).toMatchObject([{ value: '10.0.0.7:80' }]);

  const read = registry.read.bind(registry);
  await new Promise<void>((onStalled) => {
    registry.read = async (keys, options) => {
      onStalled();
      await waitForAbort(options.signal!);
      return read(keys, options);
    };
  });
  services.pop();
  await reconciler.written();
  expect(await client.get(key)).toBeUndefined();
});

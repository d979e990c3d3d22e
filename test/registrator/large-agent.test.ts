import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../client/client.ts';
import { silentLogger } from '../../lib/host/log.ts';
import { aborted } from '../../lib/host/wait.ts';
import type { Service } from '../../registrator/service.ts';
import { entriesOf } from '../../registrator/write/entries.ts';
import { EtcdRegistry } from '../../registrator/write/etcd-registry.ts';
import { parseLayout } from '../../registrator/write/layouts.ts';
import { Reconciler } from '../../registrator/write/reconcile.ts';
import { startStore } from './store.ts';

it('repairs unwatched keys periodically, but writes a change without waiting for that comparison', async () => {
  const store = await startStore();
  const client = new Client({ endpoints: [store.endpoint] });
  const registry = new EtcdRegistry(client);
  const common = { name: 'web', ip: '10.0.0.7', port: 80, protocol: 'tcp', state: 'up', tags: [], attrs: {} } as const;
  const services = Array.from({ length: 1_100 }, (_, n): Service => ({ ...common, id: `i${n}`, origin: 'test' }));
  const timing = { ttlSeconds: 600, coalesceMs: 0, verifyMs: 100, callTimeoutMs: 60_000 };
  const reconciler = new Reconciler(
    { ...timing, layouts: [parseLayout('address')], hostname: 'h1', sweepUnleased: false },
    { registry, log: silentLogger, desired: (layouts) => entriesOf(services, layouts), complete: () => true },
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
  await expect.poll(() => registry.read([key], {})).toMatchObject([{ value: '10.0.0.7:80' }]);

  const read = registry.read.bind(registry);
  await new Promise<void>((onStalled) => {
    registry.read = async (keys, options) => {
      onStalled();
      await aborted(options.signal!);
      return read(keys, options);
    };
  });
  services.pop();
  await reconciler.written();
  expect(await client.get(key)).toBeUndefined();
});

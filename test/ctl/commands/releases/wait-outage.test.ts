import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { buildMemberKeys } from '../../../e2e/fleet/rollout-records.ts';
import { startEmbedded } from '../../../support/embedded.ts';
import { startFaultProxy } from '../../../support/fault-proxy.ts';
import { rosterctl } from '../../run-ctl.ts';

const GROUP = { prefix: '/config/web/', group: 'web' };

it('--wait does not report success while the reports that expired in an outage are missing', async () => {
  const store = await startEmbedded();
  const proxy = await startFaultProxy(store.endpoint);
  const client = new Client({ endpoints: [store.endpoint] });
  onTestFinished(async () => {
    client.close();
    await proxy.close();
    await store.stop();
  });
  const publish = (pool: number) => ['config', 'publish', GROUP.prefix, `pool=${pool}`, '-m', 'x'];
  await rosterctl(['--endpoints', store.endpoint, ...publish(1)]);
  const report = async (instance: string, state: 'current' | 'waiting') => {
    const [pool] = (await client.getPrefix(GROUP.prefix)).kvs;
    const stamps = { [GROUP.prefix]: [pool!.mod_revision, 1] as const };
    const [key, value] = Object.entries(buildMemberKeys(GROUP, instance, { state, stamps }))[0]!;
    await client.put(key, value);
    return key;
  };
  await report('a', 'waiting');
  const expiringKey = await report('b', 'waiting');

  let stderr = '';
  const flags = ['--endpoints', proxy.endpoint, '--command-timeout', '2s', '--wait'];
  const outcome = rosterctl([...publish(2), ...flags], { onStderr: (text) => (stderr = text) });
  await expect.poll(() => stderr).toContain('0 of 2');
  proxy.refuses = true;
  proxy.cut();
  await expect.poll(() => stderr).toContain('unreachable');
  await client.delete(expiringKey);
  await report('a', 'current');
  proxy.refuses = false;
  await expect.poll(() => stderr).toContain('1 of 1');
  await report('b', 'current');
  expect(await outcome).toMatchObject({ code: 0, stdout: expect.stringContaining('2 of 2 instances updated') });
});

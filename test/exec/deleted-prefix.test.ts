/** Tests the `exec` commands when a released prefix is deleted while a shared prefix still has keys. */
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../client/index.ts';
import { type ConfigFlags, openUpdater } from '../../exec/cli/config-flags.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { startEmbedded } from '../support/embedded.ts';

it('keeps the environment until an empty release accepts the deletion', async () => {
  const store = await startEmbedded();
  const client = new Client({ endpoints: [store.endpoint] });
  onTestFinished(async () => {
    client.close();
    await store.stop();
  });
  const ctl = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  async function start(instance: string, flags: Partial<ConfigFlags> = {}) {
    const all = { config: ['/shared/', '/web/'], onChange: 'SIGHUP', ...flags } as ConfigFlags;
    const context = { inherited: {}, fixed: {}, defaultInstance: instance, log: silentLogger };
    const updater = (await openUpdater(client, all, context))!;
    onTestFinished(() => updater.close());
    await updater.start(() => {});
    updater.onStarted();
    updater.onHealthResult(true);
    return updater;
  }
  await client.put('/shared/zone', 'a');
  await ctl('config', 'publish', '/web/', 'pool=1', '-m', 'First');
  await client.put('/web/pool', 'hotfix');
  const [running, allowing] = await Promise.all([start('a'), start('b', { allowDeletedPrefix: true })]);

  await client.delete('/web/', { prefix: true });
  await expect.poll(() => allowing.environment).toEqual({ ZONE: 'a' });
  const stdout = expect.stringContaining('configuration /web/ on a\n  all keys under /web/ were deleted');
  await expect.poll(() => ctl('failing')).toMatchObject({ code: 1, stdout });
  expect(running.environment).toEqual({ ZONE: 'a', POOL: 'hotfix' });
  expect((await start('c')).environment).toEqual({ ZONE: 'a', POOL: '1' });

  expect((await ctl('config', 'publish', '/web/', '-m', 'Retire')).code).toBe(3);
  expect((await ctl('config', 'publish', '/typo/', '--allow-empty', '-m', 'Retire')).code).toBe(3);
  await ctl('config', 'publish', '/web/', '--allow-empty', '-m', 'Retire');
  await expect.poll(() => running.environment).toEqual({ ZONE: 'a' });
});

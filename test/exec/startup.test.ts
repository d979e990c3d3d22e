/** Tests how the `exec` commands load their configuration while the cluster is unavailable. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../client/index.ts';
import { type ConfigFlags, openUpdater } from '../../exec/cli/config-flags.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { startNode } from '../../server/programs/embedded/embedded.ts';
import { createTempDirFactory } from '../ctl/temp-dirs.ts';
import { startFaultProxy } from '../support/fault-proxy.ts';

const createTempDir = createTempDirFactory();
const HOUR_MS = 3_600_000;

async function setUp() {
  const node = await startNode();
  const proxy = await startFaultProxy(node.endpoint);
  const admin = new Client({ endpoints: [node.endpoint], timeoutMs: 60_000 });
  onTestFinished(async () => {
    admin.close();
    await proxy.close();
    await node.stop();
  });
  await admin.put('/web/pool', '10');
  const warnings: string[] = [];
  const log = { ...silentLogger, warn: (_fields: object, message: string) => void warnings.push(message) };
  async function open(flags: Partial<ConfigFlags>) {
    const client = new Client({ endpoints: [proxy.endpoint], dialTimeoutMs: 100 });
    const all = { config: ['/web/'], onChange: 'ignore', configTimeout: HOUR_MS, ...flags } as ConfigFlags;
    const updater = (await openUpdater(client, all, { inherited: {}, fixed: {}, defaultInstance: 'a', log }))!;
    onTestFinished(async () => {
      await updater.close();
      client.close();
    });
    return { updater, start: () => updater.start(() => {}) };
  }
  return { proxy, warnings, open };
}

it('keeps trying until the cluster responds', async () => {
  const { proxy, warnings, open } = await setUp();
  proxy.refuses = true;
  const { updater, start } = await open({});
  const started = start();
  await Promise.race([started, expect.poll(() => warnings).toEqual(['waiting for the cluster'])]);
  proxy.refuses = false;
  await started;
  expect(updater.environment).toEqual({ POOL: '10' });
});

it('names the timeout when it gives up', async () => {
  const { proxy, open } = await setUp();
  proxy.refuses = true;
  await expect((await open({ configTimeout: 500 })).start()).rejects.toThrow('within 500ms (--config-timeout)');
  await expect((await open({ configTimeout: 0 })).start()).rejects.toThrow(proxy.endpoint);
});

it('does not wait with a snapshot, for an invalid configuration, or after a stop', async () => {
  const { proxy, open } = await setUp();
  const snapshot = join(await createTempDir(), 'web.json');
  await (await open({ snapshot })).start();
  await expect((await open({ config: ['/empty/'] })).start()).rejects.toThrow('no keys found');

  proxy.refuses = true;
  const restored = await open({ snapshot });
  await restored.start();
  expect(restored.updater.environment).toEqual({ POOL: '10' });
  const stopped = await open({});
  const started = stopped.start();
  stopped.updater.stop();
  await expect(started).rejects.toThrow('closed');
});

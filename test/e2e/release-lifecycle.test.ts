import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Store, tieredStores } from '../ctl/stores.ts';
import { rosterctlMain } from '../support/roster.ts';

const PREFIX = '/config/web/';
const WATCHER_SCRIPT = fileURLToPath(new URL('release-watcher.mjs', import.meta.url));

/** The applications run in real child processes, as they do in production. */
describe.each(tieredStores)('releases to 20 instances on %s', (_name, start) => {
  let store: Store;
  const children: ChildProcess[] = [];
  /** The current value of `pool` in each instance. */
  const pools = new Map<string, string>();
  const countByPool = () => {
    const totals: Record<string, number> = {};
    for (const pool of pools.values()) totals[pool] = (totals[pool] ?? 0) + 1;
    return totals;
  };

  const publish = (...args: string[]) =>
    new Promise<{ code: number; stdout: string; stderr: string }>((resolve) => {
      const flags = [rosterctlMain, '--endpoints', store.endpoint, 'config', 'publish', ...args];
      const child = execFile(process.execPath, flags, (_error, stdout, stderr) => {
        resolve({ code: child.exitCode!, stdout, stderr });
      });
    });

  beforeAll(async () => {
    store = await start();
  });
  afterAll(async () => {
    for (const child of children) child.kill('SIGKILL');
    await store?.stop();
  });

  it('start as a canary on two instances, abort automatically on a rejection, and roll back', async () => {
    expect(await publish(PREFIX, 'pool=10', '-m', 'First')).toMatchObject({ code: 0 });
    for (let group = 0; group < 4; group++) {
      const names = Array.from({ length: 5 }, (_, i) => `web-${group * 5 + i}`);
      const child = spawn(process.execPath, [WATCHER_SCRIPT, store.endpoint, PREFIX, ...names], {
        stdio: ['ignore', 'pipe', 'ignore'],
      });
      children.push(child);
      createInterface({ input: child.stdout }).on('line', (line) => {
        const { instance, value } = JSON.parse(line);
        pools.set(instance, value.pool);
      });
    }
    await expect.poll(countByPool, { timeout: 60_000 }).toEqual({ 10: 20 });
    // Wait until all instances have subscribed.
    await expect
      .poll(async () => (await publish(PREFIX, 'pool=1', '-m', 'x', '--canary', 'zone=none')).stderr)
      .toContain('(20 subscribed)');
    const canary = await publish(PREFIX, 'pool=20', '-m', 'More', '--canary', '10%');
    expect(canary.stdout).toMatch(/on 2 of 20 instances \(web-\d+, web-\d+\)\.\nOther instances stay on release 1/);
    await expect.poll(countByPool, { timeout: 60_000 }).toEqual({ 10: 18, 20: 2 });
    expect(await publish(`${PREFIX}@2`)).toMatchObject({ code: 0 });
    await expect.poll(countByPool, { timeout: 60_000 }).toEqual({ 20: 20 });

    const rejected = await publish(PREFIX, 'pool=50', '-m', 'Too many', '--canary', '10%', '--promote-after', '10m');
    expect(rejected).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/web-\d+ rejected release 3: .*at most 40/),
    });
    expect(rejected.stdout).toContain('Aborted the canary for release 3. Release 2 is active for all instances.');
    expect(countByPool()).toEqual({ 20: 20 });

    expect((await publish(`${PREFIX}@1`, '-m', 'Back')).stdout).toContain(
      'Published release 4 of /config/web/ to all instances (rollback to release 1)',
    );
    await expect.poll(countByPool, { timeout: 60_000 }).toEqual({ 10: 20 });
  });
});

import { execFileSync } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { rosterctlMain, startRoster } from '../../support/roster.ts';

const ctl = (...args: string[]) => execFileSync(process.execPath, [rosterctlMain, ...args], { stdio: 'pipe' });
/** Shorter than the periodic verification interval, which would also restore the key. */
const SHORT_POLL = { timeout: 25_000 };

it('rewrites a managed key after a restore that preserves its lease and after a rebuild that loses it', async () => {
  const store = await startRoster();
  const client = connect({ endpoints: [store.endpoint] });
  onTestFinished(async () => {
    client.close();
    await store.stop();
  });
  const replaceStore = async (prepare: () => void) => {
    await store.kill();
    await rm(store.dataDir, { recursive: true });
    prepare();
    await store.start();
  };
  const readLease = async () => (await client.etcd.get('kept'))?.lease;

  const kept = await client.keep('kept', 'old', { ttlSeconds: 600 });
  kept.on('problem', () => {});
  const lease = await readLease();
  const snapshot = join(dirname(store.dataDir), 'old.db');
  ctl('--endpoints', store.endpoint, 'snapshot', 'save', snapshot);
  await kept.update('new');

  await replaceStore(() => ctl('snapshot', 'restore', snapshot, '--data-dir', store.dataDir));
  await expect.poll(() => client.get('kept'), SHORT_POLL).toBe('new');
  expect(await readLease()).toBe(lease);

  await replaceStore(() => {});
  await expect.poll(() => client.get('kept'), SHORT_POLL).toBe('new');
  expect(await readLease()).not.toBe(lease);
});

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { listBackupFiles } from '../../../server/storage/snapshot/backup-directory.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';
import { readMetric } from '../../support/metrics.ts';
import { rosterctlMain, startRoster } from '../../support/roster.ts';
import { recordWithValue, startReaders } from './readers.ts';

const [A, B, C, D] = [1, 2, 3, 4].map((host) => `10.0.0.${host}:80`) as [string, string, string, string];

async function setUp(migrateFlags: string[]) {
  const store = await startRoster();
  const client = new Client({ endpoints: [store.endpoint] });
  const proxy = await startFaultProxy(store.endpoint);
  const register = (address: string) => client.put(`/services/web/${address}`, address);
  await register(A);
  const readers = await startReaders(proxy.endpoint, { migrateFlags });
  onTestFinished(async () => {
    client.close();
    await Promise.all([readers.stop(), proxy.close(), store.stop()]);
  });
  await readers.ready();
  const readerNames = Object.keys(await readers.addresses());
  /** The readers stay disconnected until `fill` finishes. */
  const replaceStore = async (prepare: () => void, fill: () => Promise<void>) => {
    proxy.refuses = true;
    await store.kill();
    await rm(store.dataDir, { recursive: true });
    prepare();
    await store.start();
    await fill();
    proxy.refuses = false;
  };
  return { store, client, readers, all: readerNames, register, replaceStore };
}

const ctl = (...args: string[]) => execFileSync(process.execPath, [rosterctlMain, ...args], { stdio: 'pipe' });

it('all readers detect a restore, even after the revision has passed its previous value', async () => {
  const { store, client, readers, all, register, replaceStore } = await setUp(['--overwrite']);
  const snapshot = join(dirname(store.dataDir), 'old.db');
  ctl('--endpoints', store.endpoint, 'snapshot', 'save', snapshot);
  await register(B);
  await expect.poll(() => readers.addresses()).toEqual(recordWithValue(all, [A, B]));
  await expect.poll(() => readers.archived()).toEqual([B]);

  await replaceStore(
    () => ctl('snapshot', 'restore', snapshot, '--data-dir', store.dataDir),
    async () => {
      await register(C);
      for (let i = 0; i < 5; i++) await client.put('/other', `${i}`);
    },
  );
  // The renderer gives B's agent time to re-register.
  await expect.poll(() => readers.addresses()).toEqual({ ...recordWithValue(all, [A, C]), renderer: [A, B, C] });
  expect(await readMetric(readers.at.renderer, 'roster_confd_retained_keys')).toBe(1);
  await expect.poll(() => readers.programs.renderer.stderr).toContain('the store was restored or rebuilt');

  // Blocking queries with pre-restore indexes: one that the store has passed and one that it has not reached.
  for (const index of [3, 1_000]) {
    const response = await fetch(`http://${readers.at.agent}/v1/kv/web/${A}?raw&index=${index}&wait=10m`);
    expect(await response.text()).toBe(A);
  }

  await expect.poll(() => readers.programs.archiver.stderr).toContain('moved the earlier backups');
  await expect.poll(async () => (await listBackupFiles(readers.backups, 'snapshot')).length).toBe(1);
  await register(D);
  await expect.poll(() => readers.archived()).toEqual([D]);
  const earlier = (await readdir(readers.backups)).filter((name) => name.startsWith('before-reset-'));
  expect(earlier).toHaveLength(1);
  const restored = join(dirname(store.dataDir), 'earlier');
  expect(String(ctl('snapshot', 'restore', join(readers.backups, earlier[0]!), '--data-dir', restored))).toMatch(
    /replayed [1-9]\d* archived revision/,
  );
});

it('a rebuilt store does not empty a rendered file or a migration target', async () => {
  const { readers, all, register, replaceStore } = await setUp([]);
  await register(B);
  await expect.poll(() => readers.addresses()).toEqual(recordWithValue(all, [A, B]));

  await replaceStore(
    () => {},
    async () => {},
  );
  expect(await readers.programs.migration.exited).toBe(1);
  expect(readers.programs.migration.stderr).toMatch(/was restored or rebuilt.*--overwrite/s);
  await expect.poll(() => readMetric(readers.at.renderer, 'roster_confd_retained_keys')).toBe(2);
  await expect
    .poll(() => readers.addresses())
    .toEqual({ ...recordWithValue(all, []), renderer: [A, B], migration: [A, B] });

  await expect.poll(() => readers.countSnapshots()).toBe(2);

  for (const address of [A, B, C]) await register(address);
  await expect.poll(() => readers.addresses()).toEqual({ ...recordWithValue(all, [A, B, C]), migration: [A, B] });
  expect(readFileSync(readers.file, 'utf8')).toBe(`${A}\n${B}\n${C}\n`);
  expect(await readMetric(readers.at.renderer, 'roster_confd_retained_keys')).toBe(0);
  expect(readers.countSnapshots()).toBe(2);
});

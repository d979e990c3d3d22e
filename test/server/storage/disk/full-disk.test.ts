import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Backend } from '../../../../core/mvcc/backend.ts';
import { DbDirectory } from '../../../../server/storage/disk/db-directory.ts';
import { LmdbBackend } from '../../../../server/storage/disk/lmdb-backend.ts';
import { LmdbStaging } from '../../../../server/storage/disk/lmdb-staging.ts';
import { requireNamespaces, SmallDisk } from '../../../support/namespaces.ts';

const MIB = 1024 * 1024;
let mountPoint: string;
let disk: SmallDisk;
beforeEach(async (context) => {
  requireNamespaces(context, 'mount');
  mountPoint = fs.mkdtempSync(join(tmpdir(), 'roster-full-'));
  disk = await SmallDisk.mount(mountPoint, 16);
});
afterEach(async () => {
  await disk?.close();
  fs.rmSync(mountPoint, { recursive: true, force: true });
});

const tryCommit = (backend: Backend) =>
  new Promise<string>((resolve) => backend.commit((error) => resolve(error?.message ?? 'ok')));

describe('the database on a full disk', () => {
  it('cannot be created without free space', () => {
    disk.fill('ballast');
    expect(() => new LmdbBackend({ directory: join(disk.path, 'db') })).toThrow(/no space left/);
  });

  it('fails a commit that does not fit and keeps the previous commit', async () => {
    const directory = join(disk.path, 'db');
    const backend = new LmdbBackend({ directory });
    backend.put('key', 'a', Buffer.alloc(MIB, 'a'));
    expect(await tryCommit(backend)).toBe('ok');
    backend.put('key', 'b', Buffer.alloc(20 * MIB));
    expect(await tryCommit(backend)).toMatch(/^cannot write .*data.mdb: no space left on the disk/);
    await new Promise((resolve) => backend.close(resolve));
    const reopened = new LmdbBackend({ directory });
    expect(reopened.get('key', 'a')?.length).toBe(MIB);
    expect(reopened.get('key', 'b')).toBeUndefined();
    await new Promise((resolve) => reopened.close(resolve));
  });

  it('waits for free space, including while receiving a snapshot', async () => {
    fs.mkdirSync(join(disk.path, 'member'));
    const staging = new LmdbStaging({
      folder: new DbDirectory(join(disk.path, 'member')),
      warn: (error) => expect.fail(error.message),
    });
    const received = staging.begin();
    for (const backend of [staging.first, received]) {
      disk.fill('ballast');
      backend.put('key', 'a', Buffer.alloc(MIB));
      const result = tryCommit(backend);
      await expect.poll(() => staging.lacksRoom).toBe(true);
      expect(backend.get('key', 'a')?.length).toBe(MIB);
      fs.rmSync(join(disk.path, 'ballast'));
      expect(await result).toBe('ok');
      expect(staging.lacksRoom).toBe(false);
    }
    disk.fill('ballast');
    received.put('key', 'b', Buffer.alloc(MIB));
    const result = tryCommit(received);
    await expect.poll(() => staging.lacksRoom).toBe(true);
    // Discarding the transfer must not wait for free space.
    staging.discard(received);
    expect(await result).toMatch(/no space left/);
    await staging.close();
    expect(fs.readdirSync(join(disk.path, 'member'))).toEqual(['db']);
  });
});

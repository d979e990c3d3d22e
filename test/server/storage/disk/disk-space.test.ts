import { tmpdir } from 'node:os';
import pino from 'pino';
import { describe, expect, it } from 'vitest';
import { DiskSpace } from '../../../../server/storage/disk/disk-space.ts';

const GIB = 1024 ** 3;

function createFixture() {
  const lines: string[] = [];
  const databases = { pendingBytes: 0, reusableBytes: 0, isCommitting: false, lacksRoom: false };
  const wal = {
    isOutOfSpace: false,
    roomBytes: 0,
    retries: 0,
    retrySpace: () => {
      wal.retries++;
    },
  };
  const log = pino({}, { write: (line: string) => void lines.push(JSON.parse(line).msg) });
  const disk = new DiskSpace({ databasePath: () => tmpdir(), databases, logPath: '/log', wal, log });
  return { disk, databases, wal, lines };
}

describe('DiskSpace', () => {
  it('reports a full disk while a commit waits for space and logs it once', async () => {
    const { disk, databases, lines } = createFixture();
    await disk.refresh();
    expect(disk.fits(1)).toBe(true);
    databases.lacksRoom = true;
    expect(disk.fits(1)).toBe(false);
    await disk.refresh();
    expect(disk.isFull).toBe(true);
    databases.lacksRoom = false;
    expect(disk.fits(1)).toBe(false);
    await disk.refresh();
    expect(disk.fits(1)).toBe(true);
    expect(lines).toEqual([
      expect.stringContaining(`no space left on ${tmpdir()}`),
      expect.stringContaining('space is available again'),
    ]);
  });

  it('accounts for pending writes and reusable database space', async () => {
    const { disk, databases } = createFixture();
    await disk.refresh();
    databases.pendingBytes = 1e6 * GIB;
    expect(disk.fits(1)).toBe(false);
    databases.pendingBytes = 0;
    databases.reusableBytes = 1e7 * GIB;
    await disk.refresh();
    expect(disk.fits(1e6 * GIB)).toBe(true);
  });

  it('reports a full disk when the WAL cannot add a segment and the last one is nearly full', async () => {
    const { disk, wal, lines } = createFixture();
    wal.isOutOfSpace = true;
    wal.roomBytes = GIB;
    expect(disk.fits(1)).toBe(true);
    wal.roomBytes = 1000;
    expect(disk.fits(1)).toBe(false);
    expect(lines[0]).toContain('no space left on /log');
    await disk.refresh();
    expect(wal.retries).toBe(1);
    wal.isOutOfSpace = false;
    await disk.refresh();
    expect(disk.isFull).toBe(false);
  });
});

/** Checks and reserves free disk space before a write that must not fail halfway. */
import fs from 'node:fs';

const ZEROS = new Uint8Array(1024 * 1024);
/** With this much headroom, no other process can fill the disk before a write completes. */
const AMPLE_HEADROOM_BYTES = 1024 * 1024 * 1024;
/** Left free by {@link reserveUpTo}, for holes in the file and for file system metadata. */
const MARGIN_BYTES = 1024 * 1024;

/** Both values are infinite if the file system reports no limit. */
export interface DiskCapacity {
  readonly availableBytes: number;
  readonly totalBytes: number;
}

export const NO_LIMIT: DiskCapacity = {
  availableBytes: Number.POSITIVE_INFINITY,
  totalBytes: Number.POSITIVE_INFINITY,
};

/** Returns the capacity of the disk that holds `path`. */
export async function readDiskCapacity(path: string): Promise<DiskCapacity> {
  return toDiskCapacity(await fs.promises.statfs(path));
}

/** Rejects with ENOSPC unless `bytes` bytes can be written under `path`. */
export async function requireFreeSpace(path: string, bytes: number): Promise<void> {
  assertEnoughSpace((await readDiskCapacity(path)).availableBytes, bytes);
}

export function requireFreeSpaceSync(path: string, bytes: number): void {
  assertEnoughSpace(toDiskCapacity(fs.statfsSync(path)).availableBytes, bytes);
}

/**
 * Ensures that the file at `path` can grow to `bytes`. When space is scarce, reserves it by appending zeros. Rejects
 * with a system error. Nothing else may extend the file in the meantime.
 */
export async function reserveUpTo(path: string, bytes: number): Promise<void> {
  const { size } = await fs.promises.stat(path);
  const missing = Math.max(0, bytes - size);
  const { availableBytes } = await readDiskCapacity(path);
  const needed = missing + MARGIN_BYTES;
  assertEnoughSpace(availableBytes, needed);
  if (missing === 0 || availableBytes > needed + AMPLE_HEADROOM_BYTES) return;
  const file = await fs.promises.open(path, 'a');
  try {
    for (let left = missing; left > 0;) {
      left -= (await file.write(ZEROS, 0, Math.min(left, ZEROS.length))).bytesWritten;
    }
  } finally {
    await file.close();
  }
}

function toDiskCapacity({ bavail, blocks, bsize }: fs.StatsFs): DiskCapacity {
  return blocks === 0 ? NO_LIMIT : { availableBytes: bavail * bsize, totalBytes: blocks * bsize };
}

function assertEnoughSpace(available: number, needed: number): void {
  if (available >= needed) return;
  const formatMebibytes = (bytes: number) => (bytes / 2 ** 20).toFixed(1);
  const text = `${formatMebibytes(needed)} MiB required, ${formatMebibytes(available)} MiB available`;
  throw Object.assign(new Error(text), { code: 'ENOSPC' });
}

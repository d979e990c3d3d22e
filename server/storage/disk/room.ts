/** Checks and reserves free space on a disk before a write that must not fail half-way. */
import fs from 'node:fs';

const ZEROS = new Uint8Array(1024 * 1024);
/** With this much more than needed, no other program can fill the disk before a write is complete. */
const PLENTY_BYTES = 1024 * 1024 * 1024;
/** Left free by {@link reserveUpTo}, for holes in the file and the file system's own data. */
const MARGIN_BYTES = 1024 * 1024;

/** Infinite if the file system reports no limit. */
export interface Room {
  /** The space that can still be written. */
  readonly availableBytes: number;
  readonly totalBytes: number;
}

export const NO_LIMIT: Room = { availableBytes: Number.POSITIVE_INFINITY, totalBytes: Number.POSITIVE_INFINITY };

/** The space on the disk of `path`. */
export async function roomOn(path: string): Promise<Room> {
  return roomOf(await fs.promises.statfs(path));
}

/** Rejects like a write to a full disk, unless `bytes` can be written below `path`. */
export async function requireRoom(path: string, bytes: number): Promise<void> {
  check((await roomOn(path)).availableBytes, bytes);
}

export function requireRoomSync(path: string, bytes: number): void {
  check(roomOf(fs.statfsSync(path)).availableBytes, bytes);
}

/**
 * Ensures that the file at `path` can grow to `bytes`: while space is scarce, it is reserved with zeros at the end of
 * the file. Rejects with a system error. Nothing else may extend the file in the meantime.
 */
export async function reserveUpTo(path: string, bytes: number): Promise<void> {
  const { size } = await fs.promises.stat(path);
  const missing = Math.max(0, bytes - size);
  const { availableBytes } = await roomOn(path);
  const needed = missing + MARGIN_BYTES;
  check(availableBytes, needed);
  if (missing === 0 || availableBytes > needed + PLENTY_BYTES) return;
  const file = await fs.promises.open(path, 'a');
  try {
    for (let left = missing; left > 0; ) {
      left -= (await file.write(ZEROS, 0, Math.min(left, ZEROS.length))).bytesWritten;
    }
  } finally {
    await file.close();
  }
}

function roomOf({ bavail, blocks, bsize }: fs.StatsFs): Room {
  return blocks === 0 ? NO_LIMIT : { availableBytes: bavail * bsize, totalBytes: blocks * bsize };
}

function check(available: number, needed: number): void {
  if (available >= needed) return;
  const mebibytes = (bytes: number) => (bytes / 2 ** 20).toFixed(1);
  const text = `${mebibytes(needed)} MiB required, ${mebibytes(available)} MiB available`;
  throw Object.assign(new Error(text), { code: 'ENOSPC' });
}

/**
 * Updates need space next to the proxy's configuration. This keeps a file on that file system, and shortens it whenever an
 * update would otherwise fail.
 */
import { randomBytes } from 'node:crypto';
import { appendFileSync, statfsSync, statSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';

export const RESERVE_BYTES = 8 * 1024 * 1024;
/** A run directory is usually in memory, so its reserve starts smaller, and grows with the configuration. */
export const RUN_DIR_RESERVE_BYTES = 2 * 1024 * 1024;
/** The staged, previous and restored files, and the lookup tables. */
const COPIES_RESERVED = 4;
/** For markers and directories, and for what other programs write during the update. */
const MARGIN_BYTES = 256 * 1024;

export class DiskReserve {
  readonly #path: string;
  readonly #directory: string;
  readonly #bytesMin: number;

  /** Keeps the file in `home`. Does nothing unless `home` and `dest` are on one file system. */
  constructor(home: string, dest: string, bytesMin = RESERVE_BYTES) {
    this.#path = join(home, 'reserve');
    this.#directory = dirname(dest);
    this.#bytesMin = bytesMin;
  }

  /** For a standalone proxy, whose configuration is in its run directory. */
  static inRunDir(dest: string): DiskReserve {
    return new DiskReserve(dirname(dest), dest, RUN_DIR_RESERVE_BYTES);
  }

  /** Call it before `content` is written to `path`. Refills the reserve once there is room. Never throws. */
  makeRoom(path: string, content: string | Buffer): void {
    try {
      if (statSync(dirname(this.#path)).dev !== statSync(this.#directory).dev) return;
      const { bavail, bsize } = statfsSync(this.#directory);
      const freeBytes = bavail * bsize;
      const heldBytes = statSync(this.#path, { throwIfNoEntry: false })?.size ?? 0;
      const contentBytes = Buffer.byteLength(content);
      const wantedBytes = Math.min(RESERVE_BYTES, Math.max(this.#bytesMin, COPIES_RESERVED * contentBytes));
      // A rollback writes the file a second time.
      const missingBytes = 2 * contentBytes + MARGIN_BYTES - freeBytes;
      if (missingBytes > 0) {
        if (readFileOrEmpty(path) !== content.toString())
          truncateSync(this.#path, Math.max(0, heldBytes - missingBytes));
      } else if (heldBytes < wantedBytes && -missingBytes > 2 * wantedBytes) {
        // Zeros would take no space on a file system that compresses.
        appendFileSync(this.#path, randomBytes(wantedBytes - heldBytes), { mode: 0o600 });
      }
    } catch {
      // If the update then lacks space, it reports that.
    }
  }
}

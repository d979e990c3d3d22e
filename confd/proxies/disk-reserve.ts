/**
 * A packaged proxy reads its configuration from the disk, so updates need space there. This keeps a file in the state
 * directory, and shortens it whenever a full disk would fail an update.
 */
import { randomBytes } from 'node:crypto';
import { appendFileSync, statfsSync, statSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';

export const RESERVE_BYTES = 8 * 1024 * 1024;
/** For markers and directories, and for what other programs write during the update. */
const MARGIN_BYTES = 256 * 1024;

export class DiskReserve {
  readonly #path: string;
  readonly #directory: string;

  /** Does nothing unless `stateDir` and `dest` are on one file system. */
  constructor(stateDir: string, dest: string) {
    this.#path = join(stateDir, 'reserve');
    this.#directory = dirname(dest);
  }

  /** Call it before `content` is written to `path`. Refills the reserve once there is room. Never throws. */
  makeRoom(path: string, content: string | Buffer): void {
    try {
      if (statSync(dirname(this.#path)).dev !== statSync(this.#directory).dev) return;
      const { bavail, bsize } = statfsSync(this.#directory);
      const freeBytes = bavail * bsize;
      const heldBytes = statSync(this.#path, { throwIfNoEntry: false })?.size ?? 0;
      // A rollback writes the file a second time.
      const missingBytes = 2 * Buffer.byteLength(content) + MARGIN_BYTES - freeBytes;
      if (missingBytes > 0) {
        if (readFileOrEmpty(path) !== content.toString())
          truncateSync(this.#path, Math.max(0, heldBytes - missingBytes));
      } else if (heldBytes < RESERVE_BYTES && -missingBytes > 2 * RESERVE_BYTES) {
        // Zeros would take no space on a file system that compresses.
        appendFileSync(this.#path, randomBytes(RESERVE_BYTES - heldBytes), { mode: 0o600 });
      }
    } catch {
      // If the update then lacks space, it reports that.
    }
  }
}

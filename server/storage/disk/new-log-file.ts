/**
 * Writes a new log file: its content, then zeros, syncing each chunk before the next. A spare file is written slowly,
 * because concurrent appends compete for the same disk.
 */
import fs from 'node:fs';
import { performance } from 'node:perf_hooks';
import type { GetRemainingBytes } from '../../../core/log/disk.ts';
import { sleep } from '../../../lib/async/wait.ts';

const FILE_MODE = 0o600;
const { O_CREAT, O_TRUNC, O_WRONLY } = fs.constants;
/** Systems without O_DSYNC have O_SYNC, which gives the same guarantee but also writes timestamps. */
export const O_DURABLE: number = fs.constants.O_DSYNC ?? fs.constants.O_SYNC;

/**
 * Chunk size for a file that is needed soon. The p50 latency of concurrent appends was 2-3 ms with a single sync at the
 * end, 0.9 ms with 1 MiB chunks, and 0.4 ms with this size, which still writes 64 MiB in 0.2 s. (Deleting such a file
 * delays appends by 100 ms, which is why segments are reused.)
 */
const URGENT_CHUNK_BYTES = 256 * 1024;
const ZEROS = new Uint8Array(URGENT_CHUNK_BYTES);
/** Small, so that a concurrent append waits only briefly. */
const CHUNK_BYTES = 64 * 1024;
/** Pause after each chunk, as a multiple of the time that it took to write. Writing 64 MiB takes about 20 s. */
const PAUSE_FACTOR = 20;
const PAUSE_MS_MAX = 100;

/**
 * `remainingSpace` returns how many bytes can be appended before this file is needed. Resolves to false, leaving the
 * file incomplete, if it is no longer needed.
 */
export async function writeNewLogFile(
  path: string,
  sizeBytes: number,
  content: Iterable<Uint8Array>,
  remainingSpace: GetRemainingBytes,
): Promise<boolean> {
  const file = await fs.promises.open(path, O_WRONLY | O_CREAT | O_TRUNC | O_DURABLE, FILE_MODE);
  try {
    let offset = 0;
    for (const chunk of content) {
      await writeAll(file, chunk, offset);
      offset += chunk.length;
    }
    while (offset < sizeBytes) {
      const spaceBytes = remainingSpace();
      if (spaceBytes === undefined) return false;
      const remainingBytes = sizeBytes - offset;
      const isUrgent = spaceBytes < remainingBytes;
      const chunk = ZEROS.subarray(0, Math.min(remainingBytes, isUrgent ? URGENT_CHUNK_BYTES : CHUNK_BYTES));
      const startMs = performance.now();
      await writeAll(file, chunk, offset);
      offset += chunk.length;
      if (!isUrgent) await sleep(Math.min(PAUSE_FACTOR * (performance.now() - startMs), PAUSE_MS_MAX));
    }
    // O_DSYNC has already made the data durable; this flushes the remaining metadata.
    await file.sync();
    return true;
  } finally {
    await file.close();
  }
}

async function writeAll(file: fs.promises.FileHandle, bytes: Uint8Array, offset: number): Promise<void> {
  // A disk that fills up first accepts a partial write; writing the remainder surfaces the error.
  for (let at = 0; at < bytes.length;) {
    at += (await file.write(bytes, at, bytes.length - at, offset + at)).bytesWritten;
  }
}

/** Downloads a snapshot from a member to a file and verifies it. */
import { createHash } from 'node:crypto';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { ProgressBar } from '../../output/progress-bar.ts';

const HASH_BYTES = 32;
const BLOCK_BYTES = 512;

/**
 * Writes the snapshot to `path`, syncs it to disk, and then calls `finish` to rename it. Removes the file on error.
 * Returns the snapshot's storage version.
 */
export async function receiveSnapshot(context: Context, path: string, finish: () => Promise<void>): Promise<string> {
  const file = await open(path, 'w', 0o600).catch((error: Error) => {
    throw new CommandError(`could not open ${path} (${error.message})`);
  });
  try {
    const version = await streamToFile(context, file);
    await file.sync();
    await file.close();
    await finish();
    return version;
  } catch (error) {
    await file.close().catch(() => {});
    await rm(path, { force: true });
    if (error instanceof RosterError || (error as NodeJS.ErrnoException).code === undefined) throw error;
    throw new CommandError(`could not write ${path} (${(error as Error).message})`);
  }
}

/** Writes the stream to the file and verifies the trailing hash. Returns the snapshot's storage version. */
async function streamToFile(context: Context, file: FileHandle): Promise<string> {
  const bar = new ProgressBar(context.io.stderr, 'saving');
  const hash = createHash('sha256');
  let tail: Buffer = Buffer.alloc(0);
  let bytes = 0;
  let version = '';
  for await (const chunk of context.client.answers(rpcs.snapshot, {}, context.call)) {
    await file.write(chunk.blob);
    bytes += chunk.blob.length;
    version = chunk.version || version;
    // The trailing bytes are the hash itself, so exclude them from the digest.
    tail = Buffer.concat([tail, chunk.blob]);
    const hashableBytes = Math.max(tail.length - HASH_BYTES, 0);
    hash.update(tail.subarray(0, hashableBytes));
    tail = Buffer.from(tail.subarray(hashableBytes));
    bar.show(bytes, bytes + Number(chunk.remaining_bytes));
  }
  bar.end();
  if (bytes % BLOCK_BYTES !== HASH_BYTES) throw new CommandError(`sha256 checksum not found [bytes: ${bytes}]`);
  if (!hash.digest().equals(tail))
    throw new CommandError('the downloaded snapshot is corrupt: SHA-256 checksum mismatch');
  return version;
}

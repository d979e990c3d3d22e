/** Reads what another process appends to its log file. */
import { constants } from 'node:fs';
import { open, stat } from 'node:fs/promises';

/** Maximum size of a single read. */
export const READ_BYTES_MAX = 256 * 1024;

/** Resolves with the complete lines that were appended since the last call. Never rejects. */
export type LogTail = () => Promise<string[]>;

/**
 * Returns undefined unless `path` is a regular file, because reading a pipe or terminal would steal data from its real
 * reader.
 */
async function readFileSize(path: string): Promise<number | undefined> {
  const stats = await stat(path).catch(() => undefined);
  return stats?.isFile() ? stats.size : undefined;
}

/** Returns an empty buffer if `path` is not a readable regular file. */
export async function readFileChunk(path: string, offset: number): Promise<Buffer> {
  const length = Math.min(((await readFileSize(path)) ?? 0) - offset, READ_BYTES_MAX);
  if (length <= 0) return Buffer.alloc(0);
  try {
    const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
    try {
      // A positional read fails if a pipe has replaced the file in the meantime.
      const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, offset);
      return buffer.subarray(0, bytesRead);
    } finally {
      await file.close();
    }
  } catch {
    return Buffer.alloc(0);
  }
}

/** Starts at the current end of the file. Returns undefined if `path` is not a regular file. */
export async function tailFile(path: string): Promise<LogTail | undefined> {
  const size = await readFileSize(path);
  if (size === undefined) return undefined;
  let offset = size;
  return async () => {
    const part = await readFileChunk(path, offset);
    const end = part.lastIndexOf('\n') + 1;
    offset += end === 0 && part.length === READ_BYTES_MAX ? READ_BYTES_MAX : end;
    return part.toString('utf8', 0, end).split('\n').slice(0, -1);
  };
}

import { closeSync, createReadStream, openSync, readFileSync, readSync } from 'node:fs';

const MIB = 1024 * 1024;
/** Far more than any credential, certificate bundle or settings file needs. */
export const SMALL_FILE_BYTES_MAX = 16 * MIB;
const CHUNK_BYTES = 16 * 1024;

/** Reads a file that the user has named, so it may be a pipe, a device or a huge file. Throws once it exceeds the limit. */
export function readSmallFileSync(path: string): Buffer {
  const descriptor = openSync(path, 'r');
  try {
    const chunks: Buffer[] = [];
    for (let total = 0; total <= SMALL_FILE_BYTES_MAX;) {
      const chunk = Buffer.alloc(CHUNK_BYTES);
      const length = readSync(descriptor, chunk);
      if (length === 0) return Buffer.concat(chunks);
      chunks.push(chunk.subarray(0, length));
      total += length;
    }
    throw tooLargeError();
  } finally {
    closeSync(descriptor);
  }
}

/** See {@link readSmallFileSync}. */
export async function readSmallFile(path: string): Promise<Buffer> {
  // `end` is inclusive, so this reads one byte more than the limit.
  const bytes = Buffer.concat(await createReadStream(path, { end: SMALL_FILE_BYTES_MAX }).toArray());
  if (bytes.length > SMALL_FILE_BYTES_MAX) throw tooLargeError();
  return bytes;
}

const tooLargeError = (): Error => new Error(`the file is larger than ${SMALL_FILE_BYTES_MAX / MIB} MiB`);

/** Best-effort read, for example of a file in /proc. Returns '' if the file is missing or unreadable. */
export function readFileOrEmpty(path: string, encoding: BufferEncoding = 'utf8'): string {
  try {
    return readFileSync(path, encoding);
  } catch {
    return '';
  }
}

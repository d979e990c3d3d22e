/** Reads an entire stream, up to a size limit. */
import type { Readable } from 'node:stream';

/** Returns undefined, and destroys the stream, if it exceeds `bytesMax`. */
export async function readStreamWithLimit(stream: Readable, bytesMax: number): Promise<Buffer | undefined> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of stream) {
    const bytes = Buffer.from(chunk as Uint8Array);
    length += bytes.length;
    if (length > bytesMax) return undefined;
    chunks.push(bytes);
  }
  return Buffer.concat(chunks);
}

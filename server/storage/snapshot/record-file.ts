/**
 * The framing of archive files: a sequence of records, each with a length and checksum. Reading stops at the first
 * incomplete record, because the writer may have been killed.
 */
import { createReadStream } from 'node:fs';
import { crc32 } from 'node:zlib';

/** Length and checksum. */
const PREFIX_BYTES = 8;
/** Larger than any transaction, and than all users, roles and credentials together. */
const RECORD_BYTES_MAX = 256 * 1024 * 1024;
const READ_BYTES = 1024 * 1024;

export function frameRecord(body: Uint8Array): Uint8Array {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(body.length, 0);
  prefix.writeUInt32BE(crc32(body), 4);
  return Buffer.concat([prefix, body]);
}

export async function* readRecordFile(path: string): AsyncGenerator<Buffer, void> {
  let buffered: Buffer = Buffer.alloc(0);
  for await (const chunk of createReadStream(path, { highWaterMark: READ_BYTES }) as AsyncIterable<Buffer>) {
    buffered = buffered.length === 0 ? chunk : Buffer.concat([buffered, chunk]);
    let at = 0;
    while (buffered.length - at >= PREFIX_BYTES) {
      const end = at + PREFIX_BYTES + buffered.readUInt32BE(at);
      if (end - at > RECORD_BYTES_MAX) return;
      if (end > buffered.length) break;
      const body = buffered.subarray(at + PREFIX_BYTES, end);
      if (crc32(body) !== buffered.readUInt32BE(at + 4)) return;
      yield body;
      at = end;
    }
    buffered = buffered.subarray(at);
  }
}

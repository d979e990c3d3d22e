/** Writes snapshots in the Roster 0.1 format, to test that valid files are restored and corrupt files are rejected. */
import { crc32 } from 'node:zlib';
import { encode } from '../../../../core/wire/binary.ts';
import { SnapshotFacts } from '../../../../server/storage/snapshot/format.ts';

const BLOCK_BYTES = 512;

/** Returns the file contents without the trailing hash. */
export function buildFormat1File(metadata: SnapshotFacts, chunks: readonly Uint8Array[]): Buffer {
  const body = encode(SnapshotFacts, metadata);
  const start = Buffer.concat([
    Buffer.from('\x89ROSTER\n', 'latin1'),
    encodeUint32(1),
    encodeUint32(body.length),
    body,
  ]);
  let crc = crc32(start);
  const parts: Uint8Array[] = [start, encodeUint32(crc)];
  for (const chunk of chunks) {
    crc = crc32(chunk, crc);
    parts.push(encodeUint32(chunk.length), encodeUint32(crc), chunk);
  }
  const count = encodeUint32(chunks.length);
  parts.push(encodeUint32(0), encodeUint32(crc32(count, crc)), count);
  const bytes = Buffer.concat(parts);
  return Buffer.concat([bytes, Buffer.alloc(-bytes.length & (BLOCK_BYTES - 1))]);
}

function encodeUint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

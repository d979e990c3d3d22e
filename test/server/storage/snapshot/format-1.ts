/** Writes snapshots in the Roster 0.1 format, to test that valid files are restored and corrupt files are rejected. */
import { crc32 } from 'node:zlib';
import { encode } from '../../../../core/wire/binary.ts';
import { SnapshotFacts } from '../../../../server/storage/snapshot/format.ts';

const BLOCK_BYTES = 512;

/** Returns the file contents without the trailing hash. */
export function format1File(facts: SnapshotFacts, pieces: readonly Uint8Array[]): Buffer {
  const body = encode(SnapshotFacts, facts);
  const start = Buffer.concat([Buffer.from('\x89ROSTER\n', 'latin1'), uint32(1), uint32(body.length), body]);
  let crc = crc32(start);
  const parts: Uint8Array[] = [start, uint32(crc)];
  for (const piece of pieces) {
    crc = crc32(piece, crc);
    parts.push(uint32(piece.length), uint32(crc), piece);
  }
  const count = uint32(pieces.length);
  parts.push(uint32(0), uint32(crc32(count, crc)), count);
  const bytes = Buffer.concat(parts);
  return Buffer.concat([bytes, Buffer.alloc(-bytes.length & (BLOCK_BYTES - 1))]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/**
 * Reads etcd's write-ahead log records file by file, as etcd does. Each frame is a length with the padding size in its
 * highest byte, the record, and zero padding to a multiple of 8 bytes. Each checksum covers all records since the first
 * file.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { crc32c } from '../../../core/util/crc32.ts';
import { decode } from '../../../core/wire/binary.ts';
import type { Decoded } from '../../../core/wire/schema.ts';
import { RecordType, WalRecord } from './messages.ts';

/** etcd starts a new file at 64 MB, so a file above this limit cannot be from etcd. */
const FILE_BYTES_MAX = 1024 * 1024 * 1024;
/** Far larger than etcd's largest request. A greater length indicates corruption. */
const RECORD_BYTES_MAX = 64 * 1024 * 1024;
const LENGTH_BYTES = 8;
/** Disks write whole sectors, so an interrupted write leaves a sector of zeros. */
const SECTOR_BYTES = 512;
const NAME_PATTERN = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/;

export interface WalFile {
  readonly path: string;
  /** The file's position in the log. */
  readonly sequence: number;
  /** Index of the first entry. */
  readonly index: number;
}

/** Lists the log's files in order. Throws a RosterError if there is a gap in the sequence. */
export function listWalFiles(directory: string): WalFile[] {
  const files = fs
    .readdirSync(directory)
    .sort()
    .flatMap((name): WalFile[] => {
      const [, sequence, index] = NAME_PATTERN.exec(name) ?? [];
      if (sequence === undefined || index === undefined) return [];
      return [{ path: join(directory, name), sequence: Number(`0x${sequence}`), index: Number(`0x${index}`) }];
    });
  for (const [i, { path, sequence }] of files.entries()) {
    const previous = files[i - 1];
    if (previous !== undefined && previous.sequence + 1 !== sequence) {
      throw corruptLogError(
        path,
        `the preceding file is missing: ${previous.path} has sequence number ${previous.sequence}`,
      );
    }
  }
  return files;
}

/**
 * Yields the records in `files` up to the end of the log. The data is a view into the whole file, so copy anything that
 * you keep. Throws a RosterError that names the file and offset of any corruption, except for a torn final write.
 */
export function* readWalRecords(files: readonly WalFile[]): Generator<Decoded<typeof WalRecord>, void> {
  let crc = 0;
  for (const [i, { path }] of files.entries()) {
    const bytes = readFile(path);
    const isLast = i === files.length - 1;
    for (let at = 0; at + LENGTH_BYTES <= bytes.length;) {
      const length = bytes.readUIntLE(at, 6);
      const flags = bytes[at + 7]!;
      if (length === 0 && flags === 0) break;
      const start = at + LENGTH_BYTES;
      const end = start + length + (flags & 0x80 ? flags & 7 : 0);
      if (bytes[at + 6] !== 0 || end > bytes.length) {
        // Tolerate a write that was interrupted while extending the file. Unused space at the end would be zeros.
        const tail = bytes.length - (bytes.length % SECTOR_BYTES || SECTOR_BYTES);
        if (isLast && length <= RECORD_BYTES_MAX && !isTorn(bytes, Math.max(start, tail), bytes.length)) return;
        throw corruptLogError(
          path,
          `the record at byte ${at} claims ${length} bytes, but the file ends at ${bytes.length}`,
        );
      }
      const record = tryDecodeRecord(bytes, start, start + length);
      if (record?.type === RecordType.CRC) {
        if (crc !== 0 && record.crc !== crc)
          throw corruptLogError(path, 'its initial checksum does not match the final checksum of the preceding file');
        crc = record.crc;
      } else {
        const sum = record === undefined ? 0 : crc32c(record.data, crc);
        if (record === undefined || sum !== record.crc) {
          if (isLast && isTorn(bytes, start, end)) return;
          throw corruptLogError(path, `checksum mismatch in the record at byte ${at}`);
        }
        crc = sum;
        yield record;
      }
      at = end;
    }
  }
}

export function corruptLogError(path: string, reason: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `the etcd log is damaged: ${path}: ${reason}`);
}

function readFile(path: string): Buffer {
  const { size } = fs.statSync(path);
  if (size > FILE_BYTES_MAX)
    throw corruptLogError(path, `the file is too large to be an etcd WAL file (size: ${size} bytes)`);
  return fs.readFileSync(path);
}

function tryDecodeRecord(bytes: Buffer, start: number, end: number): Decoded<typeof WalRecord> | undefined {
  try {
    return decode(WalRecord, bytes, start, end);
  } catch (error) {
    if (error instanceof RosterError) return undefined;
    throw error;
  }
}

/** Whether any sector of the record is all zeros, which means that it was never fully written or acknowledged. */
function isTorn(bytes: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end;) {
    const next = Math.min(end, at - (at % SECTOR_BYTES) + SECTOR_BYTES);
    if (bytes.subarray(at, next).every((byte) => byte === 0)) return true;
    at = next;
  }
  return false;
}

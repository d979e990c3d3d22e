/**
 * Reads snapshots in the Roster 0.1 format: the origin, then the rows in chunks, each with a running checksum, then the
 * chunk count. As in etcd, the file is padded to a multiple of 512 bytes and followed by its SHA-256 hash. New
 * snapshots are written in etcd's format (to-etcd.ts).
 */
import { crc32 } from 'node:zlib';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { assert } from '../../../core/util/assert.ts';
import { decode } from '../../../core/wire/binary.ts';
import { counter, type Decoded, message, string, uint64 } from '../../../core/wire/schema.ts';

/** Contains a non-ASCII byte, and a newline that a text-mode copy would alter. */
const MAGIC = Buffer.from('\x89ROSTER\n', 'latin1');
const SNAPSHOT_FORMAT = 1;
const HEADER_BYTES_MAX = 64 * 1024;
/** A chunk holds at least one row, whose value may be as large as a request. */
const CHUNK_BYTES_MAX = 128 * 1024 * 1024;
/** Size of a chunk's length and checksum fields. */
const CHUNK_PREFIX_BYTES = 8;
/** etcd's tools consider a file complete if its size is a multiple of this, plus a hash. */
const BLOCK_BYTES = 512;
export const HASH_BYTES = 32;

/** Whether a file that begins with `start` is in the Roster 0.1 format. */
export function isFormat1(start: Buffer): boolean {
  return start.subarray(0, MAGIC.length).equals(MAGIC);
}

/** The origin of a snapshot, in either format. */
export const SnapshotFacts = message('roster.SnapshotFacts', {
  cluster_id: uint64(1),
  member_id: uint64(2),
  /** The last log entry that the state includes, and its term. */
  index: counter(3),
  term: counter(4),
  /** The Roster version. */
  server_version: string(5),
  /** The etcd storage version. */
  storage_version: string(6),
});
export type SnapshotFacts = Decoded<typeof SnapshotFacts>;

/** Returns the next `length` bytes. Rejects if there are fewer. */
export type ReadExactly = (length: number) => Promise<Buffer>;

/**
 * Sequentially decodes a file of `fileBytes` bytes, excluding its hash. Reports any corruption as a DATA_LOSS
 * RosterError.
 */
export class SnapshotDecoder {
  readonly #read: ReadExactly;
  readonly #fileBytes: number;
  #crc = 0;
  #chunkCount = 0;
  #offset = 0;

  constructor(read: ReadExactly, fileBytes: number) {
    this.#read = read;
    this.#fileBytes = fileBytes;
  }

  async readHeader(): Promise<SnapshotFacts> {
    const start = await this.#readSection(MAGIC.length + 8, 'the file signature');
    assert(isFormat1(start), 'the file has another format');
    const format = start.readUInt32BE(MAGIC.length);
    if (format !== SNAPSHOT_FORMAT) {
      throw corruptSnapshotError(
        `it has format ${format}, but this version of Roster reads only format ${SNAPSHOT_FORMAT}`,
      );
    }
    const length = start.readUInt32BE(MAGIC.length + 4);
    if (length > HEADER_BYTES_MAX) throw corruptSnapshotError(`invalid header length of ${length} bytes`);
    const body = await this.#readSection(length, 'the header');
    this.#crc = crc32(body, crc32(start));
    if ((await this.#readSection(4, 'the header')).readUInt32BE() !== this.#crc)
      throw corruptSnapshotError('checksum mismatch in the header');
    try {
      return decode(SnapshotFacts, body);
    } catch (error) {
      if (error instanceof RosterError) throw corruptSnapshotError(`cannot read the header: ${error.message}`);
      throw error;
    }
  }

  /** Returns the rows of the next chunk, or undefined once the whole file has been read and verified. */
  async readChunk(): Promise<Buffer | undefined> {
    const at = this.#offset;
    const prefix = await this.#readSection(CHUNK_PREFIX_BYTES, `chunk ${this.#chunkCount + 1}`);
    const length = prefix.readUInt32BE();
    const crc = prefix.readUInt32BE(4);
    if (length === 0) {
      await this.#readTrailer(crc);
      return undefined;
    }
    if (length > CHUNK_BYTES_MAX)
      throw corruptSnapshotError(`the chunk at offset ${at} has an invalid length of ${length} bytes`);
    const rows = await this.#readSection(length, `the chunk at offset ${at}`);
    this.#crc = crc32(rows, this.#crc);
    if (this.#crc !== crc) throw corruptSnapshotError(`checksum mismatch in the chunk at offset ${at}`);
    this.#chunkCount++;
    return rows;
  }

  async #readTrailer(crc: number): Promise<void> {
    const count = await this.#readSection(4, 'the trailer');
    if (crc32(count, this.#crc) !== crc) throw corruptSnapshotError('checksum mismatch in the trailer');
    if (count.readUInt32BE() !== this.#chunkCount) {
      throw corruptSnapshotError(`found ${this.#chunkCount} chunks, expected ${count.readUInt32BE()}`);
    }
    const rest = this.#fileBytes - this.#offset;
    if (rest >= BLOCK_BYTES) throw corruptSnapshotError(`found ${rest} extra bytes after the trailer`);
    if ((await this.#readSection(rest, 'the trailer')).some((byte) => byte !== 0))
      throw corruptSnapshotError('found unexpected data after the trailer');
  }

  async #readSection(length: number, section: string): Promise<Buffer> {
    if (length > this.#fileBytes - this.#offset)
      throw corruptSnapshotError(`the file is truncated in ${section} (${this.#fileBytes} bytes)`);
    this.#offset += length;
    return this.#read(length);
  }
}

/** The message prefix of every error from {@link corruptSnapshotError}. */
export const CORRUPT_SNAPSHOT_PREFIX = 'the snapshot cannot be used: ';

export function corruptSnapshotError(reason: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `${CORRUPT_SNAPSHOT_PREFIX}${reason}`);
}

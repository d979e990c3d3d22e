/**
 * Reads snapshot files incrementally: verifies that a file is complete, and returns its rows in order. Supports both
 * etcd's format, which members send to clients, and format 1 (format.ts).
 */
import { createHash } from 'node:crypto';
import { readSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { decodeRows, encodeRowPosition, type StateRow } from '../../../core/apply/state-rows.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { pageError } from '../bbolt/format.ts';
import { BboltReader } from '../bbolt/reader.ts';
import { getErrorCode } from '../disk/disk-error.ts';
import { corruptSnapshotError, HASH_BYTES, isFormat1, SnapshotDecoder, type SnapshotFacts } from './format.ts';
import { readEtcdFacts, readEtcdRows } from './from-etcd.ts';

const READ_BYTES = 1024 * 1024;
const BLOCK_BYTES = 512;

export interface SnapshotFileOptions {
  /** For files that were copied from a data directory or have lost their hash. The content is still validated. */
  readonly skipHashCheck?: boolean;
  /** Also accepts a database from an etcd data directory, which has no hash. A hash is still verified if present. */
  readonly allowDatabase?: boolean;
  /** Progress callback, called with the number of bytes read so far and the total. */
  readonly onRead?: ((bytes: number, total: number) => void) | undefined;
}

/** The format-specific part of a snapshot file. */
interface FormatReader {
  readonly facts: SnapshotFacts;
  readonly database: BboltReader | undefined;
  rows(): Promise<StateRow[] | undefined>;
}

/** An open snapshot file whose hash has been verified. Must be closed. */
export class SnapshotFile {
  readonly facts: SnapshotFacts;
  /** Size of the file. */
  readonly bytes: number;
  /** The raw buckets, if the file is in etcd's format. */
  readonly database: BboltReader | undefined;
  readonly #handle: FileHandle;
  readonly #formatReader: FormatReader;
  #lastPosition: ByteString = '';

  private constructor(handle: FileHandle, content: FormatReader, bytes: number) {
    this.#handle = handle;
    this.#formatReader = content;
    this.facts = content.facts;
    this.database = content.database;
    this.bytes = bytes;
  }

  /** Throws a RosterError if the file at `path` is not a valid snapshot. */
  static async open(path: string, options: SnapshotFileOptions = {}): Promise<SnapshotFile> {
    const handle = await open(path, 'r').catch((error: unknown) => {
      const code = getErrorCode(error);
      const reason = code === 'ENOENT' ? 'no such file or directory' : code || String(error);
      throw otherError(GrpcStatus.NOT_FOUND, `cannot read the snapshot ${path}: ${reason}`);
    });
    try {
      const stats = await handle.stat();
      if (stats.isDirectory()) {
        throw otherError(
          GrpcStatus.INVALID_ARGUMENT,
          `cannot read the snapshot ${path}: it is a directory, not a file`,
        );
      }
      const { size } = stats;
      const hasHash = size % BLOCK_BYTES === HASH_BYTES;
      const fileBytes = hasHash ? size - HASH_BYTES : size;
      const isLegacyFormat = isFormat1(await createSequentialReader(handle)(Math.min(size, BLOCK_BYTES)));
      if (options.skipHashCheck !== true && (hasHash || isLegacyFormat || options.allowDatabase !== true)) {
        await checkHash(handle, size, hasHash);
      }
      const content = await (isLegacyFormat ? openFormat1 : openEtcdFormat)(handle, fileBytes, options.onRead);
      return new SnapshotFile(handle, content, size);
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /**
   * Returns the next rows, in the order of {@link encodeRowPosition}, or undefined at the end. With etcd's format, omits the rows
   * that belong to the old cluster: members, alarms and versions. Throws a RosterError.
   */
  async readRows(): Promise<StateRow[] | undefined> {
    const rows = await this.#formatReader.rows();
    for (const { bucket, key } of rows ?? []) {
      const position = encodeRowPosition(bucket, key);
      if (position <= this.#lastPosition) throw corruptSnapshotError('its rows are out of order');
      this.#lastPosition = position;
    }
    return rows;
  }

  close(): Promise<void> {
    return this.#handle.close();
  }
}

async function openFormat1(
  handle: FileHandle,
  fileBytes: number,
  onRead: SnapshotFileOptions['onRead'],
): Promise<FormatReader> {
  const read = createSequentialReader(handle);
  let bytes = 0;
  const readWithProgress = async (length: number) => {
    const piece = await read(length);
    bytes += length;
    onRead?.(bytes, fileBytes);
    return piece;
  };
  const decoder = new SnapshotDecoder(readWithProgress, fileBytes);
  const facts = await decoder.readHeader();
  const rows = async () => {
    const piece = await decoder.readChunk();
    if (piece === undefined) return undefined;
    const decoded = decodeRows(piece);
    if (decoded instanceof RosterError) throw corruptSnapshotError(decoded.message);
    return decoded;
  };
  return { facts, rows, database: undefined };
}

async function openEtcdFormat(
  handle: FileHandle,
  fileBytes: number,
  onRead: SnapshotFileOptions['onRead'],
): Promise<FormatReader> {
  let bytes = 0;
  const read = (offset: number, length: number) => {
    bytes += length;
    return readExactly(handle, offset, length);
  };
  const database = withSnapshotErrors(() => new BboltReader({ bytes: fileBytes, read }));
  const pieces = readEtcdRows(database);
  const rows = async () => {
    // Pages are read on the calling thread, because the hash check has already loaded them into the page cache.
    await nextTurn();
    const piece = withSnapshotErrors(() => pieces.next());
    onRead?.(piece.done === true ? fileBytes : Math.min(bytes, fileBytes), fileBytes);
    return piece.value ?? undefined;
  };
  return { facts: withSnapshotErrors(() => readEtcdFacts(database)), rows, database };
}

/** Runs `read`, converting any page error into a snapshot error. */
export function withSnapshotErrors<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw error instanceof RosterError ? corruptSnapshotError(error.message) : error;
  }
}

function readExactly(handle: FileHandle, offset: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafeSlow(length);
  for (let done = 0; done < length;) {
    const read = readSync(handle.fd, bytes, done, length - done, offset + done);
    if (read === 0) throw pageError('unexpected end of file');
    done += read;
  }
  return bytes;
}

async function checkHash(handle: FileHandle, size: number, hasHash: boolean): Promise<void> {
  if (!hasHash) {
    throw corruptSnapshotError(
      `the file (${size} bytes) has no integrity hash: it is incomplete or was copied from a data directory (use --skip-hash-check to restore it anyway)`,
    );
  }
  const hash = createHash('sha256');
  const take = createSequentialReader(handle);
  for (let left = size - HASH_BYTES; left > 0;) {
    const bytes = await take(Math.min(left, READ_BYTES));
    hash.update(bytes);
    left -= bytes.length;
  }
  const expected = await take(HASH_BYTES);
  const actual = hash.digest();
  if (!actual.equals(expected)) {
    throw corruptSnapshotError(`SHA-256 mismatch: got ${actual.toString('hex')}, expected ${expected.toString('hex')}`);
  }
}

function createSequentialReader(handle: FileHandle): (length: number) => Promise<Buffer> {
  let at = 0;
  return async (length) => {
    const bytes = Buffer.allocUnsafeSlow(length);
    for (let done = 0; done < length;) {
      const { bytesRead } = await handle.read(bytes, done, length - done, at);
      if (bytesRead === 0) throw corruptSnapshotError('unexpected end of file');
      done += bytesRead;
      at += bytesRead;
    }
    return bytes;
  };
}

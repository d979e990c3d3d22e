/**
 * Manages the write-ahead log files: their descriptors and the ordering of writes, syncs, and renames. Segments are
 * written with O_DSYNC into preallocated blocks, so that one system call makes an append durable without a metadata
 * update.
 *
 * Latency of a 400-byte append on a 2-core VM (ext4, virtio disk), p50 / p99 in microseconds:
 * - write + fdatasync, both in the thread pool: 195 / 350
 * - one O_DSYNC write in the pool: 140-170 / 290
 * - one O_DSYNC write on the calling thread: 85-125 / 220
 * - writeSync + fdatasync in the pool: 155-170 / 290
 *
 * Hence O_DSYNC, with inline writes for single appends (inline-guard.ts).
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import zlib from 'node:zlib';
import type { Done, GetRemainingBytes, LogDisk, WriteHint } from '../../../core/log/disk.ts';
import { parseSegmentNumber } from '../../../core/log/format.ts';
import type { Crc32 } from '../../../core/util/crc32.ts';
import { diskError, getErrorCode } from './disk-error.ts';
import { requireFreeSpace } from './free-space.ts';
import { InlineWriteGuard } from './inline-guard.ts';
import { writeNewLogFile } from './new-log-file.ts';
import { OpenLogFile, readInode } from './open-log-file.ts';

/**
 * The log alternates between two files. An additional file is created only if the same amount of space remains free
 * afterward, because the database needs space too.
 */
const REQUIRED_FILE_COUNT = 2;
/** Always kept free, so that zero-filling a new file never fills the disk. */
const RESERVED_BYTES = 8 * 1024 * 1024;
const TEMPORARY_SUFFIX = '.tmp';
/** How often to verify that the log and its companion file still exist at their paths. */
const PATH_CHECK_INTERVAL_MS = 100;
/** The current segment and the one being prepared. */
const DESCRIPTORS_MAX = 2;

export interface LogFilesOptions {
  /** Whether single writes may run on the calling thread while the disk is fast. Default true. */
  readonly inline?: boolean;
  /** Called after each durable write. */
  readonly onWrite?: (ms: number, bytes: number) => void;
  /** Returns the path of a file that must exist for writes to be acknowledged. Checked periodically. */
  readonly companion?: () => string;
}

export class LogFiles implements LogDisk {
  readonly crc32: Crc32 = zlib.crc32;
  readonly #directory: string;
  readonly #allowsInlineWrites: boolean;
  readonly #onWrite: ((ms: number, bytes: number) => void) | undefined;
  readonly #guard = new InlineWriteGuard();
  readonly #getRequiredFilePath: (() => string) | undefined;
  /** Files open for durable writes, oldest first. */
  readonly #descriptors = new Map<string, OpenLogFile>();
  #lastPathCheckMs = 0;
  #lostFile: string | undefined;
  #pendingCount = 0;
  #onClosed: Done | undefined;

  /** `directory` must exist and be locked. */
  constructor(directory: string, options: LogFilesOptions = {}) {
    this.#directory = directory;
    this.#allowsInlineWrites = options.inline ?? true;
    this.#onWrite = options.onWrite;
    this.#getRequiredFilePath = options.companion;
  }

  /** The file whose disappearance caused a write to fail. Previously acknowledged writes may have been lost with it. */
  get lostFile(): string | undefined {
    return this.#lostFile;
  }

  list(): string[] {
    return fs.readdirSync(this.#directory).sort();
  }

  size(name: string): number {
    return fs.statSync(this.#path(name)).size;
  }

  read(name: string, offset: number, into: Uint8Array): number {
    const descriptor = fs.openSync(this.#path(name), 'r');
    try {
      let total = 0;
      while (total < into.length) {
        const bytesRead = fs.readSync(descriptor, into, total, into.length - total, offset + total);
        if (bytesRead === 0) break;
        total += bytesRead;
      }
      return total;
    } finally {
      fs.closeSync(descriptor);
    }
  }

  create(name: string, sizeBytes: number, content: Iterable<Uint8Array>, done: Done, room?: GetRemainingBytes): void {
    const finish = this.#beginOperation('create', name, done);
    const path = this.#path(name);
    const temporary = path + TEMPORARY_SUFFIX;
    const discard = (error?: unknown) => fs.unlink(temporary, () => finish(error));
    const onWritten = (isComplete: boolean) => {
      if (!isComplete) return discard();
      this.#closeFile(name);
      fs.rename(temporary, path, (error) => (error === null ? this.#syncDirectory(finish) : discard(error)));
    };
    // Preallocating a spare file is slow, so abandon it on close instead of waiting for it.
    const remainingSpace = room === undefined ? () => 0 : () => (this.#onClosed === undefined ? room() : undefined);
    void this.#requireSpace(sizeBytes)
      .then(() => writeNewLogFile(temporary, sizeBytes, content, remainingSpace))
      .then(onWritten, discard);
  }

  rename(from: string, to: string, done: Done): void {
    const finish = this.#beginOperation('rename', from, done);
    this.#closeFile(from);
    fs.rename(this.#path(from), this.#path(to), (error) =>
      error === null ? this.#syncDirectory(finish) : finish(error),
    );
  }

  remove(name: string, done: Done): void {
    const finish = this.#beginOperation('remove', name, done);
    this.#closeFile(name);
    fs.unlink(this.#path(name), (error) => (error === null ? this.#syncDirectory(finish) : finish(error)));
  }

  syncNames(done: Done): void {
    this.#syncDirectory(this.#beginOperation('sync', '', done));
  }

  write(name: string, offset: number, bytes: Uint8Array, hint: WriteHint, done: Done): void {
    const finish = this.#beginOperation('write', name, done);
    if (hint.isSingleEntry && this.#allowsInlineWrites && this.#guard.allows(bytes.length)) {
      // Deferred until this turn's messages have been sent, so that the other members can write in parallel.
      process.nextTick(() => finish(this.#writeInline(name, offset, bytes)));
      return;
    }
    let file: OpenLogFile;
    try {
      file = this.#open(name);
    } catch (error) {
      process.nextTick(finish, error);
      return;
    }
    const startMs = performance.now();
    file.write(offset, bytes, (error, written) => {
      this.#onWrite?.(performance.now() - startMs, bytes.length);
      finish(error ?? checkShortWrite(written, bytes.length) ?? this.#checkRemoved(file));
    });
  }

  close(done: Done): void {
    this.#onClosed = done;
    if (this.#pendingCount === 0) process.nextTick(() => this.#closeNow());
  }

  async #requireSpace(sizeBytes: number): Promise<void> {
    const names = await fs.promises.readdir(this.#directory);
    const segments = names.filter((name) => parseSegmentNumber(name) !== undefined).length;
    const reservedBytes = segments < REQUIRED_FILE_COUNT ? RESERVED_BYTES : Math.max(sizeBytes, RESERVED_BYTES);
    await requireFreeSpace(this.#directory, sizeBytes + reservedBytes);
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }

  /**
   * Tracks the operation as pending until the returned callback is called, and adds its action and path to any error.
   */
  #beginOperation(action: string, name: string, done: Done): (error?: unknown) => void {
    this.#pendingCount++;
    return (error) => {
      this.#pendingCount--;
      const cause = getErrorCode(error) === 'ENOENT' ? this.#markLost(this.#path(name)) : error;
      done(cause == null ? undefined : diskError(action, this.#path(name), cause));
      if (this.#onClosed !== undefined && this.#pendingCount === 0) this.#closeNow();
    };
  }

  #open(name: string): OpenLogFile {
    const open = this.#descriptors.get(name);
    if (open !== undefined) return open;
    for (const older of this.#descriptors.keys()) if (this.#descriptors.size >= DESCRIPTORS_MAX) this.#closeFile(older);
    const file = new OpenLogFile(this.#path(name));
    this.#descriptors.set(name, file);
    return file;
  }

  /**
   * A file that was deleted, or moved with its directory, still accepts writes that a restart would never find. The
   * cheap check for this runs after every write, and the more expensive checks run periodically.
   */
  #checkRemoved(file: OpenLogFile): Error | undefined {
    if (!file.isInPlace) return this.#markLost(file.path);
    const nowMs = performance.now();
    if (nowMs - this.#lastPathCheckMs < PATH_CHECK_INTERVAL_MS) return undefined;
    this.#lastPathCheckMs = nowMs;
    if (!file.existsAtPath) return this.#markLost(file.path);
    const companion = this.#getRequiredFilePath?.();
    return companion !== undefined && readInode(companion) === undefined ? this.#markLost(companion) : undefined;
  }

  #markLost(path: string): Error {
    this.#lostFile ??= path;
    return new Error(`${path} was removed, moved, or unmounted while it was in use`);
  }

  #closeFile(name: string): void {
    this.#descriptors.get(name)?.close();
    this.#descriptors.delete(name);
  }

  #writeInline(name: string, offset: number, bytes: Uint8Array): unknown {
    const startMs = performance.now();
    try {
      const file = this.#open(name);
      const written = fs.writeSync(file.descriptor, bytes, 0, bytes.length, offset);
      return checkShortWrite(written, bytes.length) ?? this.#checkRemoved(file);
    } catch (error) {
      return error;
    } finally {
      const ms = performance.now() - startMs;
      this.#guard.recordDuration(ms);
      this.#onWrite?.(ms, bytes.length);
    }
  }

  /** Makes the directory entries durable. */
  #syncDirectory(finish: (error?: unknown) => void): void {
    fs.open(this.#directory, 'r', (openError, descriptor) => {
      if (openError !== null) return finish(openError);
      fs.fsync(descriptor, (syncError) => fs.close(descriptor, (closeError) => finish(syncError ?? closeError)));
    });
  }

  #closeNow(): void {
    const done = this.#onClosed;
    this.#onClosed = undefined;
    for (const name of [...this.#descriptors.keys()]) this.#closeFile(name);
    done?.();
  }
}

/** A write into allocated blocks is short only if the disk has failed or is full. */
function checkShortWrite(written: number, expected: number): Error | undefined {
  return written === expected ? undefined : new Error(`only ${written} of ${expected} bytes were written`);
}

/**
 * The interface between the write-ahead log and its directory. Implemented by server/storage/disk/log-files.ts (real
 * files) and test/support/memory-disk.ts.
 */
import type { Crc32 } from '../util/crc32.ts';

/** Called exactly once, and never synchronously. */
export type Done = (error?: Error) => void;

export interface WriteHint {
  /**
   * True if the write has a single entry and nothing is queued behind it. Latency then matters more than keeping the
   * thread free, so the implementation can write on the calling thread if the disk has been fast recently.
   */
  readonly isSingleEntry: boolean;
}

/**
 * Returns how many bytes can still be appended before the new file is needed, or `undefined` if the file is no longer
 * needed. The implementation can throttle file creation while this exceeds the bytes that it has left to write.
 */
export type GetRemainingBytes = () => number | undefined;

/**
 * Reads are synchronous and happen at startup, in slices. Mutations call `done` once they are durable: if there is no
 * error, they survive both a crash and a power loss. An error is final and the call is never retried, because the
 * disk's contents are unknown after a failed sync. The only exception is {@link LogDisk.create}, which can fail with a
 * `NoSpace` RosterError. In that case it has changed nothing and can be retried.
 */
export interface LogDisk {
  readonly crc32: Crc32;
  /** Returns the names of all files in the directory, including leftovers from an interrupted `create` (`*.tmp`). */
  list(): string[];
  /** The size of the existing file `name`. */
  size(name: string): number;
  /** Reads from `offset` into `into` and returns the number of bytes read. Throws on I/O errors. */
  read(name: string, offset: number, into: Uint8Array): number;
  /**
   * Creates file `name` with `content`, zero-filled up to `sizeBytes` and fully allocated, so that later writes within
   * the file do not change its metadata. Atomic: after a crash, either the file is complete or any previous file with
   * that name is unchanged. Pulls the next chunk of `content` only after writing the previous one. If `content` throws,
   * nothing is created and `done` receives the error. Without `room`, the file is needed immediately. If `room` returns
   * `undefined`, the implementation can skip the file and call `done` without an error.
   */
  create(name: string, sizeBytes: number, content: Iterable<Uint8Array>, done: Done, room?: GetRemainingBytes): void;
  /** `to` must not exist. */
  rename(from: string, to: string, done: Done): void;
  remove(name: string, done: Done): void;
  /**
   * Overwrites bytes inside the file. Only one write per file may be pending, and `bytes` must not change until `done`.
   * A crash before `done` may leave any subset of the affected sectors written.
   */
  write(name: string, offset: number, bytes: Uint8Array, hint: WriteHint, done: Done): void;
  /**
   * Syncs the directory entries returned by `list`. They might not be durable if a process was killed between a change
   * and its sync.
   */
  syncNames(done: Done): void;
  /** Waits for pending operations and closes the files. */
  close(done: Done): void;
}

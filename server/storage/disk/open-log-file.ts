/** A log file that is open for durable writes. */
import fs from 'node:fs';
import { O_DURABLE } from './new-log-file.ts';

export class OpenLogFile {
  readonly path: string;
  readonly descriptor: number;
  readonly #inode: number;
  readonly #link: string;
  /** The open file's path according to /proc; undefined where /proc is unavailable. */
  readonly #procPath: string | undefined;
  #pendingWrites = 0;
  #isClosed = false;

  constructor(path: string) {
    this.path = path;
    this.descriptor = fs.openSync(path, fs.constants.O_WRONLY | O_DURABLE);
    this.#inode = fs.fstatSync(this.descriptor).ino;
    this.#link = `/proc/self/fd/${this.descriptor}`;
    this.#procPath = tryReadLink(this.#link);
  }

  /**
   * Whether the file has been neither deleted nor moved. On Linux, calling stat instead would make the next write
   * journal its timestamps, raising the cost of a write plus this check from 200 µs to 240 µs.
   */
  get isInPlace(): boolean {
    return this.#procPath === undefined ? this.existsAtPath : tryReadLink(this.#link) === this.#procPath;
  }

  /** Whether a restart would find this file at its path. Also detects a file system mounted over its directory. */
  get existsAtPath(): boolean {
    return readInode(this.path) === this.#inode;
  }

  /** Writes in the thread pool. The descriptor stays open until `done` has returned. */
  write(offset: number, bytes: Uint8Array, done: (error: Error | null, written: number) => void): void {
    this.#pendingWrites++;
    fs.write(this.descriptor, bytes, 0, bytes.length, offset, (error, written) => {
      done(error, written);
      this.#pendingWrites--;
      this.#releaseIfUnused();
    });
  }

  /** Waits for pending writes, which would otherwise go to whichever file reuses the descriptor. */
  close(): void {
    this.#isClosed = true;
    this.#releaseIfUnused();
  }

  /** Ignores errors, because every acknowledged write is already durable. */
  #releaseIfUnused(): void {
    if (this.#isClosed && this.#pendingWrites === 0) fs.close(this.descriptor, () => {});
  }
}

function tryReadLink(link: string): string | undefined {
  try {
    return fs.readlinkSync(link);
  } catch {
    return undefined;
  }
}

/** Returns undefined if the file cannot be accessed. */
export function readInode(path: string): number | undefined {
  try {
    return fs.statSync(path, { throwIfNoEntry: false })?.ino;
  } catch {
    return undefined;
  }
}

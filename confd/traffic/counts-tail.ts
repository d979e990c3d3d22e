/** Reads what a proxy appends to its counts file, at a bounded cost. */
import {
  closeSync,
  constants,
  fchmodSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  openSync,
  readSync,
  statSync,
} from 'node:fs';
import { dirname } from 'node:path';

/** Of a larger addition, only this much of the end is read. */
export const READ_BYTES_MAX = 2 * 1024 * 1024;
/** A line that arrives between the read and the truncation is lost, so the file is not emptied in every tick. */
const KEPT_BYTES_MAX = 1024 * 1024;

export interface Addition {
  /** Complete lines. */
  readonly text: string;
  /** Includes those that were not read. */
  readonly bytes: number;
}

export class CountsTail {
  readonly #path: string;
  readonly #truncates: boolean;
  #file: { readonly fd: number; readonly inode: number; offset: number } | undefined;

  /** `truncates` must be set if the proxy does not rotate the file. */
  constructor(path: string, truncates: boolean) {
    this.#path = path;
    this.#truncates = truncates;
  }

  /** Starts at the end of the file. Throws if it is missing, or if other users could have written it. */
  read(): Addition {
    const previous = this.#file;
    // Caddy keeps writing to a deleted file until it rotates it.
    const mayLinger = previous !== undefined && !this.#truncates;
    const stats = lstatSync(this.#path, { throwIfNoEntry: !mayLinger });
    const rest = this.#readOpenFile();
    if (previous?.inode === stats?.ino || (mayLinger && !stats?.size)) return rest;
    this.close();
    this.#open(previous === undefined);
    const start = this.#readOpenFile();
    return { text: rest.text + start.text, bytes: rest.bytes + start.bytes };
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file.fd);
    this.#file = undefined;
  }

  #open(skipsContent: boolean): void {
    const directory = dirname(this.#path);
    if (statSync(directory).mode & constants.S_IWOTH) throw new Error(`every user can write to ${directory}`);
    // The directory may belong to the proxy's user, who must not be able to point root at another file.
    const access = this.#truncates ? constants.O_RDWR : constants.O_RDONLY;
    const fd = openSync(this.#path, access | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      const stats = fstatSync(fd);
      if (!stats.isFile() || stats.nlink > 1) throw new Error(`${this.#path} is not a regular file with one name`);
      if (stats.mode & (constants.S_IWGRP | constants.S_IWOTH)) fchmodSync(fd, 0o600);
      this.#file = { fd, inode: stats.ino, offset: skipsContent ? stats.size : 0 };
    } catch (error) {
      closeSync(fd);
      throw error;
    }
  }

  #readOpenFile(): Addition {
    const file = this.#file;
    if (file === undefined) return { text: '', bytes: 0 };
    const { size } = fstatSync(file.fd);
    if (size < file.offset) file.offset = 0;
    const position = Math.max(file.offset, size - READ_BYTES_MAX);
    const buffer = Buffer.allocUnsafe(size - position);
    const chunk = buffer.subarray(0, readSync(file.fd, buffer, 0, buffer.length, position));
    const [start, end] = [position > file.offset ? chunk.indexOf('\n') + 1 : 0, chunk.lastIndexOf('\n') + 1];
    const bytes = position + end - file.offset;
    file.offset += bytes;
    if (this.#truncates && size > KEPT_BYTES_MAX) {
      ftruncateSync(file.fd);
      file.offset = 0;
    }
    return { text: chunk.toString('latin1', start, end), bytes };
  }
}

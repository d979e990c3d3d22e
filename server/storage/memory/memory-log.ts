/** In-memory write-ahead log files, for embedded members that persist nothing. */
import zlib from 'node:zlib';
import type { Done, LogDisk, WriteHint } from '../../../core/log/disk.ts';
import { assert } from '../../../core/util/assert.ts';
import type { Crc32 } from '../../../core/util/crc32.ts';

export class MemoryLog implements LogDisk {
  readonly crc32: Crc32 = zlib.crc32;
  readonly #files = new Map<string, Uint8Array>();

  list(): string[] {
    return [...this.#files.keys()].sort();
  }

  size(name: string): number {
    return this.#getFile(name).length;
  }

  read(name: string, offset: number, into: Uint8Array): number {
    const bytes = this.#getFile(name).subarray(offset, offset + into.length);
    into.set(bytes);
    return bytes.length;
  }

  create(name: string, sizeBytes: number, content: Iterable<Uint8Array>, done: Done): void {
    const bytes = new Uint8Array(sizeBytes);
    let at = 0;
    for (const chunk of content) {
      bytes.set(chunk, at);
      at += chunk.length;
    }
    this.#files.set(name, bytes);
    process.nextTick(done);
  }

  rename(from: string, to: string, done: Done): void {
    this.#files.set(to, this.#getFile(from));
    this.#files.delete(from);
    process.nextTick(done);
  }

  remove(name: string, done: Done): void {
    this.#files.delete(name);
    process.nextTick(done);
  }

  write(name: string, offset: number, bytes: Uint8Array, _hint: WriteHint, done: Done): void {
    this.#getFile(name).set(bytes, offset);
    process.nextTick(done);
  }

  syncNames(done: Done): void {
    process.nextTick(done);
  }

  close(done: Done): void {
    process.nextTick(done);
  }

  #getFile(name: string): Uint8Array {
    const file = this.#files.get(name);
    assert(file !== undefined, `the log in memory has no file ${name}`);
    return file;
  }
}

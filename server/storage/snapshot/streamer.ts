/**
 * Streams a snapshot to a client in etcd's file format. Measures the state first, then splits it into blobs as fast as
 * they are consumed. Works in slices to avoid blocking the event loop. Owns the state reader until it is closed.
 */
import { createHash } from 'node:crypto';
import type { ViewReader } from '../../../core/apply/state-reader.ts';
import { assert } from '../../../core/util/assert.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { BboltWriter, encodeMetaPages, PAGE_BYTES, type PageLayout } from '../bbolt/writer.ts';
import { SnapshotFacts } from './format.ts';
import { writeState } from './to-etcd.ts';

/** As in etcd (v3rpc.snapshotSendBufferSize). */
export const BLOB_BYTES = 32 * 1024;

export interface Blob {
  /**
   * Valid only until the next blob is requested, because allocating a buffer per blob would trigger full garbage
   * collections.
   */
  readonly bytes: Buffer;
  /** Bytes remaining after this blob, excluding the trailing hash. */
  readonly remainingBytes: number;
}

export class SnapshotStreamer {
  readonly #reader: ViewReader;
  readonly #facts: SnapshotFacts;
  readonly #hash = createHash('sha256');
  /** `#pages[#start..#end]` has been written but not yet split into blobs. */
  #pages = Buffer.alloc(8 * BLOB_BYTES);
  #start = 0;
  #end = 0;
  /** Lays out the state: first to measure it, then to write it. */
  #steps: Generator<void, PageLayout>;
  #remainingBytes = 0;
  #state: 'measuring' | 'cutting' | 'hashed' = 'measuring';

  /** Takes ownership of `reader`. */
  constructor(reader: ViewReader, clusterId: bigint, serverVersion: string) {
    this.#reader = reader;
    const { index, term } = reader.point;
    // Contains nothing specific to this member: members that have applied the same entry send the same file.
    const facts = { cluster_id: clusterId, index, term, server_version: serverVersion };
    this.#facts = { ...createDefaultMessage(SnapshotFacts), ...facts };
    this.#steps = writeState(reader, this.#facts, new BboltWriter());
  }

  /** Measures one slice of the state. Must be called until it returns true. */
  measure(): boolean {
    assert(this.#state === 'measuring', 'the snapshot was measured before');
    const step = this.#steps.next();
    if (step.done !== true) return false;
    const layout = step.value;
    this.#remainingBytes = layout.pages * PAGE_BYTES;
    const push = (part: Buffer) => this.#push(part);
    push(encodeMetaPages(layout));
    this.#steps = writeState(this.#reader, this.#facts, new BboltWriter(push));
    this.#state = 'cutting';
    return true;
  }

  /** Returns the next blob, or undefined when done. The last blob is the hash. */
  next(): Blob | undefined {
    assert(this.#state !== 'measuring', 'the snapshot has not been measured');
    if (this.#state === 'hashed') return undefined;
    if (this.#remainingBytes === 0) {
      this.#state = 'hashed';
      return { bytes: this.#hash.digest(), remainingBytes: 0 };
    }
    const length = Math.min(BLOB_BYTES, this.#remainingBytes);
    while (this.#end - this.#start < length) {
      assert(
        this.#steps.next().done !== true || this.#end - this.#start >= length,
        'the state is shorter than when it was measured',
      );
    }
    const bytes = this.#pages.subarray(this.#start, this.#start + length);
    this.#start += length;
    this.#hash.update(bytes);
    this.#remainingBytes -= length;
    return { bytes, remainingBytes: this.#remainingBytes };
  }

  close(): void {
    this.#reader.close();
  }

  #push(part: Buffer): void {
    if (this.#end + part.length > this.#pages.length) {
      const old = this.#pages;
      const needed = this.#end - this.#start + part.length;
      if (needed > old.length) this.#pages = Buffer.alloc(2 * needed);
      this.#end = old.copy(this.#pages, 0, this.#start, this.#end);
      this.#start = 0;
    }
    this.#pages.set(part, this.#end);
    this.#end += part.length;
  }
}

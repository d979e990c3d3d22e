/**
 * A frame under construction. Collects the entries of all appends that share one durable write. Its buffer is reused.
 */
import { assert } from '../util/assert.ts';
import type { Crc32 } from '../util/crc32.ts';
import type { HardState, LogEntry } from '../wire/stored.ts';
import type { Done } from './disk.ts';
import {
  alignFrame,
  ENTRY_HEADER_BYTES,
  encodeEntry,
  encodeFrameHeader,
  encodeFrameState,
  FRAME_BYTES_MIN,
  FrameKind,
  type FramePosition,
  toDataView,
} from './format.ts';

const INITIAL_BYTES = 64 * 1024;
/** A buffer that grows beyond this size for a large append is released afterward. */
export const FRAME_KEEP_BYTES_MAX = 8 * 1024 * 1024;

/** The size of `entries` in a frame. */
export function measureEntries(entries: readonly LogEntry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += ENTRY_HEADER_BYTES + entry.data.length;
  return bytes;
}

export class Frame {
  kind: FrameKind = FrameKind.APPEND;
  hardState: HardState;
  /** The callbacks of the appends in this frame, in order. */
  waiters: Done[] = [];
  /** The total number of entries; 0 if there are none. */
  entryCount = 0;
  indexMax = 0;
  #bytes: Uint8Array = new Uint8Array(INITIAL_BYTES);
  #view: DataView = toDataView(this.#bytes);
  #length = FRAME_BYTES_MIN;
  #prevIndex = 0;
  #prevTerm = 0;

  constructor(hardState: HardState) {
    this.hardState = hardState;
  }

  /** The current size of the frame, without padding. */
  get length(): number {
    return this.#length;
  }

  /** The size of the frame in a segment. */
  get paddedLength(): number {
    return alignFrame(this.#length);
  }

  /** The total size of the frame's entries. */
  get entriesLength(): number {
    return this.#length - FRAME_BYTES_MIN;
  }

  /** Removes and returns the callbacks. */
  takeWaiters(): Done[] {
    const waiters = this.waiters;
    this.waiters = [];
    return waiters;
  }

  /** Resets the frame for reuse. `prevIndex` and `prevTerm` identify the last entry in the log. */
  begin(hardState: HardState, prevIndex: number, prevTerm: number): void {
    assert(this.waiters.length === 0, 'log: a frame is reused while appends wait for it');
    if (this.#bytes.length > FRAME_KEEP_BYTES_MAX) {
      this.#bytes = new Uint8Array(INITIAL_BYTES);
      this.#view = toDataView(this.#bytes);
    }
    this.kind = FrameKind.APPEND;
    this.hardState = hardState;
    this.rebase(prevIndex, prevTerm);
  }

  /** Drops all entries because they were superseded before being written. The next entry follows `prevIndex`. */
  rebase(prevIndex: number, prevTerm: number): void {
    this.#prevIndex = prevIndex;
    this.#prevTerm = prevTerm;
    this.#length = FRAME_BYTES_MIN;
    this.entryCount = 0;
    this.indexMax = 0;
  }

  /** The index of the entry before the first one in this frame. */
  get prevIndex(): number {
    return this.#prevIndex;
  }

  /** Makes room for `bytes` more. */
  reserve(bytes: number): void {
    const needed = alignFrame(this.#length + bytes);
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, Math.min(this.#bytes.length * 2, FRAME_KEEP_BYTES_MAX)));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
    this.#view = toDataView(grown);
  }

  /** Adds an entry. Call {@link reserve} first. */
  add(entry: LogEntry): void {
    this.#length = encodeEntry(this.#bytes, this.#view, this.#length, entry);
    this.entryCount++;
    if (entry.index > this.indexMax) this.indexMax = entry.index;
  }

  /** Completes the frame and pads it with zeros. Returns the frame's own buffer and its checksum. */
  finish(position: FramePosition, seed: number, crc32: Crc32): { bytes: Uint8Array; crc: number } {
    this.reserve(0);
    const padded = alignFrame(this.#length);
    this.#bytes.fill(0, this.#length, padded);
    encodeFrameState(this.#view, {
      hardState: this.hardState,
      prevIndex: this.#prevIndex,
      prevTerm: this.#prevTerm,
    });
    const bytes = this.#bytes.subarray(0, this.#length);
    const refilling = this.hardState.refilling !== undefined;
    const crc = encodeFrameHeader(bytes, this.#view, this.kind, refilling, position, seed, crc32);
    return { bytes: this.#bytes.subarray(0, padded), crc };
  }
}

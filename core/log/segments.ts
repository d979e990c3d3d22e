/**
 * Manages the log's segment files: the current segment, the next one (preallocated in the background or recycled from a
 * released segment), and older segments until their entries are released.
 */
import { RosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import type { Done, LogDisk } from './disk.ts';
import {
  encodeSegmentHeader,
  FORMAT_VERSION,
  formatSegmentName,
  SEAL_RESERVE_BYTES,
  SEGMENT_HEADER_BYTES,
  type WalIdentity,
} from './format.ts';

/** A frame stores the segment number in 32 bits, which lasts 136 years at one 64 MiB segment per second. */
export const SEGMENT_NUMBER_MAX = 0xffff_ffff;

/** Number of released segments kept for recycling. */
const RECYCLED_SEGMENTS_MAX = 1;

/** A segment with at least one durable frame. */
export interface Segment {
  readonly number: number;
  readonly sizeBytes: number;
  /** The highest index ever written to the segment, including superseded entries; 0 if it has no entries. */
  indexMax: number;
}

interface SpareSegment {
  readonly number: number;
  readonly sizeBytes: number;
}

export interface SegmentsInitialState {
  readonly identity: WalIdentity;
  /** Size of new segments. */
  readonly segmentBytes: number;
  /** Oldest first, at least one. The last one is the current segment, and may have no frames yet. */
  readonly segments: readonly Segment[];
  /** Offset of the next frame in the current segment. */
  readonly offset: number;
  readonly spare: SpareSegment | undefined;
}

export interface SegmentEvents {
  /** Called when there might be room for a frame that did not fit. */
  onCapacityAvailable(): void;
  /**
   * Called with a NoSpace error when the next segment cannot be created, and with undefined once creation succeeds
   * again.
   */
  onDiskSpaceChange(error: RosterError | undefined): void;
  /** Called when the disk fails. The failure is permanent. */
  onFailure(error: Error): void;
}

export class Segments {
  readonly #disk: LogDisk;
  readonly #events: SegmentEvents;
  readonly #identity: WalIdentity;
  readonly #segmentBytes: number;
  readonly #retainedSegments: Segment[];
  /** The current segment. It is added to #retained once its first frame is durable. */
  #activeSegment: Segment;
  #offset: number;
  #spare: SpareSegment | undefined;
  /** Segment size required by a waiting frame that fits in neither the current segment nor the next. */
  #requiredBytes = 0;
  #releasedIndex = 0;
  #spaceError: RosterError | undefined;
  #shouldRetryAllocation = false;
  #busy = false;
  #closeCallback: (() => void) | undefined;
  #stopped = false;

  constructor(disk: LogDisk, start: SegmentsInitialState, events: SegmentEvents) {
    assert(start.segments.length > 0, 'log: there is always a segment');
    this.#disk = disk;
    this.#events = events;
    this.#identity = start.identity;
    this.#segmentBytes = start.segmentBytes;
    this.#retainedSegments = start.segments.map((segment) => ({ ...segment }));
    this.#activeSegment = this.#retainedSegments.at(-1)!;
    this.#offset = start.offset;
    this.#spare = start.spare;
  }

  /** Number of the current segment. */
  get activeNumber(): number {
    return this.#activeSegment.number;
  }

  /** Offset of the next frame in the current segment. */
  get offset(): number {
    return this.#offset;
  }

  /** Size of the current segment. */
  get activeBytes(): number {
    return this.#activeSegment.sizeBytes;
  }

  /** The number of segments with durable frames. */
  get count(): number {
    return this.#retainedSegments.length;
  }

  /** Set if the next segment could not be created because the disk is full. */
  get spaceError(): RosterError | undefined {
    return this.#spaceError;
  }

  /** Bytes available for frames before another file is needed. */
  get roomBytes(): number {
    const spare = this.#spare === undefined ? 0 : this.#spare.sizeBytes - SEGMENT_HEADER_BYTES - SEAL_RESERVE_BYTES;
    return Math.max(0, this.#activeSegment.sizeBytes - this.#offset - SEAL_RESERVE_BYTES) + spare;
  }

  /**
   * Whether a frame of `bytes` (padded) fits in the current segment or in the next one, which then becomes current. If
   * not, `onCapacityAvailable` is called when it might fit. Every segment reserves space for its seals.
   */
  fits(bytes: number): boolean {
    if (this.#offset + bytes + SEAL_RESERVE_BYTES <= this.#activeSegment.sizeBytes) return true;
    const needed = SEGMENT_HEADER_BYTES + bytes + SEAL_RESERVE_BYTES;
    const spare = this.#spare;
    if (spare !== undefined && needed <= spare.sizeBytes) {
      this.#activeSegment = { number: spare.number, sizeBytes: spare.sizeBytes, indexMax: 0 };
      this.#offset = SEGMENT_HEADER_BYTES;
      this.#spare = undefined;
      this.#requiredBytes = 0;
      return true;
    }
    this.#requiredBytes = needed;
    this.maintain();
    return false;
  }

  /** Records that a frame of `bytes` (padded), with entries up to `indexMax`, is durable at `offset`. */
  recordWrite(bytes: number, indexMax: number): void {
    this.#offset += bytes;
    if (this.#retainedSegments.at(-1) !== this.#activeSegment) this.#retainedSegments.push(this.#activeSegment);
    if (indexMax > this.#activeSegment.indexMax) this.#activeSegment.indexMax = indexMax;
    this.maintain();
  }

  /** Called after a log reset, which makes earlier segments unnecessary. */
  forgetEntries(): void {
    for (const segment of this.#retainedSegments) segment.indexMax = 0;
  }

  /** Marks entries up to `index` as no longer needed. */
  release(index: number): void {
    if (index > this.#releasedIndex) this.#releasedIndex = index;
    this.maintain();
  }

  /** Retries creating the next segment after running out of space. */
  retrySpace(): void {
    if (this.#spaceError === undefined) return;
    this.#shouldRetryAllocation = true;
    this.maintain();
  }

  /** Starts the next background task, if there is one and none is running. */
  maintain(): void {
    if (this.#busy || this.#stopped || this.#closeCallback !== undefined) return;
    const released = this.#countReleased();
    const spare = this.#spare;
    const needsSpare = spare === undefined || spare.sizeBytes < this.#requiredBytes;
    const oldest = this.#retainedSegments[0]!;
    const recyclable = oldest.sizeBytes === this.#segmentBytes && this.#requiredBytes <= this.#segmentBytes;
    const full = this.#spaceError !== undefined;
    if (released > RECYCLED_SEGMENTS_MAX) this.#removeOldest();
    else if (needsSpare && released > 0 && spare === undefined && recyclable) this.#recycleOldest();
    else if (needsSpare && released > 0 && full) this.#removeOldest();
    else if (needsSpare && (!full || this.#shouldRetryAllocation)) this.#createSpare();
  }

  /** Waits for the running task and starts no new tasks. */
  close(done: () => void): void {
    this.#closeCallback = done;
    if (!this.#busy) done();
  }

  /** Prevents new tasks from starting. */
  stop(): void {
    this.#stopped = true;
  }

  /** Counts the oldest segments whose entries have all been released. The last segment with frames is always kept. */
  #countReleased(): number {
    let count = 0;
    while (count < this.#retainedSegments.length - 1 && this.#retainedSegments[count]!.indexMax <= this.#releasedIndex)
      count++;
    return count;
  }

  #nextNumber(): number {
    const number = this.#activeSegment.number + 1;
    assert(number <= SEGMENT_NUMBER_MAX, 'log: segment numbers are used up');
    return number;
  }

  #beginTask(): Done {
    this.#busy = true;
    return (error) => {
      this.#busy = false;
      if (error !== undefined && !this.#stopped) this.#handleError(error);
      if (this.#closeCallback !== undefined) this.#closeCallback();
      else this.maintain();
    };
  }

  #handleError(error: Error): void {
    if (error instanceof RosterError && error.code === 'NoSpace') {
      const alreadyReported = this.#spaceError !== undefined;
      this.#spaceError = error;
      if (!alreadyReported) this.#events.onDiskSpaceChange(error);
    } else {
      this.#stopped = true;
      this.#events.onFailure(error);
    }
  }

  #removeOldest(): void {
    const done = this.#beginTask();
    const oldest = this.#retainedSegments.shift()!;
    this.#disk.remove(formatSegmentName(oldest.number), (error) => {
      this.#shouldRetryAllocation = true;
      done(error);
    });
  }

  /**
   * Recycles the oldest file as the next segment. Between the rename and the header write, the header has a different
   * number, and recovery treats such a file as an empty segment.
   */
  #recycleOldest(): void {
    const done = this.#beginTask();
    const oldest = this.#retainedSegments.shift()!;
    const number = this.#nextNumber();
    const name = formatSegmentName(number);
    this.#disk.rename(formatSegmentName(oldest.number), name, (renameError) => {
      if (renameError !== undefined) return done(renameError);
      this.#disk.write(name, 0, this.#encodeHeader(number, oldest.sizeBytes), { isSingleEntry: false }, (error) => {
        if (error === undefined) this.#adopt({ number, sizeBytes: oldest.sizeBytes });
        done(error);
      });
    });
  }

  #createSpare(): void {
    const done = this.#beginTask();
    this.#shouldRetryAllocation = false;
    const number = this.#nextNumber();
    const sizeBytes = Math.max(this.#segmentBytes, this.#requiredBytes);
    this.#spare = undefined;
    const onCreated = (error?: Error) => {
      // While the log is closing, the disk might have skipped creating the file.
      if (error === undefined && this.#closeCallback === undefined) this.#adopt({ number, sizeBytes });
      done(error);
    };
    const room = () => (this.#closeCallback !== undefined ? undefined : this.#requiredBytes > 0 ? 0 : this.roomBytes);
    this.#disk.create(formatSegmentName(number), sizeBytes, [this.#encodeHeader(number, sizeBytes)], onCreated, room);
  }

  #adopt(spare: SpareSegment): void {
    this.#spare = spare;
    if (this.#spaceError !== undefined) {
      this.#spaceError = undefined;
      this.#events.onDiskSpaceChange(undefined);
    }
    if (spare.sizeBytes >= this.#requiredBytes) {
      this.#requiredBytes = 0;
      if (!this.#stopped) this.#events.onCapacityAvailable();
    }
  }

  #encodeHeader(number: number, sizeBytes: number): Uint8Array {
    const header = { version: FORMAT_VERSION, number, sizeBytes, identity: this.#identity };
    return encodeSegmentHeader(header, this.#disk.crc32);
  }
}

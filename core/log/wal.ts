/**
 * The write-ahead log. Appends are batched into frames, and each frame is one durable write. Only one write is in
 * flight at a time, and appends that arrive in the meantime share the next write (group commit). segments.ts manages
 * the files, and recover.ts reads them at startup. Created by openWal or createWal (open.ts).
 */
import type { RosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import type { HardState, LogEntry } from '../wire/stored.ts';
import type { Done, LogDisk } from './disk.ts';
import {
  computeFrameSeed,
  FRAME_BYTES_MIN,
  FrameKind,
  formatSegmentName,
  getSealCopyOffset,
  SEAL_RESERVE_BYTES,
  SEGMENT_HEADER_BYTES,
} from './format.ts';
import { Frame, measureEntries } from './frame.ts';
import { Segments, type SegmentsInitialState } from './segments.ts';
import type { TermRuns } from './term-runs.ts';

/** etcd's segment size (server/storage/wal: SegmentSizeBytes). */
export const SEGMENT_BYTES = 64 * 1024 * 1024;
/** Appends are merged into one write up to this size. A larger write would only delay the acknowledgment. */
export const FRAME_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum total entry size per append. Raft's batches are far smaller. */
export const APPEND_BYTES_MAX = 512 * 1024 * 1024;
/**
 * Maximum number of bytes queued for the disk. Raft's own limit on uncommitted entries is lower, so exceeding this is a
 * bug.
 */
export const QUEUED_BYTES_MAX = 1024 * 1024 * 1024;

export interface WalOptions {
  readonly segmentBytes?: number;
  readonly frameBytesMax?: number;
  readonly appendBytesMax?: number;
  readonly queuedBytesMax?: number;
  /**
   * Called with a NoSpace error when the next segment cannot be created, usually well before the current segment is
   * full, and with undefined once creation succeeds again (see {@link Wal.retrySpace}).
   */
  readonly onDiskSpaceChange?: (error: RosterError | undefined) => void;
}

/** The state from which a log resumes. */
export interface WalInitialState extends SegmentsInitialState {
  /** The next frame's sequence number. */
  readonly sequence: number;
  /** Checksum of the last frame. */
  readonly chain: number;
  readonly hardState: HardState;
  readonly terms: TermRuns;
}

/** Counters since the log was opened, for metrics. */
export interface WalCounters {
  /** Number of durable frame writes. */
  writes: number;
  bytesWritten: number;
  entries: number;
}

export class Wal {
  readonly counters: WalCounters = { writes: 0, bytesWritten: 0, entries: 0 };
  readonly #disk: LogDisk;
  readonly #seed: number;
  readonly #segments: Segments;
  readonly #terms: TermRuns;
  readonly #frameBytesMax: number;
  readonly #appendBytesMax: number;
  readonly #queuedBytesMax: number;
  /** Frames that are not durable yet, in order. The first might be in flight; the last accepts additional appends. */
  readonly #queue: Frame[] = [];
  #idleFrame: Frame | undefined;
  #inFlight = false;
  #queuedBytes = 0;
  #sequence: number;
  #chain: number;
  #hardState: HardState;
  #failure: Error | undefined;
  #closeCallback: Done | undefined;
  #closed = false;

  constructor(disk: LogDisk, start: WalInitialState, options: WalOptions = {}) {
    this.#disk = disk;
    this.#seed = computeFrameSeed(start.identity, disk.crc32);
    this.#sequence = start.sequence;
    this.#chain = start.chain;
    this.#hardState = start.hardState;
    this.#terms = start.terms;
    // A merged frame fits into any segment; only a single large append needs a segment of its own.
    const room = start.segmentBytes - SEGMENT_HEADER_BYTES - SEAL_RESERVE_BYTES;
    this.#frameBytesMax = Math.min(options.frameBytesMax ?? FRAME_BYTES_MAX, room);
    this.#appendBytesMax = options.appendBytesMax ?? APPEND_BYTES_MAX;
    this.#queuedBytesMax = options.queuedBytesMax ?? QUEUED_BYTES_MAX;
    this.#segments = new Segments(disk, start, {
      onCapacityAvailable: () => this.#pump(),
      onDiskSpaceChange: (error) => {
        options.onDiskSpaceChange?.(error);
        this.#failIfOutOfSpace();
      },
      onFailure: (error) => this.#fail(error),
    });
    this.#segments.maintain();
  }

  /** Index of the last appended entry, durable or not. */
  get lastIndex(): number {
    return this.#terms.lastIndex;
  }

  /** Bytes queued for the disk. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** Whether the next segment could not be created for lack of space. */
  get isOutOfSpace(): boolean {
    return this.#segments.spaceError !== undefined;
  }

  /** Bytes that can be appended before another file is needed. */
  get roomBytes(): number {
    return Math.max(0, this.#segments.roomBytes - this.#queuedBytes);
  }

  /** The number of files with entries. */
  get segmentCount(): number {
    return this.#segments.count;
  }

  /**
   * Appends `entries` and, if it has changed, the hard state. The entries must be consecutive; the first either follows
   * the log's last entry or overwrites the log from its index onward. The entries are copied. If `done` receives no
   * error, this append and all earlier appends are durable. An error means that the disk has failed: nothing more will
   * become durable, and the process must stop. `done` is called synchronously only if the disk has already failed.
   */
  append(entries: readonly LogEntry[], hardState: HardState | undefined, done: Done): void {
    assert(this.#closeCallback === undefined && !this.#closed, 'log: append after close');
    if (this.#failure !== undefined) {
      done(this.#failure);
      return;
    }
    const bytes = measureEntries(entries);
    assert(bytes <= this.#appendBytesMax, `log: an append of ${bytes} bytes`);
    assert(this.#queuedBytes + bytes <= this.#queuedBytesMax, `log: ${this.#queuedBytes} bytes wait for the disk`);
    const frame = this.#acquireFrame(bytes);
    this.#addEntries(frame, entries, bytes);
    if (hardState !== undefined) this.#setHardState(frame, hardState);
    frame.waiters.push(done);
    this.#pump();
  }

  /**
   * Discards the whole log and continues after entry `index` of `term`, because a durable snapshot has replaced it
   * (Raft paper, section 7). `done` behaves as in append.
   */
  reset(index: number, term: number, hardState: HardState, done: Done): void {
    assert(this.#closeCallback === undefined && !this.#closed, 'log: reset after close');
    if (this.#failure !== undefined) {
      done(this.#failure);
      return;
    }
    this.#terms.reset(index, term);
    const frame = this.#newFrame();
    frame.kind = FrameKind.RESET;
    this.#setHardState(frame, hardState);
    frame.waiters.push(done);
    this.#pump();
  }

  /**
   * Releases the entries up to `index`, which are durable elsewhere. Segments that contain only released entries are
   * recycled or deleted in the background. The next recovery still returns any released entries in the segments that
   * remain.
   */
  release(index: number): void {
    assert(index <= this.lastIndex, `log: release of ${index} beyond the last entry ${this.lastIndex}`);
    this.#terms.release(index);
    this.#segments.release(index);
  }

  /** Retries creating the next segment after running out of space. `release` does the same when it frees a file. */
  retrySpace(): void {
    this.#segments.retrySpace();
  }

  /**
   * Completes all appends and seals the log, so that the next startup does not have to verify its tail. Does not close
   * the disk. Appends that are waiting for space fail. Call it only once, and do not append afterward.
   */
  close(done: Done): void {
    assert(this.#closeCallback === undefined && !this.#closed, 'log: closed twice');
    this.#closeCallback = done;
    this.#failIfOutOfSpace();
    this.#finishClose();
  }

  /** Returns the frame that accepts additional appends, if there is one. */
  #findOpenFrame(): Frame | undefined {
    const last = this.#queue.at(-1);
    return last === undefined || (this.#inFlight && this.#queue.length === 1) ? undefined : last;
  }

  #acquireFrame(bytes: number): Frame {
    const open = this.#findOpenFrame();
    return open !== undefined && open.length + bytes <= this.#frameBytesMax ? open : this.#newFrame();
  }

  #newFrame(): Frame {
    const frame = this.#idleFrame ?? new Frame(this.#hardState);
    this.#idleFrame = undefined;
    frame.begin(this.#hardState, this.#terms.lastIndex, this.#terms.lastTerm);
    this.#queue.push(frame);
    return frame;
  }

  #addEntries(frame: Frame, entries: readonly LogEntry[], bytes: number): void {
    const first = entries[0];
    if (first === undefined) return;
    const terms = this.#terms;
    assert(first.index > this.#hardState.commit, `log: entry ${first.index} overwrites a committed one`);
    assert(first.index <= terms.lastIndex + 1, `log: entry ${first.index} after ${terms.lastIndex}`);
    // A frame must record the entry that precedes its first entry, so that a log can start at any frame.
    const supersedes = frame.entryCount === 0 || first.index <= frame.prevIndex + 1;
    if (supersedes && frame.kind === FrameKind.APPEND) {
      this.#queuedBytes -= frame.entriesLength;
      frame.rebase(first.index - 1, terms.getTerm(first.index - 1));
    }
    frame.reserve(bytes);
    this.#queuedBytes += bytes;
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i]!;
      assert(entry.index === first.index + i, `log: entry ${entry.index} out of order`);
      terms.append(entry.index, entry.term);
      frame.add(entry);
    }
  }

  #setHardState(frame: Frame, hardState: HardState): void {
    const previous = this.#hardState;
    assert(hardState.term >= previous.term, `log: term ${hardState.term} after ${previous.term}`);
    assert(hardState.commit <= this.lastIndex, `log: commit ${hardState.commit} is beyond ${this.lastIndex}`);
    this.#hardState = this.#mergeHardState(hardState);
    frame.hardState = this.#hardState;
  }

  /** The commit index never decreases, and a refill ends only explicitly (see HardState). */
  #mergeHardState({ term, vote, commit, refilling }: HardState): HardState {
    const previous = this.#hardState;
    const refillNonce = refilling ?? previous.refilling ?? 0n;
    assert(
      refillNonce === 0n || refillNonce === previous.refilling,
      'log: a refill begins with a new log (set-aside.ts)',
    );
    const merged = { term, vote, commit: Math.max(commit, previous.commit) };
    return refillNonce === 0n ? merged : { ...merged, refilling: refillNonce };
  }

  /** Starts the next write if there is one and none is pending. */
  #pump(): void {
    const frame = this.#queue[0];
    if (frame === undefined || this.#inFlight || this.#failure !== undefined) return;
    if (!this.#segments.fits(frame.paddedLength)) {
      this.#failIfOutOfSpace();
      return;
    }
    this.#inFlight = true;
    const alone = this.#queue.length === 1 && frame.entryCount <= 1 && frame.waiters.length === 1;
    this.#write(frame, alone, (error) => {
      this.#inFlight = false;
      if (error !== undefined) this.#fail(error);
      else if (this.#failure === undefined) this.#onWritten(frame);
      if (this.#closeCallback !== undefined) this.#finishClose();
    });
  }

  #write(frame: Frame, alone: boolean, done: Done): void {
    const { activeNumber, offset } = this.#segments;
    const { bytes, crc } = this.#finishFrame(frame);
    if (frame.kind !== FrameKind.SEAL) {
      this.#sequence++;
      this.#chain = crc;
    }
    this.#disk.write(formatSegmentName(activeNumber), offset, bytes, { isSingleEntry: alone }, done);
  }

  #finishFrame(frame: Frame): { bytes: Uint8Array; crc: number } {
    const position = { segment: this.#segments.activeNumber, sequence: this.#sequence, chain: this.#chain };
    return frame.finish(position, this.#seed, this.#disk.crc32);
  }

  #onWritten(frame: Frame): void {
    this.#queue.shift();
    this.#queuedBytes -= frame.entriesLength;
    this.counters.writes++;
    this.counters.bytesWritten += frame.paddedLength;
    this.counters.entries += frame.entryCount;
    if (frame.kind === FrameKind.RESET) this.#segments.forgetEntries();
    this.#segments.recordWrite(frame.paddedLength, frame.indexMax);
    // Start the next write before running the callbacks, so that the two overlap.
    this.#pump();
    const waiters = frame.takeWaiters();
    this.#idleFrame = frame;
    for (const done of waiters) done();
  }

  /** Handles a disk failure: fails all pending appends and stops writing. */
  #fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#segments.stop();
    const waiters = this.#queue.flatMap((frame) => frame.takeWaiters());
    this.#queue.length = 0;
    this.#queuedBytes = 0;
    for (const done of waiters) done(error);
  }

  /** While closing, fails the appends that need a segment that cannot be created. They would otherwise wait forever. */
  #failIfOutOfSpace(): void {
    const error = this.#segments.spaceError;
    if (this.#closeCallback === undefined || this.#inFlight || this.#queue.length === 0 || error === undefined) return;
    this.#fail(error);
    this.#finishClose();
  }

  #finishClose(): void {
    if (this.#inFlight || this.#queue.length > 0 || this.#closed) return;
    this.#closed = true;
    const finish = (error?: Error) => this.#segments.close(() => this.#closeCallback?.(error));
    if (this.#failure !== undefined) {
      finish(this.#failure);
      return;
    }
    const seal = this.#newFrame();
    seal.kind = FrameKind.SEAL;
    this.#queue.length = 0;
    this.#write(seal, false, (error) => (error === undefined ? this.#writeSealCopy(seal, finish) : finish(error)));
  }

  /** Writes the seal's copy if the segment has room for it. */
  #writeSealCopy(seal: Frame, done: Done): void {
    const { activeNumber, activeBytes, offset } = this.#segments;
    const at = getSealCopyOffset(activeBytes);
    if (at < offset + FRAME_BYTES_MIN) done();
    else
      this.#disk.write(
        formatSegmentName(activeNumber),
        at,
        this.#finishFrame(seal).bytes,
        { isSingleEntry: false },
        done,
      );
  }
}

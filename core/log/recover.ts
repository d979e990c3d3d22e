/**
 * Reads the log at startup and returns either its contents or the reason it cannot be trusted. Never modifies the disk.
 * A torn write at the end is normal after a crash, but only if no later write exists anywhere. Otherwise the disk has
 * lost data that it reported as durable, and truncating the log there would silently drop acknowledged entries.
 */
import { AssertionError } from '../util/assert.ts';
import type { HardState, LogEntry } from '../wire/stored.ts';
import { createLogDamage, type LogDamage } from './damage.ts';
import type { LogDisk } from './disk.ts';
import {
  computeFrameSeed,
  decodeFrameHeader,
  FORMAT_VERSION,
  FRAME_BYTES_MIN,
  FrameKind,
  formatSegmentName,
  INITIAL_CHAIN_CRC,
  parseSegmentNumber,
  SEGMENT_HEADER_BYTES,
  type WalIdentity,
} from './format.ts';
import { Replay } from './replay.ts';
import {
  computeNextExpected,
  type ExpectedFrame,
  type LoadedSegment,
  loadSegment,
  type Remainder,
  readFrame,
  SCAN_SLICE_BYTES,
  scanRemainder,
  type VerifiedFrame,
} from './scan.ts';
import type { Segment } from './segments.ts';

export interface RecoverOptions {
  /** The expected cluster ID. */
  readonly clusterId?: bigint;
  readonly memberId?: bigint;
  /** The last entry applied to the database. The log must reach this entry and have no gap after it. */
  readonly appliedIndex?: number;
}

export interface RecoverProgress {
  readonly bytesRead: number;
  readonly bytesTotal: number;
}

/** No log exists yet; {@link createWal} creates one. */
export interface EmptyLog {
  readonly kind: 'empty';
  readonly leftovers: readonly string[];
}

/** Where and how the log ends, for {@link openWal}. */
interface LogTail {
  /** Offset of the next frame in the last segment: right after the last frame, overwriting the seal if there is one. */
  readonly offset: number;
  readonly sequence: number;
  readonly chain: number;
  /** Whether the last frame is known to be durable with nothing after it, so that the file can be appended to as is. */
  readonly trusted: boolean;
  /** CRC of the verified bytes between the segment's header and `offset`. */
  readonly crc: number;
}

/** The restored state for Raft. */
export interface RecoveryResult {
  readonly kind: 'recovered';
  readonly identity: WalIdentity;
  /** From firstIndex to lastIndex; empty when lastIndex is firstIndex - 1. */
  readonly entries: readonly LogEntry[];
  readonly firstIndex: number;
  /** Index and term of the entry before firstIndex; 0 and 0 at the start of the log. */
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly lastIndex: number;
  /** `commit` can lag behind the database's applied index. For `refilling`, see set-aside.ts. */
  readonly hardState: HardState;
  /**
   * Whether the log ended with a torn write, as it can after a crash. That write was never acknowledged and is ignored.
   */
  readonly torn: boolean;
  readonly tail: LogTail;
  readonly segments: readonly Segment[];
  readonly spare: { readonly number: number; readonly sizeBytes: number } | undefined;
  /** Files to remove, in this order. */
  readonly leftovers: readonly string[];
}

/** Recovers the log. Yields progress regularly so that startup does not block the event loop. */
export function* recover(
  disk: LogDisk,
  options: RecoverOptions = {},
): Generator<RecoverProgress, EmptyLog | RecoveryResult | LogDamage> {
  const names = disk.list();
  const temporary = names.filter((name) => name.endsWith('.wal.tmp'));
  const numbers = names
    .map(parseSegmentNumber)
    .filter((number) => number !== undefined)
    .sort((a, b) => a - b);
  if (numbers.length === 0) {
    if ((options.appliedIndex ?? 0) === 0) return { kind: 'empty', leftovers: temporary };
    return createLogDamage('missing-segment', '', 0, 'there are no log files, but the database is not empty');
  }
  for (let i = 1; i < numbers.length; i++) {
    const name = formatSegmentName(numbers[i - 1]! + 1);
    if (numbers[i] !== numbers[i - 1]! + 1)
      return createLogDamage('missing-segment', name, 0, `the file ${name} is missing`);
  }
  return yield* new Recovery(disk, options, numbers, temporary).run();
}

/** The valid frames at the start of a segment. */
interface FrameRun {
  /** Position after the last frame, not counting a seal. */
  end: number;
  frames: number;
  sealed: boolean;
  /** The highest index in these frames. */
  indexMax: number;
}

/**
 * Whether the file contains nothing but a corrupt header: the header has nonzero bytes, and the rest of the file is all
 * zeros.
 */
function hasOnlyCorruptHeader({ bytes }: LoadedSegment): boolean {
  const isZero = (byte: number) => byte === 0;
  return bytes.subarray(SEGMENT_HEADER_BYTES).every(isZero) && !bytes.subarray(0, SEGMENT_HEADER_BYTES).every(isZero);
}

/** Torn-frame offset that matches nothing. A segment with a foreign header cannot contain a torn frame. */
const NO_TORN_OFFSET = -1;

class Recovery {
  readonly #disk: LogDisk;
  readonly #options: RecoverOptions;
  readonly #segmentNumbers: readonly number[];
  readonly #replay = new Replay();
  readonly #segments: Segment[] = [];
  readonly #leftoverFiles: string[];
  #spare: { number: number; sizeBytes: number } | undefined;
  #identity: WalIdentity | undefined;
  #seed = 0;
  #expectedFrame: ExpectedFrame | undefined;
  /** The last segment that has frames (or the first segment if none does), and its valid frames. */
  #lastSegment: LoadedSegment | undefined;
  /** A segment that is no longer needed and whose buffer can be reused. */
  #reusableSegment: LoadedSegment | undefined;
  #lastRun: FrameRun = { end: 0, frames: 0, sealed: false, indexMax: 0 };
  /** Whether only zeros follow those frames. */
  #isTailBlank = true;
  #isTailTorn = false;
  #bytesRead = 0;
  #bytesTotal = 0;

  constructor(disk: LogDisk, options: RecoverOptions, numbers: readonly number[], temporary: readonly string[]) {
    this.#disk = disk;
    this.#options = options;
    this.#segmentNumbers = numbers;
    this.#leftoverFiles = [...temporary];
    this.#expectedFrame = numbers[0] === 1 ? { sequence: 1, chain: INITIAL_CHAIN_CRC } : undefined;
  }

  *run(): Generator<RecoverProgress, RecoveryResult | LogDamage> {
    for (const number of this.#segmentNumbers) this.#bytesTotal += this.#disk.size(formatSegmentName(number));
    for (const number of this.#segmentNumbers) {
      const segment = yield* this.#load(number);
      const damage = 'kind' in segment ? segment : (this.#checkHeader(segment) ?? (yield* this.#readSegment(segment)));
      if (damage !== undefined) return damage;
    }
    return this.#checkLogBounds() ?? (yield* this.#buildResult());
  }

  /** Forwards the yields of `steps` as progress. */
  *#withProgress<T>(steps: Generator<number, T>): Generator<RecoverProgress, T> {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      this.#bytesRead += step.value;
      yield { bytesRead: this.#bytesRead, bytesTotal: this.#bytesTotal };
    }
  }

  *#load(number: number): Generator<RecoverProgress, LoadedSegment | LogDamage> {
    const reusable = this.#reusableSegment;
    this.#reusableSegment = undefined;
    try {
      return yield* this.#withProgress(loadSegment(this.#disk, number, reusable));
    } catch (error) {
      if (!(error instanceof Error) || error instanceof AssertionError) throw error;
      const name = formatSegmentName(number);
      return createLogDamage('unreadable', name, 0, `cannot read ${name}: ${error.message}`);
    }
  }

  #checkHeader(segment: LoadedSegment): LogDamage | undefined {
    const { header, name, bytes } = segment;
    const isOldest = this.#identity === undefined;
    if (header === undefined || header.number !== segment.number) {
      if (isOldest) return createLogDamage('damaged-header', name, 0, `the header of ${name} is damaged`);
      if (bytes.length >= SEGMENT_HEADER_BYTES) return undefined;
      return createLogDamage('wrong-size', name, bytes.length, `${name} is only ${bytes.length} bytes long`);
    }
    if (header.version > FORMAT_VERSION) {
      const text = `${name} has format version ${header.version}, but this build supports up to ${FORMAT_VERSION}`;
      return createLogDamage('newer-version', name, 0, text);
    }
    if (header.sizeBytes !== bytes.length) {
      const text = `${name} is ${bytes.length} bytes long, but its header specifies ${header.sizeBytes}`;
      return createLogDamage('wrong-size', name, Math.min(header.sizeBytes, bytes.length), text);
    }
    const { clusterId, memberId } = header.identity;
    const expected = this.#identity ?? { clusterId, memberId, ...this.#options, nonce: header.identity.nonce };
    if (
      clusterId !== expected.clusterId ||
      memberId !== expected.memberId ||
      header.identity.nonce !== expected.nonce
    ) {
      const hex = (id: bigint) => id.toString(16);
      const text = `${name} belongs to member ${hex(memberId)} of cluster ${hex(clusterId)}, not to member ${hex(
        expected.memberId,
      )} of cluster ${hex(expected.clusterId)}`;
      return createLogDamage('foreign', name, 0, text);
    }
    if (isOldest) {
      this.#identity = header.identity;
      this.#seed = computeFrameSeed(header.identity, this.#disk.crc32);
    }
    return undefined;
  }

  /** Replays the valid frames at the start of `segment`, and checks what follows them. */
  *#readSegment(segment: LoadedSegment): Generator<RecoverProgress, LogDamage | undefined> {
    const headerMatches = segment.header?.number === segment.number;
    const isOldest = segment.number === this.#segmentNumbers[0];
    const run: FrameRun = { end: SEGMENT_HEADER_BYTES, frames: 0, sealed: false, indexMax: 0 };
    const inconsistent = headerMatches ? yield* this.#replayRun(segment, run) : undefined;
    if (inconsistent !== undefined) return inconsistent;
    const expected = this.#expectedFrame;
    if (expected === undefined) {
      const why = 'although it was synced to disk before older log files were removed';
      const text = `the record at byte ${run.end} of ${segment.name} is damaged, ${why}`;
      return createLogDamage('damaged-record', segment.name, run.end, text);
    }
    const after = run.sealed ? run.end + FRAME_BYTES_MIN : run.end;
    const torn = headerMatches ? run.end : NO_TORN_OFFSET;
    const rest = yield* this.#withProgress(
      scanRemainder(this.#disk, segment, after, this.#seed, expected.sequence, torn),
    );
    const inUse = isOldest || run.frames > 0;
    if (inUse) this.#addSegment(segment, run, rest);
    if (rest.unexpectedFrame !== undefined)
      return this.#describeContradiction(segment, headerMatches, rest.unexpectedFrame);
    if (inUse) return undefined;
    if (!headerMatches && !this.#isRecycled(segment) && !hasOnlyCorruptHeader(segment)) {
      const text = `the header of ${segment.name} is damaged, and the file's records are lost`;
      return createLogDamage('damaged-header', segment.name, 0, text);
    }
    this.#dropUnused(segment, headerMatches, rest);
    return undefined;
  }

  /**
   * Detects a released segment that was renamed for reuse but whose new header was not fully written, so it still has
   * the old header or the old first record. The older file must no longer exist; otherwise this segment is corrupt.
   */
  #isRecycled({ header, bytes, view }: LoadedSegment): boolean {
    const first = decodeFrameHeader(bytes, view, SEGMENT_HEADER_BYTES, this.#seed, this.#disk.crc32);
    const previousNumber = header?.number ?? first?.segment;
    return previousNumber !== undefined && previousNumber < this.#segmentNumbers[0]!;
  }

  *#replayRun(segment: LoadedSegment, run: FrameRun): Generator<RecoverProgress, LogDamage | undefined> {
    let yieldAt = run.end + SCAN_SLICE_BYTES;
    while (!run.sealed) {
      const frame = readFrame(this.#disk, segment, run.end, this.#seed, this.#expectedFrame?.sequence);
      if (frame === undefined) return undefined;
      const problem = this.#replayFrame(frame);
      if (problem !== undefined) {
        const text = `the record at byte ${run.end} of ${segment.name} ${problem}`;
        return createLogDamage('inconsistent', segment.name, run.end, text);
      }
      if (frame.header.kind === FrameKind.RESET) {
        for (const older of this.#segments) older.indexMax = 0;
        run.indexMax = 0;
      }
      run.frames++;
      run.indexMax = Math.max(run.indexMax, this.#replay.frameIndexMax);
      run.sealed = frame.header.kind === FrameKind.SEAL;
      if (!run.sealed) run.end = frame.end;
      if (run.end >= yieldAt) {
        yieldAt = run.end + SCAN_SLICE_BYTES;
        yield { bytesRead: this.#bytesRead, bytesTotal: this.#bytesTotal };
      }
    }
    return undefined;
  }

  /**
   * Replays a frame that has the expected sequence number. If the frame is invalid, returns a description that
   * completes an error message.
   */
  #replayFrame({ header, payload }: VerifiedFrame): string | undefined {
    if (this.#expectedFrame !== undefined && header.chain !== this.#expectedFrame.chain)
      return 'does not follow the previous record';
    this.#expectedFrame = computeNextExpected(header);
    return this.#replay.apply(header, payload);
  }

  #addSegment(segment: LoadedSegment, run: FrameRun, rest: Remainder): void {
    this.#segments.push({ number: segment.number, sizeBytes: segment.bytes.length, indexMax: run.indexMax });
    this.#reusableSegment = this.#lastSegment;
    this.#lastSegment = segment;
    this.#lastRun = run;
    this.#isTailBlank = rest.isAllZeros;
    this.#isTailTorn = rest.hasLaterFrames;
  }

  /** Handles a segment without frames, which is either the preallocated next segment or a leftover. */
  #dropUnused(segment: LoadedSegment, headerMatches: boolean, rest: Remainder): void {
    this.#isTailTorn ||= rest.hasLaterFrames;
    if (headerMatches && !rest.hasLaterFrames && this.#lastSegment!.number + 1 === segment.number) {
      this.#spare = { number: segment.number, sizeBytes: segment.bytes.length };
    } else {
      // Remove the highest number first, so that a crash partway through leaves no gap.
      this.#leftoverFiles.unshift(segment.name);
    }
    this.#reusableSegment = segment;
  }

  #describeContradiction(
    segment: LoadedSegment,
    headerMatches: boolean,
    found: { offset: number; sequence: number },
  ): LogDamage {
    const later = `record ${found.sequence} at byte ${found.offset} of ${segment.name}`;
    if (!headerMatches) {
      const text = `the header of ${segment.name} is damaged, but ${later} is readable`;
      return createLogDamage('damaged-header', segment.name, 0, text);
    }
    const { name } = this.#lastSegment!;
    const { end } = this.#lastRun;
    const text =
      `record ${this.#expectedFrame!.sequence} at byte ${end} of ${name} is damaged, ` +
      `but ${later}, written later, is readable`;
    return createLogDamage('damaged-record', name, end, text);
  }

  #checkLogBounds(): LogDamage | undefined {
    const { hardState, prevIndex, lastIndex } = this.#replay;
    const { appliedIndex } = this.#options;
    const { name } = this.#lastSegment!;
    const { end } = this.#lastRun;
    if (hardState.commit > lastIndex) {
      const text = `entries up to ${hardState.commit} were committed, but the log ends with entry ${lastIndex}`;
      return createLogDamage('commit-beyond-log', name, end, text);
    }
    if (appliedIndex === undefined) return undefined;
    if (appliedIndex > lastIndex) {
      const text = `the database has applied entry ${appliedIndex}, but the log ends with entry ${lastIndex}`;
      return createLogDamage('behind-database', name, end, text);
    }
    if (appliedIndex < prevIndex) {
      const text = `the log begins after entry ${prevIndex}, but the database ends with entry ${appliedIndex}`;
      return createLogDamage(
        'gap-after-database',
        formatSegmentName(this.#segmentNumbers[0]!),
        SEGMENT_HEADER_BYTES,
        text,
      );
    }
    return undefined;
  }

  *#buildResult(): Generator<RecoverProgress, RecoveryResult> {
    const replay = this.#replay;
    const { end, frames, sealed } = this.#lastRun;
    const trusted = sealed || (frames === 0 && this.#isTailBlank);
    let crc = 0;
    for (let at = SEGMENT_HEADER_BYTES; at < end && !trusted; at += SCAN_SLICE_BYTES) {
      crc = this.#disk.crc32(this.#lastSegment!.bytes.subarray(at, Math.min(end, at + SCAN_SLICE_BYTES)), crc);
      yield { bytesRead: this.#bytesRead, bytesTotal: this.#bytesTotal };
    }
    const identity = this.#identity!;
    return {
      kind: 'recovered',
      identity,
      entries: replay.entries,
      firstIndex: replay.prevIndex + 1,
      prevIndex: replay.prevIndex,
      prevTerm: replay.prevTerm,
      lastIndex: replay.lastIndex,
      hardState: replay.refilling ? { ...replay.hardState, refilling: identity.nonce } : replay.hardState,
      torn: this.#isTailTorn,
      tail: { offset: end, ...this.#expectedFrame!, trusted, crc },
      segments: this.#segments,
      spare: this.#spare,
      leftovers: this.#leftoverFiles,
    };
  }
}

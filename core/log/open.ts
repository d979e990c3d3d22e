/**
 * Opens a recovered log for writing: removes leftover files and makes the log's tail durable. Corrupt logs are rejected
 * earlier, in recover.ts.
 */
import { GrpcStatus, RosterError } from '../errors.ts';
import { AssertionError, assert } from '../util/assert.ts';
import type { Done, LogDisk } from './disk.ts';
import {
  computeFrameSeed,
  encodeSegmentHeader,
  FORMAT_VERSION,
  FRAME_BYTES_MIN,
  FrameKind,
  formatSegmentName,
  getSealCopyOffset,
  INITIAL_CHAIN_CRC,
  SEGMENT_HEADER_BYTES,
  type WalIdentity,
} from './format.ts';
import { Frame } from './frame.ts';
import type { EmptyLog, RecoveryResult } from './recover.ts';
import { SCAN_SLICE_BYTES } from './scan.ts';
import type { Segment } from './segments.ts';
import { TermRuns } from './term-runs.ts';
import { SEGMENT_BYTES, Wal, type WalInitialState, type WalOptions } from './wal.ts';

/** Minimum segment size: enough for a header, a little data, and a seal. */
export const SEGMENT_BYTES_MIN = 1024;

/** The largest unit of storage that fails as a whole. */
const PAGE_BYTES = 4096;

export type OpenCallback = (error: Error | undefined, wal: Wal | undefined) => void;

/** Creates an empty log when recovery found none. */
export function createWal(
  disk: LogDisk,
  empty: EmptyLog,
  identity: WalIdentity,
  options: WalOptions,
  done: OpenCallback,
): void {
  const segmentBytes = resolveSegmentBytes(options);
  const header = { version: FORMAT_VERSION, number: 1, sizeBytes: segmentBytes, identity };
  const start: WalInitialState = {
    identity,
    segmentBytes,
    segments: [{ number: 1, sizeBytes: segmentBytes, indexMax: 0 }],
    offset: SEGMENT_HEADER_BYTES,
    spare: undefined,
    sequence: 1,
    chain: INITIAL_CHAIN_CRC,
    hardState: { term: 0, vote: 0n, commit: 0 },
    terms: new TermRuns(0, 0),
  };
  const steps = [
    ...empty.leftovers.map((name) => (next: Done) => disk.remove(name, next)),
    (next: Done) => disk.create(formatSegmentName(1), segmentBytes, [encodeSegmentHeader(header, disk.crc32)], next),
  ];
  runInOrder(steps, (error) => {
    if (error !== undefined) done(error, undefined);
    else done(undefined, new Wal(disk, start, options));
  });
}

/**
 * Reopens a recovered log. The data that recovery read might exist only in the page cache: the previous process may
 * have been killed mid-change, or may have stopped after a failed sync, which leaves cached bytes that are not on disk
 * and that no later sync writes. The directory entries, the spare segment's header, and (unless the log was closed
 * cleanly) the verified part of the last segment are therefore rewritten before anything relies on them.
 */
export function openWal(disk: LogDisk, recovered: RecoveryResult, options: WalOptions, done: OpenCallback): void {
  const segmentBytes = resolveSegmentBytes(options);
  const steps = [
    (next: Done) => disk.syncNames(next),
    ...recovered.leftovers.map((name) => (next: Done) => disk.remove(name, next)),
    (next: Done) => rewriteSpareHeader(disk, recovered, next),
  ];
  let start = buildWalInitialState(recovered, segmentBytes);
  if (!recovered.tail.trusted) {
    steps.push((next) =>
      copyTail(disk, recovered, (error, segments) => {
        if (segments !== undefined) start = { ...start, segments };
        next(error);
      }),
    );
  }
  runInOrder(steps, (error) => {
    if (error !== undefined) done(error, undefined);
    else done(undefined, new Wal(disk, start, options));
  });
}

/** The size of new segments. */
export function resolveSegmentBytes(options: WalOptions): number {
  const segmentBytes = options.segmentBytes ?? SEGMENT_BYTES;
  assert(segmentBytes >= SEGMENT_BYTES_MIN && segmentBytes % 8 === 0, `log: segments of ${segmentBytes} bytes`);
  return segmentBytes;
}

function buildWalInitialState(recovered: RecoveryResult, segmentBytes: number): WalInitialState {
  const terms = new TermRuns(recovered.prevIndex, recovered.prevTerm);
  for (const entry of recovered.entries) terms.append(entry.index, entry.term);
  const { identity, segments, spare, hardState, tail } = recovered;
  const { offset, sequence, chain } = tail;
  return { identity, segmentBytes, segments, offset, spare, sequence, chain, hardState, terms };
}

/** Runs the steps sequentially and stops at the first error. */
export function runInOrder(steps: readonly ((next: Done) => void)[], done: Done): void {
  const [step, ...rest] = steps;
  if (step === undefined) done();
  else step((error) => (error === undefined ? runInOrder(rest, done) : done(error)));
}

function rewriteSpareHeader(disk: LogDisk, { spare, identity }: RecoveryResult, next: Done): void {
  if (spare === undefined) {
    next();
    return;
  }
  const header = encodeSegmentHeader({ version: FORMAT_VERSION, ...spare, identity }, disk.crc32);
  disk.write(formatSegmentName(spare.number), 0, header, { isSingleEntry: false }, next);
}

function alignToPage(offset: number): number {
  return Math.ceil(offset / PAGE_BYTES) * PAGE_BYTES;
}

/**
 * Rewrites the last segment, truncated to its verified length and with its seals. Only existing data is copied, without
 * zero-filling the rest of the file; the next large append goes to a new file, which is usually preallocated. `done`
 * receives the updated segments. A full disk must not prevent startup, so in that case the verified bytes are
 * overwritten in place instead.
 */
function copyTail(
  disk: LogDisk,
  recovered: RecoveryResult,
  done: (error: Error | undefined, segments: readonly Segment[] | undefined) => void,
): void {
  const { segments, tail } = recovered;
  const last = segments.at(-1)!;
  const sizeBytes = alignToPage(tail.offset + FRAME_BYTES_MIN) + FRAME_BYTES_MIN;
  disk.create(formatSegmentName(last.number), sizeBytes, generateSealedTail(disk, recovered, sizeBytes), (error) => {
    if (error === undefined) done(undefined, [...segments.slice(0, -1), { ...last, sizeBytes }]);
    else if (error instanceof RosterError && error.code === 'NoSpace') {
      rewriteTail(disk, recovered, (rewriteError) => done(rewriteError, undefined));
    } else done(error, undefined);
  });
}

function* generateSealedTail(disk: LogDisk, recovered: RecoveryResult, sizeBytes: number): Generator<Uint8Array> {
  const { identity, tail, hardState, lastIndex } = recovered;
  const { number } = recovered.segments.at(-1)!;
  yield encodeSegmentHeader({ version: FORMAT_VERSION, number, sizeBytes, identity }, disk.crc32);
  yield* readVerifiedTail(disk, recovered);
  const seal = new Frame(hardState);
  seal.begin(hardState, lastIndex, recovered.entries.at(-1)?.term ?? recovered.prevTerm);
  seal.kind = FrameKind.SEAL;
  const position = { segment: number, sequence: tail.sequence, chain: tail.chain };
  const { bytes } = seal.finish(position, computeFrameSeed(identity, disk.crc32), disk.crc32);
  yield bytes;
  yield new Uint8Array(getSealCopyOffset(sizeBytes) - tail.offset - bytes.length);
  yield bytes;
}

/**
 * Yields the last segment's frames in slices and verifies them again, because they might have been evicted from the
 * cache since recovery read them.
 */
function* readVerifiedTail(disk: LogDisk, { segments, tail }: RecoveryResult): Generator<Uint8Array> {
  const name = formatSegmentName(segments.at(-1)!.number);
  let crc = 0;
  for (let at = SEGMENT_HEADER_BYTES; at < tail.offset; at += SCAN_SLICE_BYTES) {
    const slice = new Uint8Array(Math.min(SCAN_SLICE_BYTES, tail.offset - at));
    disk.read(name, at, slice);
    crc = disk.crc32(slice, crc);
    yield slice;
  }
  if (crc !== tail.crc) {
    const text = `write-ahead log: ${name} changed after it was read: the disk may be faulty`;
    throw new RosterError('Corrupt', GrpcStatus.DATA_LOSS, text);
  }
}

function rewriteTail(disk: LogDisk, recovered: RecoveryResult, done: Done): void {
  const name = formatSegmentName(recovered.segments.at(-1)!.number);
  let slices: Uint8Array[];
  try {
    slices = [...readVerifiedTail(disk, recovered)];
  } catch (error) {
    if (!(error instanceof Error) || error instanceof AssertionError) throw error;
    done(error);
    return;
  }
  let at = SEGMENT_HEADER_BYTES;
  const writes = slices.map((slice) => (next: Done) => {
    disk.write(name, at, slice, { isSingleEntry: false }, next);
    at += slice.length;
  });
  runInOrder(writes, done);
}

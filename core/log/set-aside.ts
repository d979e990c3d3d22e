/**
 * Replaces a corrupt log on a cluster member. Renames the old files so that they can be inspected, and creates a new
 * log that starts after the applied state and must be refilled from the other members. Callers must check that the type
 * of corruption allows this (damage.ts) and that the other members form a quorum (Raft's canRefill). In a single-member
 * cluster the log is lost, which only the operator can approve.
 */
import { assert } from '../util/assert.ts';
import type { HardState } from '../wire/stored.ts';
import type { Done, LogDisk } from './disk.ts';
import {
  computeFrameSeed,
  decodeSegmentHeader,
  encodeSegmentHeader,
  FORMAT_VERSION,
  FrameKind,
  formatSegmentName,
  INITIAL_CHAIN_CRC,
  parseSegmentNumber,
  SEGMENT_HEADER_BYTES,
  type WalIdentity,
} from './format.ts';
import { Frame } from './frame.ts';
import { resolveSegmentBytes, runInOrder } from './open.ts';
import type { WalOptions } from './wal.ts';

/** Maximum number of corrupt logs to keep. Older ones are removed. */
export const DAMAGED_LOGS_MAX = 2;

const DAMAGED_NAME_PATTERN = /^[0-9a-f]{13}\.wal\.damaged-([0-9]+)$/;

export interface NewLog {
  /** The new log's identity: the same cluster and member, with a new random, nonzero `nonce`. */
  readonly identity: WalIdentity;
  /** Index and term of the last entry applied to the database; 0 and 0 if there is none. */
  readonly index: number;
  readonly term: number;
  /** Set for a sole voter, whose log starts empty because no other member can refill it. */
  readonly isSoleVoter?: boolean;
}

/** The identity in the first readable header; `undefined` if there is none. */
export function readIdentity(disk: LogDisk): WalIdentity | undefined {
  for (const name of disk.list()) {
    if (parseSegmentNumber(name) === undefined) continue;
    const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
    const header = disk.read(name, 0, bytes) === bytes.length ? decodeSegmentHeader(bytes, disk.crc32) : undefined;
    if (header !== undefined) return header.identity;
  }
  return undefined;
}

/**
 * Replaces the corrupt log. Once `done` is called without an error, `recover` finds an empty log after entry `index` of
 * `term`, with `refilling` set in its hard state. A crash partway through leaves the corrupt log, possibly with a gap,
 * so this runs again. `suffix` is appended to the old file names. Fails with NoSpace, without changing anything, if
 * there is no room for a segment.
 */
export function quarantineLog(
  disk: LogDisk,
  log: NewLog,
  options: Pick<WalOptions, 'segmentBytes'>,
  done: (error: Error | undefined, suffix: string) => void,
): void {
  assert(log.identity.nonce !== 0n, 'log: a log to be refilled needs a number');
  const names = disk.list();
  const numbers = names.map(parseSegmentNumber).filter((number) => number !== undefined);
  const generation = 1 + Math.max(0, ...names.map(parseGeneration));
  const suffix = `.damaged-${generation}`;
  // The gap before the new segment prevents any remaining old segments from being mistaken for a valid log.
  const number = numbers.length === 0 ? 1 : Math.max(...numbers) + 2;
  const sizeBytes = resolveSegmentBytes(options);
  const outdated = names.filter(
    (name) => parseGeneration(name) > 0 && parseGeneration(name) <= generation - DAMAGED_LOGS_MAX,
  );
  const steps = [
    (next: Done) =>
      disk.create(formatSegmentName(number), sizeBytes, generateFirstSegment(disk, log, number, sizeBytes), next),
    ...numbers.map(formatSegmentName).map((name) => (next: Done) => disk.rename(name, name + suffix, next)),
    ...outdated.map((name) => (next: Done) => disk.remove(name, next)),
  ];
  runInOrder(steps, (error) => done(error, suffix));
}

/** Returns the number of the set-aside log that the file belongs to, or 0 for other files. */
function parseGeneration(name: string): number {
  return Number(DAMAGED_NAME_PATTERN.exec(name)?.[1] ?? 0);
}

function* generateFirstSegment(disk: LogDisk, log: NewLog, number: number, sizeBytes: number): Generator<Uint8Array> {
  const { identity, index, term, isSoleVoter = false } = log;
  yield encodeSegmentHeader({ version: FORMAT_VERSION, number, sizeBytes, identity }, disk.crc32);
  const hardState: HardState = { term, vote: 0n, commit: index };
  if (!isSoleVoter) hardState.refilling = identity.nonce;
  const seed = computeFrameSeed(identity, disk.crc32);
  const reset = new Frame(hardState);
  reset.begin(hardState, index, term);
  reset.kind = FrameKind.RESET;
  const { bytes, crc } = reset.finish({ segment: number, sequence: 1, chain: INITIAL_CHAIN_CRC }, seed, disk.crc32);
  yield bytes;
  // Seal the new log so that the next startup does not have to rewrite it.
  const seal = new Frame(hardState);
  seal.begin(hardState, index, term);
  seal.kind = FrameKind.SEAL;
  yield seal.finish({ segment: number, sequence: 2, chain: crc }, seed, disk.crc32).bytes;
}

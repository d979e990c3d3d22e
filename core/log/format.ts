/**
 * The binary log format: segment header, frame header, frame state, and entries. All integers are little-endian.
 *
 * A segment is a 64-byte header followed by 8-byte-aligned frames. Each frame is one durable write: a 32-byte header,
 * 40 bytes of state, and then the entries, each a 24-byte header plus data. A single checksum covers the frame, so a
 * write torn by a crash is detected as a whole.
 */
import type { Crc32 } from '../util/crc32.ts';
import type { HardState, LogEntry } from '../wire/stored.ts';

/** Stored in every segment. A log with a higher version was written by a newer Roster and is left untouched. */
export const FORMAT_VERSION = 1;
export const SEGMENT_HEADER_BYTES = 64;
export const FRAME_HEADER_BYTES = 32;
/** Size of a frame without entries: header and state. */
export const FRAME_BYTES_MIN = 72;
export const ENTRY_HEADER_BYTES = 24;
/**
 * Space reserved after the frames in every segment, for a seal and its copy at the end of the file. See
 * getSealCopyOffset.
 */
export const SEAL_RESERVE_BYTES = 2 * FRAME_BYTES_MIN;
export const FRAME_ALIGNMENT_BYTES = 8;
/** The previous-frame checksum stored in a log's first frame. */
export const INITIAL_CHAIN_CRC = 0x726f7374;

const SEGMENT_MAGIC_LOW = 0x74736f52; // 'Rost'
const SEGMENT_MAGIC_HIGH = 0x4c577265; // 'erWL'
export const FRAME_MAGIC = 0x4d465752; // 'RWFM'
const TWO_32 = 0x1_0000_0000;

/** Frame kinds. A seal changes no state; it records that everything before it is durable. */
export const FrameKind = { APPEND: 1, RESET: 2, SEAL: 3 } as const;
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind];

/**
 * Set in the kind of a frame whose hard state has `refilling` set. That value is always the log's nonce, so one bit is
 * enough. A Roster version that does not know this bit treats the log as corrupt, and therefore does not vote based on
 * it.
 */
const REFILLING_BIT = 0x80;

/** The identity of a log. `nonce` is random, so that no other data can be mistaken for a frame of this log. */
export interface WalIdentity {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly nonce: bigint;
}

export interface SegmentHeader {
  readonly version: number;
  /**
   * Sequential, starting at 1 for a log's first segment. Every frame also stores it, so that stale content in a reused
   * file can be detected.
   */
  readonly number: number;
  readonly sizeBytes: number;
  readonly identity: WalIdentity;
}

export interface FrameHeader {
  readonly kind: FrameKind;
  /** Whether the hard state of this frame belongs to a log that is being refilled. */
  readonly refilling: boolean;
  readonly segment: number;
  readonly payloadBytes: number;
  /** The frame's position in the log, starting at 1. A seal does not consume a number, so the next frame reuses it. */
  readonly sequence: number;
  readonly payloadCrc: number;
  /** The previous frame's `crc`. It is covered by this frame's `crc`, so each frame verifies all earlier frames. */
  readonly chain: number;
  readonly crc: number;
}

/** The first 40 bytes of a frame's payload. This state allows a log to start at any frame. */
export interface FrameState {
  readonly hardState: HardState;
  /**
   * Index and term of the entry that precedes the frame's first entry, or of the log's last entry if the frame has no
   * entries.
   */
  readonly prevIndex: number;
  readonly prevTerm: number;
}

const SEGMENT_NAME_PATTERN = /^([0-9a-f]{13})\.wal$/;

/** Returns the file name of segment `number`. Names sort in numeric order. */
export function formatSegmentName(number: number): string {
  return `${number.toString(16).padStart(13, '0')}.wal`;
}

/** The number in a segment's file name; undefined for other files. */
export function parseSegmentNumber(name: string): number | undefined {
  const digits = SEGMENT_NAME_PATTERN.exec(name)?.[1];
  return digits === undefined ? undefined : Number.parseInt(digits, 16);
}

/**
 * Returns the offset of the seal's copy (the witness) in a segment of `sizeBytes`, as far from the seal as possible. If
 * the disk loses the page with the last record and the seal, the copy is the only evidence that they existed.
 */
export function getSealCopyOffset(sizeBytes: number): number {
  const last = sizeBytes - FRAME_BYTES_MIN;
  return last - (last % FRAME_ALIGNMENT_BYTES);
}

export function alignFrame(bytes: number): number {
  return Math.ceil(bytes / FRAME_ALIGNMENT_BYTES) * FRAME_ALIGNMENT_BYTES;
}

export function toDataView(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function writeUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, value % TWO_32, true);
  view.setUint32(at + 4, value / TWO_32, true);
}

function readUint64(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getUint32(at + 4, true) * TWO_32;
}

/** Computes the seed for all frame checksums in this log. */
export function computeFrameSeed(identity: WalIdentity, crc32: Crc32): number {
  const bytes = new Uint8Array(8);
  toDataView(bytes).setBigUint64(0, identity.nonce, true);
  return crc32(bytes);
}

export function encodeSegmentHeader(header: SegmentHeader, crc32: Crc32): Uint8Array {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  const view = toDataView(bytes);
  view.setUint32(0, SEGMENT_MAGIC_LOW, true);
  view.setUint32(4, SEGMENT_MAGIC_HIGH, true);
  view.setUint32(8, header.version, true);
  writeUint64(view, 16, header.number);
  writeUint64(view, 24, header.sizeBytes);
  view.setBigUint64(32, header.identity.clusterId, true);
  view.setBigUint64(40, header.identity.memberId, true);
  view.setBigUint64(48, header.identity.nonce, true);
  view.setUint32(60, crc32(bytes.subarray(0, 60)), true);
  return bytes;
}

/** Returns undefined on a checksum mismatch. The layout is the same in all format versions. */
export function decodeSegmentHeader(bytes: Uint8Array, crc32: Crc32): SegmentHeader | undefined {
  if (bytes.length < SEGMENT_HEADER_BYTES) return undefined;
  const view = toDataView(bytes);
  if (view.getUint32(0, true) !== SEGMENT_MAGIC_LOW || view.getUint32(4, true) !== SEGMENT_MAGIC_HIGH) return undefined;
  if (view.getUint32(60, true) !== crc32(bytes.subarray(0, 60))) return undefined;
  return {
    version: view.getUint32(8, true),
    number: readUint64(view, 16),
    sizeBytes: readUint64(view, 24),
    identity: {
      clusterId: view.getBigUint64(32, true),
      memberId: view.getBigUint64(40, true),
      nonce: view.getBigUint64(48, true),
    },
  };
}

/** A frame's position and the previous frame's checksum. */
export interface FramePosition {
  readonly segment: number;
  readonly sequence: number;
  readonly chain: number;
}

/**
 * Fills in the header of the frame in `bytes` (header, state, and entries, without padding) and returns its checksum.
 */
export function encodeFrameHeader(
  bytes: Uint8Array,
  view: DataView,
  kind: FrameKind,
  refilling: boolean,
  position: FramePosition,
  seed: number,
  crc32: Crc32,
): number {
  const mark = refilling ? kind | REFILLING_BIT : kind;
  view.setUint32(0, FRAME_MAGIC, true);
  view.setUint32(8, position.segment, true);
  view.setUint32(12, bytes.length - FRAME_HEADER_BYTES, true);
  view.setUint32(16, position.sequence % TWO_32, true);
  view.setUint32(20, (mark << 24) | (position.sequence / TWO_32), true);
  view.setUint32(24, crc32(bytes.subarray(FRAME_HEADER_BYTES)), true);
  view.setUint32(28, position.chain, true);
  const crc = crc32(bytes.subarray(8, FRAME_HEADER_BYTES), seed);
  view.setUint32(4, crc, true);
  return crc;
}

/** Decodes the frame header at `at` if its checksum is valid. Does not verify the payload. */
export function decodeFrameHeader(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  seed: number,
  crc32: Crc32,
): FrameHeader | undefined {
  if (at + FRAME_BYTES_MIN > bytes.length || view.getUint32(at, true) !== FRAME_MAGIC) return undefined;
  const crc = view.getUint32(at + 4, true);
  if (crc !== crc32(bytes.subarray(at + 8, at + FRAME_HEADER_BYTES), seed)) return undefined;
  const high = view.getUint32(at + 20, true);
  const kind = (high >>> 24) & ~REFILLING_BIT;
  if (kind !== FrameKind.APPEND && kind !== FrameKind.RESET && kind !== FrameKind.SEAL) return undefined;
  return {
    kind,
    refilling: high >>> 24 >= REFILLING_BIT,
    segment: view.getUint32(at + 8, true),
    payloadBytes: view.getUint32(at + 12, true),
    sequence: view.getUint32(at + 16, true) + (high & 0xff_ffff) * TWO_32,
    payloadCrc: view.getUint32(at + 24, true),
    chain: view.getUint32(at + 28, true),
    crc,
  };
}

/** Writes the state at its position in a frame. */
export function encodeFrameState(view: DataView, state: FrameState): void {
  writeUint64(view, FRAME_HEADER_BYTES, state.hardState.term);
  view.setBigUint64(FRAME_HEADER_BYTES + 8, state.hardState.vote, true);
  writeUint64(view, FRAME_HEADER_BYTES + 16, state.hardState.commit);
  writeUint64(view, FRAME_HEADER_BYTES + 24, state.prevIndex);
  writeUint64(view, FRAME_HEADER_BYTES + 32, state.prevTerm);
}

/** Writes the header and data of `entry` at `at`; the buffer must have room. Returns the offset after the entry. */
export function encodeEntry(bytes: Uint8Array, view: DataView, at: number, entry: LogEntry): number {
  view.setUint32(at, entry.data.length, true);
  view.setUint32(at + 4, entry.type, true);
  writeUint64(view, at + 8, entry.index);
  writeUint64(view, at + 16, entry.term);
  bytes.set(entry.data, at + ENTRY_HEADER_BYTES);
  return at + ENTRY_HEADER_BYTES + entry.data.length;
}

/**
 * Decodes a payload whose checksum is valid. The entries are views into the payload. Returns undefined if the content
 * is malformed, which a disk error cannot cause.
 */
export function decodePayload(payload: Uint8Array): { state: FrameState; entries: LogEntry[] } | undefined {
  const view = toDataView(payload);
  const hardState = { term: readUint64(view, 0), vote: view.getBigUint64(8, true), commit: readUint64(view, 16) };
  const state = { hardState, prevIndex: readUint64(view, 24), prevTerm: readUint64(view, 32) };
  const entries: LogEntry[] = [];
  let at = FRAME_BYTES_MIN - FRAME_HEADER_BYTES;
  while (at < payload.length) {
    const start = at + ENTRY_HEADER_BYTES;
    if (start > payload.length) return undefined;
    const end = start + view.getUint32(at, true);
    if (end > payload.length) return undefined;
    entries.push({
      type: view.getUint32(at + 4, true),
      index: readUint64(view, at + 8),
      term: readUint64(view, at + 16),
      data: payload.subarray(start, end),
    });
    at = end;
  }
  return { state, entries };
}

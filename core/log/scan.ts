/**
 * Reads one segment: its header, its leading valid frames, and anything after them that looks like a frame. recover.ts
 * interprets the results. The functions are generators that work in slices.
 */
import { allocateBytes, bytesEqual } from '../util/bytes.ts';
import type { LogDisk } from './disk.ts';
import {
  alignFrame,
  decodeFrameHeader,
  decodeSegmentHeader,
  FRAME_ALIGNMENT_BYTES,
  FRAME_BYTES_MIN,
  FRAME_HEADER_BYTES,
  FRAME_MAGIC,
  type FrameHeader,
  FrameKind,
  formatSegmentName,
  type SegmentHeader,
  toDataView,
} from './format.ts';

/** Bytes read or scanned between yields. */
export const SCAN_SLICE_BYTES = 1024 * 1024;

const WORD_BYTES = 4;
/** FRAME_MAGIC as a word in native byte order. */
const MAGIC_WORD = new Uint32Array(new Uint8Array([0, 8, 16, 24].map((shift) => FRAME_MAGIC >>> shift)).buffer)[0]!;

/** A whole segment in memory. */
export interface LoadedSegment {
  readonly number: number;
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** For each slice of SCAN_SLICE_BYTES, whether it is all zeros. */
  readonly blankSlices: readonly boolean[];
  /** Undefined on a checksum mismatch. */
  readonly header: SegmentHeader | undefined;
}

/**
 * The expected properties of the next valid frame. Undefined at the start of a log whose older segments were released.
 */
export interface ExpectedFrame {
  readonly sequence: number;
  readonly chain: number;
}

/** A frame with valid checksums. */
export interface VerifiedFrame {
  readonly header: FrameHeader;
  readonly payload: Uint8Array;
  /** Where the next frame begins. */
  readonly end: number;
}

/**
 * Reads all of segment `number`. Throws on I/O errors. `reusable` is a segment that is no longer needed; its buffer is
 * reused if the size matches.
 */
export function* loadSegment(
  disk: LogDisk,
  number: number,
  reusable?: LoadedSegment,
): Generator<number, LoadedSegment> {
  const name = formatSegmentName(number);
  const sizeBytes = disk.size(name);
  const reused = reusable?.bytes.length === sizeBytes ? reusable : undefined;
  const bytes = reused?.bytes ?? new Uint8Array(sizeBytes);
  const scratch = new Uint8Array(Math.min(SCAN_SLICE_BYTES, sizeBytes));
  const zeros = new Uint8Array(scratch.length);
  const blank: boolean[] = [];
  for (let at = 0; at < sizeBytes; at += SCAN_SLICE_BYTES) {
    const target = bytes.subarray(at, Math.min(at + SCAN_SLICE_BYTES, sizeBytes));
    // A new segment is mostly trailing zeros. Skip copying them: untouched memory is already zero and uses no RAM.
    const inPlace = blank.at(-1) !== true;
    const slice = inPlace ? target : scratch.subarray(0, target.length);
    const bytesRead = disk.read(name, at, slice);
    if (bytesRead !== slice.length) throw new Error(`the file ended at byte ${at + bytesRead} of ${sizeBytes}`);
    const isBlank = bytesEqual(slice, zeros.subarray(0, bytesRead));
    if (!inPlace && !isBlank) target.set(slice);
    else if (!inPlace && reused?.blankSlices[blank.length] === false) target.fill(0);
    blank.push(isBlank);
    yield bytesRead;
  }
  const header = decodeSegmentHeader(bytes, disk.crc32);
  return { number, name, bytes, view: toDataView(bytes), blankSlices: blank, header };
}

/**
 * Returns the frame at `at` if it is valid and has the expected sequence number. The payload is copied so that entries
 * do not keep the whole segment in memory.
 */
export function readFrame(
  disk: LogDisk,
  segment: LoadedSegment,
  at: number,
  seed: number,
  sequence: number | undefined,
): VerifiedFrame | undefined {
  const header = decodeFrameHeader(segment.bytes, segment.view, at, seed, disk.crc32);
  if (header === undefined || header.segment !== segment.number) return undefined;
  if (sequence !== undefined && header.sequence !== sequence) return undefined;
  const start = at + FRAME_HEADER_BYTES;
  const end = alignFrame(start + header.payloadBytes);
  if (header.payloadBytes < FRAME_BYTES_MIN - FRAME_HEADER_BYTES || end > segment.bytes.length) return undefined;
  const payload = allocateBytes(header.payloadBytes);
  payload.set(segment.bytes.subarray(start, start + header.payloadBytes));
  return disk.crc32(payload) === header.payloadCrc ? { header, payload, end } : undefined;
}

/**
 * Returns the expected properties of the frame after `header`. A seal consumes no sequence number and is not part of
 * the chain.
 */
export function computeNextExpected(header: FrameHeader): ExpectedFrame {
  const { kind, sequence, chain, crc } = header;
  return kind === FrameKind.SEAL ? { sequence, chain } : { sequence: sequence + 1, chain: crc };
}

/** Describes the bytes after the valid frames. */
export interface Remainder {
  /** A frame that an ordinary crash cannot explain, which means that the log is corrupt before it. */
  readonly unexpectedFrame: { readonly offset: number; readonly sequence: number } | undefined;
  /** Whether the remainder is all zeros. */
  readonly isAllZeros: boolean;
  /**
   * Whether the next frame or a later one is present, in which case the file must not be reused as if it were empty.
   */
  readonly hasLaterFrames: boolean;
}

/**
 * Scans `segment` from `from`, after the valid frames, for other frames of the same segment. Checks only their headers,
 * which have their own checksum: a header proves that its write started, and therefore that all earlier writes were
 * durable. `torn` is the offset at which the next frame, `sequence`, is allowed to be incomplete. A seal that confirms
 * the end of the valid frames is not a contradiction, regardless of its position.
 */
export function* scanRemainder(
  disk: LogDisk,
  segment: LoadedSegment,
  from: number,
  seed: number,
  sequence: number,
  torn: number,
): Generator<number, Remainder> {
  const { bytes, view } = segment;
  const wordsEnd = bytes.length - (bytes.length % FRAME_ALIGNMENT_BYTES);
  let zero = bytes.subarray(Math.max(from, wordsEnd)).every((byte) => byte === 0);
  let used = false;
  for (let at = from, sliceEnd = at; at < wordsEnd;) {
    if (at >= sliceEnd) {
      if (at > from) yield 0;
      const slice = Math.floor(at / SCAN_SLICE_BYTES);
      sliceEnd = Math.min(wordsEnd, (slice + 1) * SCAN_SLICE_BYTES);
      if (segment.blankSlices[slice]) {
        at = sliceEnd;
        continue;
      }
    }
    if (zero) {
      at = skipZeros(view, at, sliceEnd);
      zero = at === sliceEnd;
      if (zero) continue;
    }
    at = skipToMagic(bytes, at, sliceEnd);
    if (at === sliceEnd) continue;
    const header = decodeFrameHeader(bytes, view, at, seed, disk.crc32);
    // An earlier frame at this position is just user data: a client stored a copy of this log.
    const isMatchingSeal = header?.kind === FrameKind.SEAL && header.sequence === sequence;
    if (header !== undefined && header.segment === segment.number && header.sequence >= sequence && !isMatchingSeal) {
      used = true;
      if (header.sequence !== sequence || at !== torn) {
        return { unexpectedFrame: { offset: at, sequence: header.sequence }, isAllZeros: zero, hasLaterFrames: used };
      }
    }
    at += FRAME_ALIGNMENT_BYTES;
  }
  return { unexpectedFrame: undefined, isAllZeros: zero, hasLaterFrames: used };
}

/**
 * Returns the first nonzero position at or after `from`, or `to` if there is none. This is a separate function because
 * the loop runs many times slower inside a generator.
 */
function skipZeros(view: DataView, from: number, to: number): number {
  const step = FRAME_ALIGNMENT_BYTES;
  let at = from;
  while (at < to && view.getUint32(at, true) === 0 && view.getUint32(at + 4, true) === 0) at += step;
  return at;
}

/**
 * Returns the first position at or after `from` that holds the frame magic number, or `to` if there is none. All
 * positions are multiples of FRAME_ALIGNMENT_BYTES.
 */
function skipToMagic(bytes: Uint8Array, from: number, to: number): number {
  const words = new Uint32Array(bytes.buffer, bytes.byteOffset + from, (to - from) / WORD_BYTES);
  for (let at = words.indexOf(MAGIC_WORD); at !== -1; at = words.indexOf(MAGIC_WORD, at + 1)) {
    if ((at * WORD_BYTES) % FRAME_ALIGNMENT_BYTES === 0) return from + at * WORD_BYTES;
  }
  return to;
}

/**
 * A 256 KiB log whose files have all been recycled, exposed as raw bytes for tests to corrupt. Verifies that recovery
 * loses nothing, except for corrupted records that no intact record follows.
 */
import { crc32 } from 'node:zlib';
import type { LogDisk } from '../../../core/log/disk.ts';
import {
  computeFrameSeed,
  FrameKind,
  formatSegmentName,
  SEGMENT_HEADER_BYTES,
  toDataView,
} from '../../../core/log/format.ts';
import { type RecoveryResult, recover } from '../../../core/log/recover.ts';
import { loadSegment, readFrame } from '../../../core/log/scan.ts';
import { Prng } from '../../../core/util/prng.ts';
import type { LogEntry } from '../../../core/wire/stored.ts';
import { MemoryDisk } from '../../support/memory-disk.ts';
import { append, close, entry, open, runToCompletion } from './harness.ts';

export const SEGMENT_BYTES = 32 * 1024;
const SEGMENTS = 8;

/** A log record: its location, and the log's last index and commit index if this is the final record. */
interface Frame {
  readonly name: string;
  readonly from: number;
  readonly to: number;
  readonly lastIndex: number;
  readonly commit: number;
}

/** A contiguous range of corrupted bytes. */
export interface Damage {
  readonly name: string;
  readonly from: number;
  readonly to: number;
}

export type Outcome = 'damaged' | 'whole' | 'lost without a trace';

/** The subset of the disk interface that recovery needs. */
class PlainDisk implements Pick<LogDisk, 'crc32' | 'list' | 'size' | 'read'> {
  readonly crc32 = crc32;
  readonly files: Map<string, Uint8Array>;

  constructor(files: Map<string, Uint8Array>) {
    this.files = files;
  }

  list(): string[] {
    return [...this.files.keys()];
  }

  size(name: string): number {
    return this.files.get(name)!.length;
  }

  read(name: string, offset: number, into: Uint8Array): number {
    const bytes = this.files.get(name)!.subarray(offset, offset + into.length);
    into.set(bytes);
    return bytes.length;
  }
}

export class MultiSegmentLog {
  /** File contents, keyed and sorted by file name. */
  readonly files = new Map<string, Uint8Array>();
  readonly #disk = new PlainDisk(this.files);
  readonly #intactRecovery: RecoveryResult;
  readonly #frames: Frame[] = [];

  constructor(closed: boolean) {
    const disk = new MemoryDisk({ crc32 });
    const wal = open(disk, { segmentBytes: SEGMENT_BYTES });
    disk.settle();
    const random = new Prng(256);
    const starts: number[] = [];
    for (let index = 1, until = Infinity; index < until;) {
      if (wal.segmentCount > starts.length) starts.push(index);
      if (wal.segmentCount > SEGMENTS) {
        wal.release(starts.splice(0, 2)[1]! - 1);
        disk.settle();
        starts.unshift(starts[0]!);
      }
      const items: LogEntry[] = [];
      // A third of the records are small.
      const [countMax, bytesMax] = random.int(3) === 0 ? [1, 100] : [8, 3000];
      for (let count = 1 + random.int(countMax); count > 0; count--)
        items.push(entry(index++, 1, random.int(bytesMax)));
      append(disk, wal, items, { term: 1, vote: 1n, commit: index - items.length - 1 });
      // Stop when every file has been recycled and the last one is half full.
      if (
        until === Infinity &&
        wal.counters.bytesWritten > 3 * SEGMENTS * SEGMENT_BYTES &&
        wal.segmentCount === SEGMENTS
      )
        until = index + 10;
    }
    if (closed) close(disk, wal);
    for (const name of disk.list()) {
      const bytes = new Uint8Array(disk.size(name));
      disk.read(name, 0, bytes);
      this.files.set(name, bytes);
    }
    const found = runToCompletion(recover(this.#disk as unknown as LogDisk));
    if (found.kind !== 'recovered') throw new Error('the log was damaged before it was touched');
    this.#intactRecovery = found;
    for (const { number } of found.segments) this.#listFrames(number);
  }

  #listFrames(number: number): void {
    const disk = this.#disk as unknown as LogDisk;
    const segment = runToCompletion(loadSegment(disk, number));
    const seed = computeFrameSeed(this.#intactRecovery.identity, crc32);
    for (let from = SEGMENT_HEADER_BYTES; ;) {
      const frame = readFrame(disk, segment, from, seed, undefined);
      if (frame === undefined || frame.header.kind === FrameKind.SEAL) return;
      const view = toDataView(frame.payload);
      const commit = view.getUint32(16, true);
      const lastIndex = this.#computeLastIndex(commit, frame.payload);
      this.#frames.push({ name: formatSegmentName(number), from, to: frame.end, lastIndex, commit });
      from = frame.end;
    }
  }

  #computeLastIndex(commit: number, payload: Uint8Array): number {
    let count = 0;
    const view = toDataView(payload);
    for (let at = 40; at < payload.length; at += 24 + view.getUint32(at, true)) count++;
    return commit + count;
  }

  /** The files that contain log records. */
  get segments(): string[] {
    return this.#intactRecovery.segments.map(({ number }) => formatSegmentName(number));
  }

  get bytes(): number {
    return this.segments.length * SEGMENT_BYTES;
  }

  get lastFrame(): Frame {
    return this.#frames.at(-1)!;
  }

  /** Returns the number of bytes used by headers and records in the file `name`. */
  usedBytes(name: string): number {
    return this.#frames.findLast((frame) => frame.name === name)?.to ?? 0;
  }

  /** Runs recovery after `damage` and classifies the outcome. Throws if the recovery result is incorrect. */
  checkRecovery(damage: Damage): Outcome {
    const found = runToCompletion(recover(this.#disk as unknown as LogDisk));
    if (found.kind === 'empty') throw new Error('recovery found no log');
    if (found.kind === 'damaged') {
      if (!found.message.includes(found.file) || found.file === '')
        throw new Error(`the message does not name the damaged file: ${found.message}`);
      return 'damaged';
    }
    const intactEntries = this.#intactRecovery.entries;
    if (found.firstIndex !== this.#intactRecovery.firstIndex) throw new Error('the log has lost its beginning');
    for (const [i, item] of found.entries.entries()) {
      const expected = intactEntries[i]!;
      if (item.index !== expected.index || item.term !== expected.term || item.type !== expected.type)
        throw new Error(`entry ${item.index} was never written`);
      if (Buffer.compare(item.data, expected.data) !== 0)
        throw new Error(`entry ${item.index} is not what was written`);
    }
    return this.#classifyLoss(found, damage);
  }

  #classifyLoss({ lastIndex, hardState }: RecoveryResult, { name, from, to }: Damage): Outcome {
    const kept = this.#frames.findLastIndex(
      (frame) => frame.lastIndex === lastIndex && frame.commit <= hardState.commit,
    );
    if (kept < 0) throw new Error(`the log never ended with entry ${lastIndex} and commit ${hardState.commit}`);
    const lost = this.#frames.slice(kept + 1);
    if (lost.length === 0) return 'whole';
    // Every lost record must overlap the damage. An intact record would have revealed that data is missing.
    const intactFrames = lost.filter((frame) => frame.name !== name || frame.from >= to || frame.to <= from);
    if (intactFrames.length > 0)
      throw new Error(`records were lost that the damage did not hit: ${JSON.stringify(lost)}`);
    return 'lost without a trace';
  }
}

import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import type { LogDisk } from '../../../core/log/disk.ts';
import { FRAME_BYTES_MIN, formatSegmentName, SEGMENT_HEADER_BYTES } from '../../../core/log/format.ts';
import { loadSegment, SCAN_SLICE_BYTES, scanRemainder } from '../../../core/log/scan.ts';
import { runToCompletion } from './harness.ts';

/** Creates a disk of zero-filled files, with the bytes in `marks` set at their offsets. */
function createDisk(...files: { sizeBytes: number; marks: Record<number, number> }[]): LogDisk {
  const contents = new Map<string, Uint8Array>();
  for (const [i, { sizeBytes, marks }] of files.entries()) {
    const bytes = new Uint8Array(sizeBytes);
    for (const [at, byte] of Object.entries(marks)) bytes[Number(at)] = byte;
    contents.set(formatSegmentName(i + 1), bytes);
  }
  const size = (name: string) => contents.get(name)!.length;
  const read = (name: string, offset: number, into: Uint8Array) => {
    const part = contents.get(name)!.subarray(offset, offset + into.length);
    into.set(part);
    return part.length;
  };
  return { crc32, size, read } as Partial<LogDisk> as LogDisk;
}

const MIB = SCAN_SLICE_BYTES;

describe('loading a segment', () => {
  it('reports which slices contain only zeros', () => {
    const disk = createDisk(
      { sizeBytes: 3 * MIB + 8, marks: {} },
      { sizeBytes: 3 * MIB + 8, marks: { 0: 1, [MIB]: 2 } },
      { sizeBytes: 3 * MIB + 8, marks: { 0: 1, [3 * MIB + 7]: 2 } },
    );
    const blank = [1, 2, 3].map((number) => runToCompletion(loadSegment(disk, number)).blankSlices);
    expect(blank).toEqual([
      [true, true, true, true],
      [false, false, true, true],
      [false, true, true, false],
    ]);
  });

  it("leaves no stale data when it reuses another segment's buffer", () => {
    const marks = { 0: 1, [MIB - 1]: 2, [MIB]: 3, [2 * MIB - 1]: 4, [3 * MIB + 5]: 5 };
    const disk = createDisk(
      { sizeBytes: 3 * MIB + 8, marks },
      { sizeBytes: 3 * MIB + 8, marks: { 9: 1, [2 * MIB + 9]: 1 } },
      { sizeBytes: 3 * MIB + 8, marks: { [MIB + 9]: 1 } },
      { sizeBytes: 2 * MIB, marks: { [MIB + 9]: 1 } },
    );
    let previous = runToCompletion(loadSegment(disk, 1));
    for (const number of [2, 3]) {
      const reused = runToCompletion(loadSegment(disk, number, previous));
      const fresh = runToCompletion(loadSegment(disk, number));
      expect(reused.bytes.buffer, 'reuses the memory').toBe(previous.bytes.buffer);
      expect(Buffer.compare(reused.bytes, fresh.bytes)).toBe(0);
      expect(reused.blankSlices).toEqual(fresh.blankSlices);
      previous = reused;
    }
    const shorter = runToCompletion(loadSegment(disk, 4, previous));
    expect(shorter.bytes.length).toBe(2 * MIB);
    expect(shorter.bytes.buffer).not.toBe(previous.bytes.buffer);
  });

  it('finds a single nonzero byte anywhere up to the end of the file', () => {
    const from = SEGMENT_HEADER_BYTES + FRAME_BYTES_MIN;
    const offsets = [from, MIB + 3, 2 * MIB - 1, 2 * MIB + 4];
    const files = offsets.map((at) => ({ sizeBytes: 2 * MIB + 5, marks: { 0: 1, [at]: 1 } }));
    const disk = createDisk(...files, { sizeBytes: 2 * MIB + 5, marks: { 0: 1, [from - 1]: 1 } });
    const zero = [1, 2, 3, 4, 5].map((number) => {
      const segment = runToCompletion(loadSegment(disk, number));
      return runToCompletion(scanRemainder(disk, segment, from, 0, 1, from)).isAllZeros;
    });
    expect(zero).toEqual([false, false, false, false, true]);
  });
});

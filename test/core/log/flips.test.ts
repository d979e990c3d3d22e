/**
 * Corrupts every bit, sector, page and file length of a 256 KiB log, one at a time, and runs the server's recovery on
 * it. `LOG_STATES=full` runs every case and prints the results; otherwise only a random sample runs.
 */
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../core/util/prng.ts';
import { scaleRuns, TIER } from '../../support/tier.ts';
import { MultiSegmentLog, type Outcome, SEGMENT_BYTES } from './big-log.ts';

const IS_EXHAUSTIVE = TIER === 'soak' || process.env.LOG_STATES === 'full';
const TEST_OPTIONS = IS_EXHAUSTIVE ? { timeout: 3_600_000 } : {};

type Counts = Record<Outcome, number>;

function emptyCounts(): Counts {
  return { damaged: 0, whole: 0, 'lost without a trace': 0 };
}

function printCounts(label: string, counts: Counts): void {
  const states = counts.damaged + counts.whole + counts['lost without a trace'];
  if (IS_EXHAUSTIVE) console.log(`${label}: ${states} states, ${JSON.stringify(counts)}`);
}

function flipBit(log: MultiSegmentLog, name: string, bit: number, counts: Counts): void {
  const bytes = log.files.get(name)!;
  const at = bit >> 3;
  bytes[at]! ^= 1 << (bit & 7);
  counts[log.checkRecovery({ name, from: at, to: at + 1 })]++;
  bytes[at]! ^= 1 << (bit & 7);
}

function overwrite(log: MultiSegmentLog, name: string, from: number, content: Uint8Array, counts: Counts): void {
  const bytes = log.files.get(name)!;
  const before = bytes.slice(from, from + content.length);
  bytes.set(content, from);
  counts[log.checkRecovery({ name, from, to: from + content.length })]++;
  bytes.set(before, from);
}

for (const closed of [true, false]) {
  const undetectedRecords = closed ? 0 : 1;
  describe(closed ? 'a log that was closed in order' : 'a log that was not closed', () => {
    const log = new MultiSegmentLog(closed);
    const last = log.segments.at(-1)!;

    it('has 256 KiB of used segments', () => {
      expect(log.bytes).toBe(256 * 1024);
      expect(log.files.size).toBe(log.segments.length + 1);
    });

    // The two logs differ only in the last segment.
    for (const [i, name] of log.segments.entries()) {
      if (closed && name !== last) continue;
      it(`reports a flipped bit in segment ${i + 1} unless it is harmless or in the last record`, TEST_OPTIONS, () => {
        const counts = emptyCounts();
        const { from, to } = log.lastFrame;
        if (IS_EXHAUSTIVE) for (let bit = 0; bit < SEGMENT_BYTES * 8; bit++) flipBit(log, name, bit, counts);
        else {
          const random = new Prng(i + 1);
          for (let bit = 0; bit < 64 * 8; bit += 5) flipBit(log, name, bit, counts);
          for (let n = 0; n < scaleRuns(400); n++) flipBit(log, name, random.int(SEGMENT_BYTES * 8), counts);
          if (name === last) for (let bit = from * 8; bit < to * 8; bit += 501) flipBit(log, name, bit, counts);
        }
        printCounts(`bits of segment ${i + 1}`, counts);
        const lastBits = closed || name !== last ? 0 : (to - from) * 8;
        expect(counts['lost without a trace']).toBeLessThanOrEqual(lastBits);
        // The rest is padding, where corruption is harmless.
        if (IS_EXHAUSTIVE) expect(counts.damaged).toBeGreaterThan((log.usedBytes(name) * 8 - lastBits) * 0.99);
        else expect(counts.damaged).toBeGreaterThan(100);
      });
    }

    it('loses nothing when a bit is flipped in the header of the next, unused segment', TEST_OPTIONS, () => {
      const counts = emptyCounts();
      for (let bit = 0; bit < 64 * 8; bit += IS_EXHAUSTIVE ? 1 : 7)
        flipBit(log, [...log.files.keys()].at(-1)!, bit, counts);
      printCounts('bits of the next header', counts);
      expect(counts['lost without a trace']).toBe(0);
    });

    it(
      'loses at most the last record when a sector or page is overwritten with zeros, ones or stale data',
      TEST_OPTIONS,
      () => {
        const counts = emptyCounts();
        const names = [...log.files.keys()];
        for (const size of [512, 4096]) {
          for (const [i, name] of names.entries()) {
            for (let from = 0; from < SEGMENT_BYTES; from += size) {
              const earlier = log.files.get(names[(i + names.length - 1) % names.length]!)!;
              for (const content of [
                new Uint8Array(size),
                new Uint8Array(size).fill(0xff),
                earlier.slice(from, from + size),
              ])
                overwrite(log, name, from, content, counts);
            }
          }
        }
        printCounts('sectors and pages', counts);
        const { from, to } = log.lastFrame;
        const countOverlapping = (size: number) => Math.floor((to - 1) / size) - Math.floor(from / size) + 1;
        expect(counts['lost without a trace']).toBe(
          undetectedRecords * 3 * (countOverlapping(512) + countOverlapping(4096)),
        );
      },
    );

    it('reports a file that was truncated to any length', TEST_OPTIONS, () => {
      const counts = emptyCounts();
      const random = new Prng(2);
      for (const [name, bytes] of log.files) {
        if (closed && name < last) continue;
        for (let length = 0; length < bytes.length; length += IS_EXHAUSTIVE || length < 128 ? 1 : 1 + random.int(600)) {
          log.files.set(name, bytes.slice(0, length));
          counts[log.checkRecovery({ name, from: length, to: bytes.length })]++;
        }
        log.files.set(name, bytes);
      }
      printCounts('lengths', counts);
      expect(counts).toMatchObject({ whole: 0, 'lost without a trace': 0 });
    });
  });
}

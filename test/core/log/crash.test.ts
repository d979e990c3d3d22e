import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../core/util/prng.ts';
import { type DiskOperation, MemoryDisk, type SurvivalPredicate } from '../../support/memory-disk.ts';
import { scaleRuns } from '../../support/tier.ts';
import { WalDriver } from './model.ts';

/**
 * Injects power failures and process crashes at every point of random histories, with many variations at each point.
 */

/** Each test runs at least 10,000 recoveries, even on a slow machine. */
/** Above this many independent pieces, subsets are drawn at random instead of enumerated. */
const PIECES_MAX = 6;
const SAMPLE_COUNT = 24;

/** Yields every combination (or a large sample) of partially completed pending operations. */
function* enumerateOutcomes(disk: MemoryDisk, random: Prng): Generator<SurvivalPredicate> {
  const first = new Map<DiskOperation, number>();
  let pieces = 0;
  for (const operation of disk.pending) {
    first.set(operation, pieces);
    pieces += countSectors(operation, disk.sectorBytes);
  }
  const total = pieces <= PIECES_MAX ? 1 << pieces : SAMPLE_COUNT;
  for (let i = 0; i < total; i++) {
    const bits = Array.from({ length: pieces }, (_, piece) =>
      pieces <= PIECES_MAX ? (i >> piece) & 1 : random.int(8) < 1 + (i % 7) ? 1 : 0,
    );
    yield (operation, sector) => bits[first.get(operation)! + sector] === 1;
  }
}

function countSectors(operation: DiskOperation, sectorBytes: number): number {
  if (operation.kind !== 'write') return 1;
  const sector = (byte: number) => Math.floor(byte / sectorBytes);
  return sector(operation.offset + operation.bytes.length - 1) - sector(operation.offset) + 1;
}

describe('crashes', () => {
  it('never lose acknowledged data or produce unwritten data, regardless of which pending pages were written', () => {
    let images = 0;
    for (const sectorBytes of [512, 4096]) {
      for (let seed = 1; seed <= scaleRuns(20); seed++) {
        const random = new Prng(seed);
        const driver = new WalDriver(new MemoryDisk({ sectorBytes, crc32 }), 4096, random);
        for (let step = 0; step < 100; step++) {
          driver.randomStep();
          while (random.int(3) !== 0 && driver.disk.pending.length > 0) {
            for (const survives of enumerateOutcomes(driver.disk, random)) {
              driver.check(driver.disk.afterPowerLoss(survives));
              images++;
            }
            driver.disk.step(random.int(driver.disk.pending.length));
          }
        }
        driver.disk.settle();
        driver.check(driver.disk.afterPowerLoss(() => false));
      }
    }
    expect(images).toBeGreaterThan(scaleRuns(10_000));
  });

  it('never lose acknowledged data across a series of kills, power losses, failed syncs and shutdowns', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 2 ** 40 }), fc.constantFrom(512, 4096), (seed, sectorBytes) => {
        const random = new Prng(seed);
        const driver = new WalDriver(new MemoryDisk({ sectorBytes, crc32 }), 4096, random);
        const survivesRandomly: SurvivalPredicate = () => random.int(2) === 0;
        for (let life = 0; life < 12; life++) {
          for (let step = random.int(40); step > 0; step--) {
            driver.randomStep();
            for (let i = random.int(4); i > 0; i--) driver.disk.step(random.int(driver.disk.pending.length + 1));
          }
          const exitMode = random.int(5);
          if (exitMode === 0) {
            driver.wal.close((error) => expect(error).toBeUndefined());
            driver.disk.settle();
            driver.restart(driver.disk);
          } else if (exitMode === 1) driver.restart(driver.disk.afterPowerLoss(survivesRandomly));
          else {
            if (exitMode === 2) {
              driver.hasInjectedFailure = true;
              driver.disk.failNext('write', new Error('input/output error'), random.int(4));
              for (let i = 0; i < 5; i++) driver.randomStep();
              driver.disk.settle();
            }
            if (exitMode === 3) {
              driver.wal.close(() => {});
              for (let i = random.int(5); i > 0; i--) driver.disk.step();
            }
            driver.restart(driver.disk.afterKill(survivesRandomly));
          }
          // Recovered data must survive the next crash even if nothing else is written.
          driver.check(driver.disk.afterPowerLoss(survivesRandomly));
        }
      }),
      { numRuns: scaleRuns(100) },
    );
  });
});

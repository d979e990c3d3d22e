/**
 * Injects a power failure or process crash after every prefix of a real log's disk operations, in every way that
 * crash-states.ts enumerates, and again while the log is reopening. `LOG_STATES=full` tests far more states and prints
 * the count:
 *   LOG_STATES=full npx vitest run test/core/log/states.test.ts
 */
import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { openWal } from '../../../core/log/open.ts';
import type { Wal } from '../../../core/log/wal.ts';
import { Prng } from '../../../core/util/prng.ts';
import { type DiskOperation, MemoryDisk } from '../../support/memory-disk.ts';
import { readEnvInteger, TIER } from '../../support/tier.ts';
import { enumerateCrashStates, SAMPLE_COUNT, type StaleBytesReader } from './crash-states.ts';
import { append, close, entry, expectRecovered, NONE_SURVIVE } from './harness.ts';
import { WalDriver } from './model.ts';

const IS_EXHAUSTIVE = TIER === 'soak' || process.env.LOG_STATES === 'full';
const SEED_COUNT = readEnvInteger('LOG_SEEDS', IS_EXHAUSTIVE ? 12 : 1);
/** One in this many crash images is reopened, with additional crashes injected during the open. */
const OPENED_ONE_IN = IS_EXHAUSTIVE ? 3 : 12;
const REOPEN_DRAWS = IS_EXHAUSTIVE ? 8 : 0;

class CrashTestRun {
  readonly driver: WalDriver;
  readonly #pageBytes: number;
  readonly #segmentBytes: number;
  readonly #random: Prng;
  readonly seenKinds = new Set<DiskOperation['kind']>();
  stateCount = 0;
  reopenCount = 0;
  /** The contents of a segment before it was recycled or removed. */
  #recycledBytes: Uint8Array | undefined;

  constructor(seed: number, pageBytes: number) {
    this.#pageBytes = pageBytes;
    this.#segmentBytes = Math.max(4096, 4 * pageBytes);
    this.#random = new Prng(seed);
    const disk = new MemoryDisk({ crc32 });
    this.driver = new WalDriver(disk, this.#segmentBytes, this.#random, pageBytes === 512 ? 300 : 3000);
  }

  get #staleBytesReader(): StaleBytesReader {
    return (offset, length) => this.#recycledBytes?.slice(offset, offset + length);
  }

  /** Checks every crash that is possible at this point. */
  #checkCrashStates(): void {
    const { disk } = this.driver;
    for (const operation of disk.pending) {
      this.seenKinds.add(operation.kind);
      if (operation.kind !== 'rename' && operation.kind !== 'remove') continue;
      this.#recycledBytes = new Uint8Array(disk.size(operation.name));
      disk.read(operation.name, 0, this.#recycledBytes);
    }
    for (const image of enumerateCrashStates(disk, this.#pageBytes, this.#staleBytesReader, SAMPLE_COUNT)) {
      this.stateCount++;
      const position = this.driver.check(image);
      if (this.stateCount % OPENED_ONE_IN === 0) this.#open(image, position);
    }
  }

  /** Reopens `image` as a restarted process would, injecting a crash at each step. */
  #open(image: MemoryDisk, position: number): void {
    this.reopenCount++;
    let wal: Wal | undefined;
    openWal(image, expectRecovered(image), { segmentBytes: this.#segmentBytes }, (error, result) => {
      if (error !== undefined) throw error;
      wal = result;
    });
    while (wal === undefined) {
      for (const nextImage of enumerateCrashStates(image, this.#pageBytes, this.#staleBytesReader, REOPEN_DRAWS)) {
        this.stateCount++;
        this.driver.check(nextImage);
      }
      expect(image.step()).toBe(true);
    }
    // The recovered data must be durable, and the log must accept appends.
    const found = expectRecovered(image.afterPowerLoss(NONE_SURVIVE));
    expect(this.driver.matches(found, position)).toBe(true);
    const next = entry(
      found.lastIndex + 1,
      Math.max(found.hardState.term, found.entries.at(-1)?.term ?? found.prevTerm),
    );
    append(image, wal, [next]);
    expect(expectRecovered(image.afterPowerLoss(NONE_SURVIVE)).entries.at(-1)).toEqual(next);
    close(image, wal);
    expect(expectRecovered(image).tail.trusted).toBe(true);
  }

  #step(): void {
    this.#checkCrashStates();
    this.driver.disk.step(this.#random.int(this.driver.disk.pending.length));
  }

  run(): void {
    const { driver } = this;
    const acts = IS_EXHAUSTIVE ? 150 : this.#pageBytes === 512 ? 60 : 20;
    for (let act = 1; act <= acts; act++) {
      driver.randomStep();
      while (this.#random.int(3) !== 0 && driver.disk.pending.length > 0) this.#step();
      if (act % 20 > 0) continue;
      driver.wal.close((error) => expect(error).toBeUndefined());
      while (driver.disk.pending.length > 0) this.#step();
      driver.restart(driver.disk);
    }
  }
}

describe('a crash after any disk operation', () => {
  for (const pageBytes of [512, 4096]) {
    it(
      `loses no acknowledged data with ${pageBytes}-byte pages, and leaves the log writable`,
      IS_EXHAUSTIVE ? { timeout: 3_600_000 } : {},
      () => {
        const seen = new Set<DiskOperation['kind']>();
        let states = 0;
        let opened = 0;
        for (let seed = 1; seed <= SEED_COUNT; seed++) {
          const run = new CrashTestRun(seed, pageBytes);
          run.run();
          for (const kind of run.seenKinds) seen.add(kind);
          states += run.stateCount;
          opened += run.reopenCount;
        }
        if (IS_EXHAUSTIVE)
          console.log(`${states} states with pages of ${pageBytes} bytes; ${opened} of them opened again`);
        expect(states).toBeGreaterThan(500 * SEED_COUNT);
        // A short run might not rename or remove any file.
        for (const kind of ['create', 'write', ...(IS_EXHAUSTIVE ? (['rename', 'remove'] as const) : [])] as const)
          expect([...seen]).toContain(kind);
      },
    );
  }
});

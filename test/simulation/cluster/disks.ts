/**
 * A member's two disks: the log disk, which can tear writes, stall, fill up, lose data and flip bits, and the state
 * disk. This module decides what survives a crash; the nemesis and the seed decide when faults occur.
 */

import { type RecoveryResult, recover } from '../../../core/log/recover.ts';
import { BTree } from '../../../core/util/btree.ts';
import type { Prng } from '../../../core/util/prng.ts';
import { MemoryDisk as BackendDisk } from '../../../server/storage/memory/memory-backend.ts';
import { MemoryLocation } from '../../../server/storage/memory/memory-staging.ts';
import { MemoryDisk as LogDisk } from '../../support/memory-disk.ts';
import type { Host } from './host.ts';
import { check } from './violation.ts';

/** Runs a production startup generator to completion synchronously. */
export function runToCompletion<R>(steps: Generator<unknown, R>): R {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

export class Disks {
  readonly stateStorage: MemoryLocation;
  readonly #host: Host;
  readonly #prng: Prng;
  #log: LogDisk;
  #stalledUntilMs = 0;
  /** Undoes the current corruption, which startup must reject. Undefined if the log is intact. */
  #undoCorruption: (() => void) | undefined;
  /** Snapshots of what a lying disk has actually persisted, oldest first. */
  #rollbackPoints: LogDisk[] = [];

  /** `later` schedules a task that runs only if the member is still alive. */
  constructor(host: Host, prng: Prng, later: (delayMs: number, task: () => void) => void) {
    this.#host = host;
    this.#prng = prng;
    const { sectorBytes, diskMs } = host.settings;
    const defer = (finish: () => void) => {
      const stalledMs = Math.max(0, this.#stalledUntilMs - host.time.nowMs);
      later(stalledMs + prng.float() * diskMs, finish);
    };
    this.#log = new LogDisk({ sectorBytes, defer });
    this.stateStorage = new MemoryLocation(this.#createBackendDisk());
  }

  get log(): LogDisk {
    return this.#log;
  }

  #createBackendDisk(): BackendDisk {
    const disk = new BackendDisk();
    if (this.#host.bug.commitLosesKeys !== true) return disk;
    const write = disk.write.bind(disk);
    disk.write = (generation) => write({ rows: { ...generation.rows, key: new BTree() } } as typeof generation);
    return disk;
  }

  /** Simulates a process crash or a power loss. A random subset of the in-flight writes survives. */
  crash(powerLoss: boolean): void {
    const chance = this.#prng.int(4);
    const survives = () => (chance === 0 ? false : chance === 1 ? true : this.#prng.int(2) === 0);
    if (this.#log.pending.length > 0) this.#host.tally.count('crashWithPendingWrites');
    const real = powerLoss ? this.#log.afterPowerLoss(survives) : this.#log.afterKill(survives);
    this.#log = (powerLoss ? this.#rollbackPoints[0]?.afterPowerLoss(() => false) : undefined) ?? real;
  }

  /** Delays all log disk operations until time `ms`. */
  stallUntil(ms: number): void {
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, ms);
  }

  /** Uses up all free space on the log disk. */
  fill(): void {
    this.#log.capacityBytes = this.#log.list().reduce((bytes, name) => bytes + this.#log.size(name), 0);
  }

  freeSpace(): void {
    this.#log.capacityBytes = Number.POSITIVE_INFINITY;
    this.#stalledUntilMs = 0;
  }

  /** Whether the log has corruption that startup must reject. */
  get isCorrupt(): boolean {
    return this.#undoCorruption !== undefined;
  }

  /** Undoes the corruption, as if restoring from a backup. */
  restore(): void {
    this.#undoCorruption?.();
    this.#undoCorruption = undefined;
  }

  /** Abandons the corrupt log instead of repairing it. */
  abandonCorruptLog(): void {
    this.#undoCorruption = undefined;
  }

  /** Makes the next log write fail. */
  failSync(): void {
    this.#log.failNext('write', new Error('sync: input/output error'));
  }

  /** Saves a rollback point. A power loss then discards everything acknowledged since the second most recent call. */
  saveRollbackPoint(): void {
    this.#rollbackPoints = [...this.#rollbackPoints, this.#log.afterPowerLoss(() => false)].slice(-2);
  }

  /**
   * Flips one bit in a stopped member's log. Recovery must either reject the log or return all of it. The exception is
   * the last record, where corruption is indistinguishable from a torn write, so that flip is undone. If `permanent` is
   * set, corruption that recovery rejects is left in place.
   */
  injectBitRot(permanent: boolean): void {
    const before = runToCompletion(recover(this.#log));
    const names = this.#log.list();
    if (before.kind !== 'recovered' || names.length === 0) return;
    const name = names[this.#prng.int(names.length)]!;
    const [offset, mask] = [this.#prng.int(this.#log.size(name)), 1 << this.#prng.int(8)];
    this.#log.corrupt(name, offset, mask);
    const after = runToCompletion(recover(this.#log));
    const isRejected = after.kind === 'damaged';
    this.#host.tally.count(isRejected ? 'rotRefused' : 'rotHarmless');
    if (!isRejected) {
      const kept = after.kind === 'recovered' && after.tail.sequence >= before.tail.sequence - 1;
      check(kept, 'log', () => `a bit of ${name} at ${offset} takes more than the last record without an error`);
      if (after.tail.sequence === before.tail.sequence) assertSameLog(before, after, `${name} at ${offset}`);
    }
    const undo = () => this.#log.corrupt(name, offset, mask);
    if (isRejected && permanent) this.#undoCorruption = undo;
    else undo();
  }
}

function assertSameLog(before: RecoveryResult, after: RecoveryResult, where: string): void {
  const formatLog = ({ entries, hardState, prevIndex, prevTerm }: RecoveryResult) =>
    `${prevIndex} ${prevTerm} ${hardState.term} ${hardState.vote} ${hardState.commit} ${entries
      .map(({ index, term, type, data }) => `${index} ${term} ${type} ${Buffer.from(data).toString('latin1')}`)
      .join()}`;
  check(formatLog(before) === formatLog(after), 'log', () => `a bit of ${where} changes what the log says`);
}

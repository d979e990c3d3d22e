/** Helpers for driving a log on an in-memory disk whose operations complete only when the test steps them. */
import { expect } from 'vitest';
import type { LogDamage } from '../../../core/log/damage.ts';
import type { WalIdentity } from '../../../core/log/format.ts';
import { createWal, openWal } from '../../../core/log/open.ts';
import { type EmptyLog, type RecoverOptions, type RecoveryResult, recover } from '../../../core/log/recover.ts';
import type { Wal, WalOptions } from '../../../core/log/wal.ts';
import type { HardState, LogEntry } from '../../../core/wire/stored.ts';
import { MemoryDisk, type MemoryDiskOptions } from '../../support/memory-disk.ts';

export const IDENTITY: WalIdentity = { clusterId: 0xc1n, memberId: 0x3en, nonce: 0x0123_4567_89ab_cdefn };
export const SMALL_SEGMENTS: WalOptions = { segmentBytes: 4096 };

export function entry(index: number, term: number, data: Uint8Array | number = 20): LogEntry {
  const bytes =
    typeof data === 'number' ? new Uint8Array(data).map((_, i) => (index * 31 + term * 7 + i) & 0xff) : data;
  return { index, term, type: 0, data: bytes };
}

export function entries(from: number, to: number, term: number, dataBytes = 20): LogEntry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => entry(from + i, term, dataBytes));
}

export function makeHardState(term: number, commit: number, vote = 0x3en): HardState {
  return { term, vote, commit };
}

export function runToCompletion<T>(steps: Generator<unknown, T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

export function runRecovery(disk: MemoryDisk, options?: RecoverOptions): EmptyLog | RecoveryResult | LogDamage {
  return runToCompletion(recover(disk, options));
}

export function expectRecovered(disk: MemoryDisk, options?: RecoverOptions): RecoveryResult {
  const found = runRecovery(disk, options);
  if (found.kind !== 'recovered') throw new Error(`expected a log, found ${JSON.stringify(found)}`);
  return found;
}

export function expectDamaged(disk: MemoryDisk, options?: RecoverOptions): LogDamage {
  const found = runRecovery(disk, options);
  if (found.kind !== 'damaged') throw new Error(`expected damage, found ${found.kind}`);
  return found;
}

/** Creates or recovers the log on `disk`, running only the disk operations needed to open it. */
export function open(disk: MemoryDisk, options: WalOptions = SMALL_SEGMENTS): Wal {
  const found = runRecovery(disk);
  if (found.kind === 'damaged') throw new Error(found.message);
  let wal: Wal | undefined;
  const onOpen = (error: Error | undefined, result: Wal | undefined) => {
    if (error !== undefined) throw error;
    wal = result;
  };
  if (found.kind === 'empty') createWal(disk, found, IDENTITY, options, onOpen);
  else openWal(disk, found, options, onOpen);
  while (wal === undefined) expect(disk.step()).toBe(true);
  return wal;
}

export function createEmptyLog(
  options: WalOptions = SMALL_SEGMENTS,
  diskOptions: MemoryDiskOptions = {},
): { disk: MemoryDisk; wal: Wal } {
  const disk = new MemoryDisk(diskOptions);
  const wal = open(disk, options);
  disk.settle();
  return { disk, wal };
}

/** Appends entries and waits for completion. Throws if the log reports an error. */
export function append(disk: MemoryDisk, wal: Wal, items: readonly LogEntry[], hardState?: HardState): void {
  let outcome: { error: Error | undefined } | undefined;
  wal.append(items, hardState, (error) => {
    outcome = { error };
  });
  disk.settle();
  expect(outcome).toBeDefined();
  if (outcome?.error !== undefined) throw outcome.error;
}

export function close(disk: MemoryDisk, wal: Wal): void {
  let closed = false;
  wal.close((error) => {
    if (error !== undefined) throw error;
    closed = true;
  });
  disk.settle();
  expect(closed).toBe(true);
}

/** Formats entries as strings, so that a failure shows a readable diff. */
export function formatEntries(items: readonly LogEntry[]): string[] {
  return items.map(({ index, term, type, data }) => `${index}/${term}/${type}/${Buffer.from(data).toString('hex')}`);
}

export const ALL_SURVIVE = () => true;
export const NONE_SURVIVE = () => false;

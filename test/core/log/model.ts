/**
 * A model of what a log must contain after any crash: the sequence of states produced by its calls, and which states
 * are acknowledged.
 */
import { expect } from 'vitest';
import type { RecoveryResult } from '../../../core/log/recover.ts';
import type { Wal } from '../../../core/log/wal.ts';
import type { Prng } from '../../../core/util/prng.ts';
import type { HardState, LogEntry } from '../../../core/wire/stored.ts';
import type { MemoryDisk } from '../../support/memory-disk.ts';
import { entry, expectRecovered, formatEntries, makeHardState, open } from './harness.ts';

interface State {
  readonly baseIndex: number;
  readonly baseTerm: number;
  /** Entries from baseIndex + 1 onward, including released entries. */
  readonly entries: readonly LogEntry[];
  readonly hardState: HardState;
}

function isSameEntry(a: LogEntry, b: LogEntry): boolean {
  return a.index === b.index && a.term === b.term && a.type === b.type && Buffer.compare(a.data, b.data) === 0;
}

/** Drives a log with random calls and tracks every state that it may legally recover to. */
export class WalDriver {
  disk: MemoryDisk;
  wal: Wal;
  /** True once the test has injected a disk failure. */
  hasInjectedFailure = false;
  readonly #random: Prng;
  readonly #segmentBytes: number;
  readonly #entryBytesMax: number;
  #states: State[] = [{ baseIndex: 0, baseTerm: 0, entries: [], hardState: makeHardState(0, 0, 0n) }];
  /** Position in #states of the last acknowledged state. */
  #acknowledgedPosition = 0;
  #releasedIndex = 0;

  constructor(disk: MemoryDisk, segmentBytes: number, random: Prng, entryBytesMax = 300) {
    this.disk = disk;
    this.#entryBytesMax = entryBytesMax;
    this.#segmentBytes = segmentBytes;
    this.#random = random;
    this.wal = open(disk, { segmentBytes });
  }

  get last(): State {
    return this.#states.at(-1)!;
  }

  get lastIndex(): number {
    return this.last.baseIndex + this.last.entries.length;
  }

  /** Makes one random call to the log. */
  randomStep(): void {
    const roll = this.#random.int(20);
    if (roll < 12) this.#append(this.lastIndex + 1);
    else if (roll < 14) this.#overwrite();
    else if (roll < 15) this.#vote();
    else if (roll < 17) this.#commit();
    else if (roll < 19) this.#release();
    else if (this.#random.int(8) === 0) this.#reset();
  }

  #append(from: number): void {
    const { baseIndex, baseTerm, entries, hardState } = this.last;
    const kept = entries.slice(0, from - baseIndex - 1);
    const newTerm = from <= this.lastIndex || this.#random.int(6) === 0;
    const prevTerm = kept.at(-1)?.term ?? baseTerm;
    const term = newTerm ? Math.max(hardState.term, prevTerm, entries.at(-1)?.term ?? 0) + 1 : Math.max(prevTerm, 1);
    const count = 1 + this.#random.int(4);
    const added = Array.from({ length: count }, (_, i) => entry(from + i, term, this.#random.int(this.#entryBytesMax)));
    const next = makeHardState(Math.max(term, hardState.term), hardState.commit, hardState.vote);
    this.#call({ baseIndex, baseTerm, entries: [...kept, ...added], hardState: next }, (done) =>
      this.wal.append(added, next.term === hardState.term ? undefined : next, done),
    );
  }

  #overwrite(): void {
    // Raft never overwrites an applied entry, even if the log did not record its commit.
    const first = Math.max(this.last.hardState.commit, this.last.baseIndex, this.#releasedIndex) + 1;
    if (first <= this.lastIndex) this.#append(first + this.#random.int(this.lastIndex - first + 1));
  }

  #vote(): void {
    const { hardState } = this.last;
    const next = makeHardState(hardState.term + 1, hardState.commit, BigInt(this.#random.int(5)));
    this.#call({ ...this.last, hardState: next }, (done) => this.wal.append([], next, done));
  }

  #commit(): void {
    const { hardState } = this.last;
    const commit = hardState.commit + this.#random.int(this.lastIndex - hardState.commit + 1);
    const next = { ...hardState, commit };
    this.#call({ ...this.last, hardState: next }, (done) => this.wal.append([], next, done));
  }

  #release(): void {
    const { commit } = this.last.hardState;
    // As in the real node, only durable entries are applied, and only applied entries are released.
    const durable = this.#states[this.#acknowledgedPosition]!;
    this.#releasedIndex = Math.max(this.#releasedIndex, Math.min(commit, durable.baseIndex + durable.entries.length));
    this.wal.release(Math.min(this.#releasedIndex, this.lastIndex));
  }

  #reset(): void {
    const { hardState } = this.last;
    const baseIndex = this.lastIndex + this.#random.int(10);
    const baseTerm = Math.max(hardState.term, this.last.entries.at(-1)?.term ?? 0, 1) + this.#random.int(2);
    const next = makeHardState(Math.max(hardState.term, baseTerm), baseIndex);
    this.#call({ baseIndex, baseTerm, entries: [], hardState: next }, (done) =>
      this.wal.reset(baseIndex, baseTerm, next, done),
    );
  }

  #call(state: State, call: (done: (error?: Error) => void) => void): void {
    this.#states.push(state);
    const position = this.#states.length - 1;
    const wal = this.wal;
    call((error) => {
      if (error !== undefined && !this.hasInjectedFailure) throw error;
      if (error === undefined && wal === this.wal)
        this.#acknowledgedPosition = Math.max(this.#acknowledgedPosition, position);
    });
  }

  /** Checks that `image` recovers to one of the legal states, and returns that state's position. */
  check(image: MemoryDisk): number {
    const found = expectRecovered(image);
    for (let i = this.#states.length - 1; i >= this.#acknowledgedPosition; i--) if (this.matches(found, i)) return i;
    const { baseIndex, entries, hardState } = this.#states[this.#acknowledgedPosition]!;
    expect({ entries: formatEntries(found.entries), hardState: found.hardState, first: found.firstIndex }).toEqual({
      entries: formatEntries(entries.slice(Math.max(0, found.prevIndex - baseIndex))),
      hardState,
      first: 'one of the states between acknowledged and asked for',
    });
    return -1;
  }

  /** Whether `found` is the state at `position`. */
  matches(found: RecoveryResult, position: number): boolean {
    const { baseIndex, baseTerm, entries, hardState } = this.#states[position]!;
    const { prevIndex, prevTerm } = found;
    if (prevIndex < baseIndex || prevIndex > Math.max(baseIndex, this.#releasedIndex)) return false;
    const term = prevIndex === baseIndex ? baseTerm : entries[prevIndex - baseIndex - 1]?.term;
    if (term !== prevTerm || found.lastIndex !== baseIndex + entries.length) return false;
    const { term: raftTerm, vote, commit } = found.hardState;
    if (raftTerm !== hardState.term || vote !== hardState.vote || commit > hardState.commit) return false;
    return found.entries.every((item, i) => isSameEntry(item, entries[prevIndex - baseIndex + i]!));
  }

  /** Simulates a process restart from `image`. */
  restart(image: MemoryDisk): void {
    const position = this.check(image);
    const found = expectRecovered(image);
    const state = this.#states[position]!;
    this.#states = [{ ...state, hardState: found.hardState }];
    this.#acknowledgedPosition = 0;
    this.hasInjectedFailure = false;
    this.disk = image;
    this.wal = open(image, { segmentBytes: this.#segmentBytes });
  }
}

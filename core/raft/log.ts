/**
 * The in-memory part of the Raft log, firstIndex..lastIndex, and its cursors. Invariants: applied <= applying <=
 * min(committed, stable), except while a snapshot is being written; stable <= accepted <= lastIndex. "Accepted" entries
 * have been handed to the driver for writing, and "stable" entries are durable on this node. Implements the log rules
 * of figure 2 and performs no I/O.
 */
import { assert } from '../util/assert.ts';
import { EntryType, type LogEntry } from '../wire/stored.ts';
import type { RestoredState } from './config.ts';
import type { SnapshotMetadata } from './messages.ts';

/** Per-entry overhead, counted on top of the entry's data in every size limit. */
export const ENTRY_OVERHEAD_BYTES = 32;

export function measureEntry(entry: LogEntry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

function sumEntryBytes(entries: readonly LogEntry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += measureEntry(entry);
  return bytes;
}

/** A pending write. Once it is complete, the log on disk matches this one up to `lastIndex`. */
interface LogWrite {
  sequence: number;
  lastIndex: number;
}

export class RaftLog {
  /** #entries[i] has index #prevIndex + 1 + i. */
  #entries: LogEntry[];
  #prevIndex: number;
  #prevTerm: number;
  #bytes: number;
  #committedIndex: number;
  #applyingIndex: number;
  #appliedIndex: number;
  #acceptedIndex: number;
  #stableIndex: number;
  #pendingWrites: LogWrite[] = [];
  /** Indexes of the unapplied configuration changes. */
  #confChangeIndexes: number[] = [];
  /** A received snapshot that is not durable yet. `sequence` is 0 until it is handed to the driver. */
  #snapshot: { snapshot: SnapshotMetadata; sequence: number } | undefined;

  constructor(restored: RestoredState) {
    this.#entries = restored.entries.slice();
    this.#prevIndex = restored.firstIndex - 1;
    this.#prevTerm = restored.prevTerm;
    this.#bytes = sumEntryBytes(this.#entries);
    this.#appliedIndex = this.#applyingIndex = restored.appliedIndex;
    // An applied entry was committed, even if the hard state had not been written since.
    this.#committedIndex = Math.max(restored.hardState?.commit ?? 0, restored.appliedIndex);
    for (const { index, type } of this.#entries)
      if (type === EntryType.values.CONF_CHANGE && index > this.#appliedIndex) this.#confChangeIndexes.push(index);
    this.#acceptedIndex = this.#stableIndex = this.lastIndex;
  }

  get firstIndex(): number {
    return this.#prevIndex + 1;
  }
  get lastIndex(): number {
    return this.#prevIndex + this.#entries.length;
  }
  get lastTerm(): number {
    return this.#entries.length === 0 ? this.#prevTerm : this.#entries[this.#entries.length - 1]!.term;
  }
  get committed(): number {
    return this.#committedIndex;
  }
  get applied(): number {
    return this.#appliedIndex;
  }
  get stable(): number {
    return this.#stableIndex;
  }
  /** Total size of the in-memory entries. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The term of entry `index`, or `undefined` when it is compacted or beyond the end. The term of entry firstIndex - 1
   * is kept.
   */
  term(index: number): number | undefined {
    if (index === this.#prevIndex) return this.#prevTerm;
    return this.#entries[index - this.#prevIndex - 1]?.term;
  }

  /** The entry at `index`, which must be in memory. */
  entry(index: number): LogEntry {
    const entry = this.#entries[index - this.#prevIndex - 1];
    assert(entry !== undefined, 'raft log: the entry is not in memory');
    return entry;
  }

  /** Returns entries `from`..`to` inclusive, up to `bytesMax` but always at least one entry. */
  slice(from: number, to: number, bytesMax: number): LogEntry[] {
    if (from > to) return [];
    assert(from > this.#prevIndex && to <= this.lastIndex, 'raft log: slice outside the log');
    const start = from - this.#prevIndex - 1;
    const stop = to - this.#prevIndex;
    let end = start;
    for (let bytes = 0; end < stop; end++) {
      bytes += measureEntry(this.#entries[end]!);
      if (bytes > bytesMax && end > start) break;
    }
    return this.#entries.slice(start, end);
  }

  /** Total size of entries `from`..`to` inclusive. */
  bytesBetween(from: number, to: number): number {
    let bytes = 0;
    for (let index = from; index <= to; index++) bytes += measureEntry(this.entry(index));
    return bytes;
  }

  /** Whether a log that ends with (`index`, `term`) is at least as up to date as this one (5.4.1). */
  isUpToDate(index: number, term: number): boolean {
    return term > this.lastTerm || (term === this.lastTerm && index >= this.lastIndex);
  }

  /** Whether a log that ends with (`index`, `term`) is more up to date than this one. */
  isBehind(index: number, term: number): boolean {
    return this.isUpToDate(index, term) && (term > this.lastTerm || index > this.lastIndex);
  }

  // ---- appending

  /** Appends entries of this node's own term (leader only; 5.3: a leader never overwrites its log). */
  append(entry: LogEntry): void {
    assert(entry.index === this.lastIndex + 1 && entry.term >= this.lastTerm, 'raft log: append out of order');
    this.#entries.push(entry);
    this.#bytes += measureEntry(entry);
    if (entry.type === EntryType.values.CONF_CHANGE) this.#confChangeIndexes.push(entry.index);
  }

  /**
   * AppendEntries receiver, rules 2 to 4 of figure 2: rejects when the term of entry `prevIndex` is not `prevTerm`,
   * drops conflicting entries, appends new ones. Returns the last index known to match the leader's log, or `undefined`
   * when rejected.
   */
  tryAppend(prevIndex: number, prevTerm: number, entries: readonly LogEntry[]): number | undefined {
    if (this.term(prevIndex) !== prevTerm) return undefined;
    const conflict = entries.findIndex((entry) => this.term(entry.index) !== entry.term);
    if (conflict >= 0) {
      this.#truncate(entries[conflict]!.index);
      for (let i = conflict; i < entries.length; i++) this.append(entries[i]!);
    }
    return prevIndex + entries.length;
  }

  /**
   * Drops entry `index` and all later entries. Pending writes still reach the disk, where later writes replace them.
   */
  #truncate(index: number): void {
    if (index > this.lastIndex) return;
    assert(index > this.#committedIndex, 'raft log: a committed entry must never be overwritten');
    for (const entry of this.#entries.splice(index - this.#prevIndex - 1)) this.#bytes -= measureEntry(entry);
    while ((this.#confChangeIndexes.at(-1) ?? 0) >= index) this.#confChangeIndexes.pop();
    this.#acceptedIndex = Math.min(this.#acceptedIndex, index - 1);
    this.#stableIndex = Math.min(this.#stableIndex, index - 1);
    for (const write of this.#pendingWrites) write.lastIndex = Math.min(write.lastIndex, index - 1);
  }

  /**
   * Finds the last entry at or before `index` whose term is at most `term`. The two logs cannot agree on any later
   * entry (5.3, "the protocol can be optimized"). Term 0 means unknown.
   */
  findConflictByTerm(index: number, term: number): { index: number; term: number } {
    for (let at = Math.min(index, this.lastIndex); at > 0; at--) {
      const localTerm = this.term(at);
      if (localTerm === undefined) return { index: at, term: 0 };
      if (localTerm <= term) return { index: at, term: localTerm };
    }
    return { index: 0, term: 0 };
  }

  // ---- committing and applying

  commitTo(index: number): void {
    if (index <= this.#committedIndex) return;
    assert(index <= this.lastIndex, 'raft log: committed entries are missing: this node lost part of its log');
    this.#committedIndex = index;
  }

  /** The configuration changes that are not applied on this node, in log order. */
  get unappliedConfChanges(): LogEntry[] {
    return this.#confChangeIndexes.map((index) => this.entry(index));
  }

  /** The last unapplied configuration change, if any. */
  get pendingConfChange(): LogEntry | undefined {
    const index = this.#confChangeIndexes.at(-1);
    return index === undefined ? undefined : this.entry(index);
  }

  hasConfChangeUpTo(index: number): boolean {
    return this.#confChangeIndexes.length > 0 && this.#confChangeIndexes[0]! <= index;
  }

  /** Whether a configuration change is committed but not applied on this node. */
  get hasUnappliedConfChange(): boolean {
    return this.hasConfChangeUpTo(this.#committedIndex);
  }

  /**
   * Whether any entries are ready to apply. They must be committed and locally durable, and the previous batch must
   * have been applied.
   */
  get hasNextToApply(): boolean {
    return (
      this.#applyingIndex === this.#appliedIndex &&
      Math.min(this.#committedIndex, this.#stableIndex) > this.#appliedIndex
    );
  }

  /** Returns the next batch to apply. The caller must confirm it with `appliedTo` before requesting another. */
  nextToApply(entriesMax: number, bytesMax: number): LogEntry[] {
    if (!this.hasNextToApply) return [];
    const last = Math.min(this.#committedIndex, this.#stableIndex, this.#appliedIndex + entriesMax);
    const batch = this.slice(this.#appliedIndex + 1, last, bytesMax);
    this.#applyingIndex += batch.length;
    return batch;
  }

  appliedTo(index: number): void {
    // This batch was handed out before a snapshot replaced it.
    if (index <= this.#prevIndex) return;
    assert(index >= this.#appliedIndex && index <= this.#applyingIndex, 'raft log: applied what was not handed out');
    this.#appliedIndex = index;
    while (this.#confChangeIndexes.length > 0 && this.#confChangeIndexes[0]! <= index) this.#confChangeIndexes.shift();
  }

  // ---- writing

  get hasUnaccepted(): boolean {
    return this.#acceptedIndex < this.lastIndex || this.#snapshot?.sequence === 0;
  }

  /** Returns the entries not yet handed to the driver, and assigns them to write `sequence`. */
  accept(sequence: number): LogEntry[] {
    const entries = this.slice(this.#acceptedIndex + 1, this.lastIndex, Infinity);
    if (entries.length > 0) {
      this.#acceptedIndex = this.lastIndex;
      this.#pendingWrites.push({ sequence, lastIndex: this.lastIndex });
    }
    return entries;
  }

  /** Returns the received snapshot, at most once, and assigns it to write `sequence`. Call before `accept`. */
  acceptSnapshot(sequence: number): SnapshotMetadata | undefined {
    if (this.#snapshot?.sequence !== 0) return undefined;
    this.#snapshot.sequence = sequence;
    return this.#snapshot.snapshot;
  }

  /** Marks writes up to `sequence` as durable. */
  markPersisted(sequence: number): void {
    if (this.#snapshot !== undefined && this.#snapshot.sequence > 0 && this.#snapshot.sequence <= sequence) {
      const { index } = this.#snapshot.snapshot;
      this.#snapshot = undefined;
      this.#appliedIndex = index;
      this.#stableIndex = Math.max(this.#stableIndex, index);
    }
    let done = 0;
    while (done < this.#pendingWrites.length && this.#pendingWrites[done]!.sequence <= sequence)
      this.#stableIndex = Math.max(this.#stableIndex, this.#pendingWrites[done++]!.lastIndex);
    if (done > 0) this.#pendingWrites.splice(0, done);
  }

  // ---- compaction (paper section 7)

  /** Drops entries up to and including `index`, which must be applied. Its term is kept. */
  compactTo(index: number): void {
    if (index <= this.#prevIndex) return;
    assert(index <= this.#appliedIndex, 'raft log: only applied entries may be compacted');
    const term = this.term(index)!;
    for (const entry of this.#entries.splice(0, index - this.#prevIndex)) this.#bytes -= measureEntry(entry);
    this.#prevIndex = index;
    this.#prevTerm = term;
  }

  /** Whether a snapshot is being installed and the state machine has not yet reached its index. */
  get hasPendingSnapshot(): boolean {
    return this.#snapshot !== undefined;
  }

  /**
   * InstallSnapshot receiver (figure 13, step 7): discards the log so that it continues after `snapshot`. Pending
   * writes no longer count.
   */
  restore(snapshot: SnapshotMetadata): void {
    const { index, term } = snapshot;
    assert(index > this.#committedIndex, 'raft log: a snapshot must not take committed entries back');
    this.#entries = [];
    this.#bytes = 0;
    this.#prevIndex = index;
    this.#prevTerm = term;
    this.#pendingWrites = [];
    this.#confChangeIndexes = [];
    this.#stableIndex = Math.min(this.#stableIndex, this.#committedIndex);
    this.#committedIndex = this.#acceptedIndex = this.#applyingIndex = index;
    this.#snapshot = { snapshot, sequence: 0 };
  }
}

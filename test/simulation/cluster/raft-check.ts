/**
 * Checks the properties in figure 3 of the Raft paper by observing what members write, send, apply and report. Also
 * checks that votes and acknowledgments are durable before they are sent, and that durable data survives a restart.
 */

import type { RecoveredLog } from '../../../core/node/deps.ts';
import type { RaftNodeStatus } from '../../../core/node/node.ts';
import { type Message, RaftMessageType } from '../../../core/raft/messages.ts';
import { crc32 } from '../../../core/util/crc32.ts';
import { EntryType, type HardState, type LogEntry } from '../../../core/wire/stored.ts';
import { check } from './violation.ts';

const { APPEND, APPEND_RESPONSE, HEARTBEAT, VOTE_RESPONSE } = RaftMessageType.values;
const CHECKER_NAME = 'raft';

/** A member's log as submitted to its disk, and how much of it is durable. */
class LogView {
  prevIndex = 0;
  prevTerm = 0;
  terms: number[] = [];
  /** The configuration changes in the log, oldest first. */
  changes: LogEntry[] = [];
  durableIndex = 0;
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  /** Writes that are not yet durable, oldest first. */
  writes: { lastIndex: number; hardState: HardState | undefined; reset: boolean }[] = [];
  /** The index of the last installed snapshot. The log may not have been reset to it yet. */
  snapshotIndex = -1;
  /** Reset when the member restarts. */
  commitIndex = 0;
  leaderTerm = 0;

  get lastIndex(): number {
    return this.prevIndex + this.terms.length;
  }

  term(index: number): number | undefined {
    if (index === this.prevIndex) return this.prevTerm;
    return this.terms[index - this.prevIndex - 1];
  }

  push(entry: LogEntry): void {
    this.terms.push(entry.term);
    if (entry.type === EntryType.values.CONF_CHANGE) this.changes.push(entry);
  }

  /** Drops the entries from `index` onward. */
  truncate(index: number): void {
    this.terms.length = index - this.prevIndex - 1;
    while (this.changes.length > 0 && this.changes.at(-1)!.index >= index) this.changes.pop();
  }
}

/** An entry seen at a given index in at least one log. */
interface KnownEntry {
  readonly term: number;
  readonly digest: number;
  /** The term of the preceding entry, or `undefined` if unknown. */
  prevTerm: number | undefined;
}

export class RaftCheck {
  readonly #logs = new Map<bigint, LogView>();
  readonly #leadersByTerm = new Map<number, bigint>();
  /** The candidate that each member voted for, keyed by `member/term`. */
  readonly #votes = new Map<string, bigint>();
  /** The entries seen at each index, one per term. */
  readonly #entries: KnownEntry[][] = [];
  /** For each index, the applied entry's term and the current term of the member that first applied it. */
  readonly #appliedEntries: { term: number; seenInTerm: number }[] = [];
  readonly #checksDurability: boolean;

  /** `checksDurability` enables the check that votes and acknowledgments are durable before they are sent. */
  constructor(checksDurability = true) {
    this.#checksDurability = checksDurability;
  }

  /**
   * Records that the member's log was corrupt and is being refilled (core/raft/refill.ts). Its earlier votes no longer
   * count: no candidate that it could vote for again can win with the old vote.
   */
  onLogLost(id: bigint): void {
    this.#logs.delete(id);
    for (const key of this.#votes.keys()) if (key.startsWith(`${id}/`)) this.#votes.delete(key);
  }

  /** Records that the member started with this log. */
  onStart(id: bigint, { entries, prevIndex, prevTerm, hardState }: RecoveredLog): void {
    const previous = this.#logs.get(id);
    const log = new LogView();
    log.prevIndex = prevIndex;
    log.prevTerm = prevTerm;
    for (const entry of entries) {
      this.#checkLogMatching(entry, log.term(entry.index - 1));
      log.push(entry);
    }
    log.durableIndex = log.lastIndex;
    if (hardState !== undefined) log.hardState = hardState;
    if (previous !== undefined && this.#checksDurability) this.#checkNothingLost(id, previous, log);
    this.#logs.set(id, log);
  }

  /** All durable data must survive a restart, unless a snapshot or an in-flight write replaced it. */
  #checkNothingLost(id: bigint, previous: LogView, current: LogView): void {
    const { term, vote } = previous.hardState;
    const same =
      current.hardState.term > term ||
      (current.hardState.term === term && (vote === 0n || current.hardState.vote === vote));
    // Entries of a later term may be on disk without the hard state that was written after them.
    check(
      same || (current.term(current.lastIndex) ?? 0) > term,
      CHECKER_NAME,
      () => `${id} forgot term ${term} and its vote for ${vote}`,
    );
    if (previous.writes.some((write) => write.reset) || current.prevIndex === previous.snapshotIndex) return;
    for (let index = Math.max(previous.prevIndex, current.prevIndex) + 1; index <= previous.durableIndex; index++) {
      check(
        current.term(index) === previous.term(index),
        CHECKER_NAME,
        () => `${id} lost entry ${index}, which was durable`,
      );
    }
    check(
      current.lastIndex >= previous.durableIndex,
      CHECKER_NAME,
      () => `${id} lost entry ${previous.durableIndex}, which was durable`,
    );
  }

  /** Records the start of a write. `onPersisted` must follow for each write, in order. */
  onAppend(id: bigint, entries: readonly LogEntry[], hardState: HardState | undefined): void {
    const log = this.#requireLog(id);
    if (hardState !== undefined) this.#checkHardState(id, log, hardState);
    const first = entries[0];
    if (first !== undefined) {
      check(first.index <= log.lastIndex + 1, CHECKER_NAME, () => `${id} leaves a gap before entry ${first.index}`);
      check(
        first.index > log.prevIndex,
        CHECKER_NAME,
        () => `${id} writes entry ${first.index} into what it has forgotten`,
      );
      log.truncate(first.index);
      log.durableIndex = Math.min(log.durableIndex, first.index - 1);
      for (const write of log.writes) write.lastIndex = Math.min(write.lastIndex, first.index - 1);
    }
    for (const entry of entries) {
      this.#checkLogMatching(entry, log.term(entry.index - 1));
      log.push(entry);
    }
    log.writes.push({ lastIndex: log.lastIndex, hardState, reset: false });
  }

  /** The term must never decrease, and the vote must never change within a term. */
  #checkHardState(id: bigint, log: LogView, { term, vote }: HardState): void {
    const last = log.writes.findLast((write) => write.hardState !== undefined)?.hardState ?? log.hardState;
    const kept = term > last.term || (term === last.term && (last.vote === 0n || last.vote === vote));
    check(
      kept,
      CHECKER_NAME,
      () => `${id} writes term ${term}, vote ${vote} after term ${last.term}, vote ${last.vote}`,
    );
  }

  /** Records that the member installed a snapshot. A log reset follows. */
  onSnapshotAdopted(id: bigint, index: number): void {
    this.#requireLog(id).snapshotIndex = index;
  }

  /**
   * Records that the member is discarding its log and continuing after `index`. `onPersisted` must follow, in write
   * order.
   */
  onReset(id: bigint, index: number, term: number, hardState: HardState): void {
    const log = this.#requireLog(id);
    this.#checkHardState(id, log, hardState);
    const applied = this.#appliedEntries[index];
    check(
      applied?.term === term,
      CHECKER_NAME,
      () => `${id} takes a snapshot at ${index}/${term}, applied: ${applied?.term}`,
    );
    log.prevIndex = index;
    log.prevTerm = term;
    log.terms = [];
    log.changes = [];
    log.writes.push({ lastIndex: index, hardState, reset: true });
  }

  /** Records that the member's oldest pending write is durable. */
  onPersisted(id: bigint): void {
    const log = this.#requireLog(id);
    const write = log.writes.shift();
    check(write !== undefined, CHECKER_NAME, () => `${id}: the disk confirmed a write that was never requested`);
    log.durableIndex = Math.max(log.durableIndex, write.lastIndex);
    if (write.hardState !== undefined) log.hardState = write.hardState;
  }

  onSend(message: Message): void {
    const { type, from, to, term } = message;
    if (type === APPEND || type === HEARTBEAT) this.#checkElectionSafety(from, term);
    if (message.reject) return;
    const log = this.#requireLog(from);
    if (type === VOTE_RESPONSE) {
      const previousVote = this.#votes.get(`${from}/${term}`);
      check(
        previousVote === undefined || previousVote === to,
        CHECKER_NAME,
        () => `${from} voted in term ${term} for ${previousVote} and ${to}`,
      );
      this.#votes.set(`${from}/${term}`, to);
      if (!this.#checksDurability) return;
      const durable = log.hardState.term > term || (log.hardState.term === term && log.hardState.vote === to);
      check(durable, CHECKER_NAME, () => `${from} gave ${to} its vote of term ${term} before that was durable`);
    } else if (type === APPEND_RESPONSE && this.#checksDurability) {
      const { index } = message;
      check(
        index <= log.durableIndex,
        CHECKER_NAME,
        () => `${from} confirmed entry ${index}, durable: ${log.durableIndex}`,
      );
    }
  }

  /** Records that the member applied entry `index`. */
  onApply(id: bigint, index: number, term: number, nodeTerm: number): void {
    const previous = this.#appliedEntries[index];
    if (previous !== undefined) {
      check(
        previous.term === term,
        CHECKER_NAME,
        () => `entry ${index}: ${id} applied term ${term}, another ${previous.term}`,
      );
      return;
    }
    this.#appliedEntries[index] = { term, seenInTerm: nodeTerm };
    for (const [leader, log] of this.#logs)
      if (log.leaderTerm > nodeTerm) this.#checkLeaderCompleteness(leader, log, index);
  }

  /** Checks the status that a member reports after each task. */
  status(status: RaftNodeStatus): void {
    const log = this.#requireLog(status.id);
    const { id, term, commitIndex, appliedIndex } = status;
    check(
      commitIndex >= log.commitIndex,
      CHECKER_NAME,
      () => `${id}: commit went from ${log.commitIndex} to ${commitIndex}`,
    );
    check(appliedIndex <= commitIndex, CHECKER_NAME, () => `${id} applied ${appliedIndex}, committed ${commitIndex}`);
    log.commitIndex = commitIndex;
    const leaderTerm = status.isLeader ? term : 0;
    if (leaderTerm === log.leaderTerm) return;
    log.leaderTerm = leaderTerm;
    if (leaderTerm === 0) return;
    this.#checkElectionSafety(id, term);
    for (let index = log.prevIndex + 1; index < this.#appliedEntries.length; index++) {
      if (this.#appliedEntries[index]!.seenInTerm < term) this.#checkLeaderCompleteness(id, log, index);
    }
  }

  /** Records that the member crashed. */
  onCrash(id: bigint): void {
    this.#requireLog(id).leaderTerm = 0;
  }

  get terms(): number {
    return this.#leadersByTerm.size;
  }

  /** Returns the configuration changes after `index` from all logs. */
  listChangesAfter(index: number): LogEntry[] {
    const changes = [...this.#logs.values()].flatMap((log) => log.changes.filter((entry) => entry.index > index));
    return changes.sort((a, b) => a.index - b.index);
  }

  #requireLog(id: bigint): LogView {
    const log = this.#logs.get(id);
    check(log !== undefined, CHECKER_NAME, () => `${id} acts before it has started`);
    return log;
  }

  /** Election Safety: at most one leader per term. */
  #checkElectionSafety(id: bigint, term: number): void {
    const other = this.#leadersByTerm.get(term);
    check(other === undefined || other === id, CHECKER_NAME, () => `${other} and ${id} both lead in term ${term}`);
    this.#leadersByTerm.set(term, id);
  }

  /** Log Matching: entries with the same index and term are identical, as are all preceding entries. */
  #checkLogMatching({ index, term, type, data }: LogEntry, prevTerm: number | undefined): void {
    const digest = crc32(data) ^ type;
    this.#entries[index] ??= [];
    const entriesAtIndex = this.#entries[index];
    const known = entriesAtIndex.find((entry) => entry.term === term);
    if (known === undefined) {
      entriesAtIndex.push({ term, digest, prevTerm });
      return;
    }
    check(known.digest === digest, CHECKER_NAME, () => `two different entries ${index} of term ${term}`);
    known.prevTerm ??= prevTerm;
    const same = prevTerm === undefined || known.prevTerm === prevTerm;
    check(same, CHECKER_NAME, () => {
      return `entry ${index}/${term} follows an entry of term ${known.prevTerm} here and of ${prevTerm} there`;
    });
  }

  /** Leader Completeness: a leader has every entry committed in an earlier term. */
  #checkLeaderCompleteness(leader: bigint, log: LogView, index: number): void {
    if (index <= log.prevIndex) return;
    const { term } = this.#appliedEntries[index]!;
    check(log.term(index) === term, CHECKER_NAME, () => {
      return `leader ${leader} of term ${log.leaderTerm} lacks entry ${index} of term ${term}, which was applied`;
    });
  }
}

/**
 * Tracks pending linearizable reads through three stages: queued for a ReadIndex round, in the open round, and waiting
 * for their index to be applied. Many reads share one round (dissertation 6.4.1). Every `done` is called exactly once.
 */
import { type RosterError, rosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';

export type ReadCallback = (error?: RosterError) => void;

/** Receives the read index requested on behalf of another member, which then waits until it has applied that index. */
export type ReadIndexCallback = (index: number) => void;

/** Reads that arrive between two ticks share a deadline. */
interface ReadGroup {
  readonly deadlineTick: number;
  readonly dones: ReadCallback[];
}

function completeAll(groups: readonly ReadGroup[], error?: RosterError): void {
  for (const { dones } of groups) for (const done of dones) done(error);
}

export class Reads {
  readonly #pendingMax: number;
  #count = 0;
  #queuedGroups: ReadGroup[] = [];
  /**
   * Reads from other members. Those members retry their queries, so these reads have no deadline and get no response on
   * failure.
   */
  #queuedRemoteReads: ReadIndexCallback[] = [];
  #round: { context: bigint; groups: ReadGroup[]; remoteReads: ReadIndexCallback[] } | undefined;
  /** In index order. */
  #confirmedRounds: { index: number; groups: ReadGroup[] }[] = [];
  #lastContext = 0n;
  /** The number of reads that failed before their index was known or applied. */
  failed = 0;
  /** The number of rounds that got no response and had to be retried. */
  retriedRounds = 0;

  constructor(readsPendingMax: number) {
    this.#pendingMax = readsPendingMax;
  }

  get count(): number {
    return this.#count;
  }

  get isFull(): boolean {
    return this.#count >= this.#pendingMax;
  }

  /** Queues a read that needs a ReadIndex round. */
  enqueue(done: ReadCallback, deadlineTick: number): void {
    this.#count++;
    const last = this.#queuedGroups.at(-1);
    if (last?.deadlineTick === deadlineTick) last.dones.push(done);
    else this.#queuedGroups.push({ deadlineTick, dones: [done] });
  }

  /** Queues a read from another member, which needs only the index. */
  enqueueRemote(done: ReadIndexCallback): void {
    if (this.#queuedRemoteReads.length < this.#pendingMax) this.#queuedRemoteReads.push(done);
  }

  /** Adds a read whose index is already known. */
  waitApplied(index: number, done: ReadCallback, deadlineTick: number): void {
    this.#count++;
    const last = this.#confirmedRounds.at(-1);
    assert(last === undefined || last.index <= index, 'reads: the commit index went back');
    const group = last?.index === index ? last.groups.at(-1) : undefined;
    if (group?.deadlineTick === deadlineTick) group.dones.push(done);
    else this.#confirmedRounds.push({ index, groups: [{ deadlineTick, dones: [done] }] });
  }

  /** Whether reads are waiting and no round is open. */
  get needsRound(): boolean {
    return this.#round === undefined && (this.#queuedGroups.length > 0 || this.#queuedRemoteReads.length > 0);
  }

  /** Starts a round with all queued reads, unless a round is already open. Returns the round's unique context. */
  beginRound(): bigint | undefined {
    if (!this.needsRound) return undefined;
    this.#round = { context: ++this.#lastContext, groups: this.#queuedGroups, remoteReads: this.#queuedRemoteReads };
    this.#queuedGroups = [];
    this.#queuedRemoteReads = [];
    return this.#round.context;
  }

  /** Confirms the open round. Its reads complete once `index` is applied. */
  confirmRound(context: bigint, index: number): void {
    if (this.#round?.context !== context) return;
    const { groups, remoteReads } = this.#round;
    this.#round = undefined;
    if (groups.length > 0) this.#confirmedRounds.push({ index, groups });
    for (const done of remoteReads) done(index);
  }

  /**
   * Abandons the open round if it matches `context`, and requeues its local reads for the next round. Other members
   * retry their own queries.
   */
  retryRound(context = this.#round?.context): void {
    if (this.#round === undefined || this.#round.context !== context) return;
    this.#queuedGroups = [...this.#round.groups, ...this.#queuedGroups];
    this.#round = undefined;
    this.retriedRounds++;
  }

  rejectAll(error: RosterError): void {
    const groups = [...this.#confirmedRounds.flatMap((confirmed) => confirmed.groups), ...(this.#round?.groups ?? [])];
    groups.push(...this.#queuedGroups);
    this.#confirmedRounds = [];
    this.#round = undefined;
    this.#queuedGroups = [];
    this.#queuedRemoteReads = [];
    this.#complete(groups, error);
  }

  /** Completes the reads whose index has been applied. */
  onApplied(appliedIndex: number): void {
    let readyCount = 0;
    while (readyCount < this.#confirmedRounds.length && this.#confirmedRounds[readyCount]!.index <= appliedIndex)
      readyCount++;
    if (readyCount === 0) return;
    for (const { groups } of this.#confirmedRounds.splice(0, readyCount)) this.#complete(groups);
  }

  /** Fails every read past its deadline with Timeout. */
  expire(tick: number): void {
    const expired: ReadGroup[] = [];
    const removeExpired = (groups: ReadGroup[]): ReadGroup[] => {
      for (const group of groups) if (group.deadlineTick <= tick) expired.push(group);
      return groups.filter((group) => group.deadlineTick > tick);
    };
    this.#queuedGroups = removeExpired(this.#queuedGroups);
    if (this.#round !== undefined) this.#round.groups = removeExpired(this.#round.groups);
    for (const confirmed of this.#confirmedRounds) confirmed.groups = removeExpired(confirmed.groups);
    if (expired.length > 0) this.#complete(expired, rosterError('Timeout'));
  }

  #complete(groups: readonly ReadGroup[], error?: RosterError): void {
    for (const { dones } of groups) {
      this.#count -= dones.length;
      if (error !== undefined) this.failed += dones.length;
    }
    completeAll(groups, error);
  }
}

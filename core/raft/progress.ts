/**
 * The leader's view of one member's log (paper figure 2, nextIndex and matchIndex; etcd's tracker.Progress), and
 * whether the leader may currently send to it. `probe`: sends one APPEND at a time to find where the logs match.
 * `replicate`: pipelines entries without waiting for acknowledgments. `snapshotting`: the driver is streaming a
 * snapshot.
 */
import { Inflights } from './inflights.ts';
import { NO_INCARNATION } from './refill.ts';

export type ProgressState = 'probe' | 'replicate' | 'snapshotting';

export class Progress {
  readonly id: bigint;
  readonly inflights: Inflights;
  state: ProgressState = 'probe';
  /** The member's log durably matches the leader's up to this index. */
  match = 0;
  /**
   * The last committed entry that the member has ever acknowledged to this node. Unlike `match`, it survives term
   * changes: a member whose log ends earlier has lost data.
   */
  ackedCommit = 0;
  /** The next entry to send. */
  next = 1;
  /** The commit index last sent with entries. */
  sentCommit = 0;
  /** Whether sending is paused until the member responds to the last message or the next heartbeat. */
  paused = false;
  /** Whether the member has responded since the last quorum check. */
  recentActive = false;
  /** The last ReadIndex round that the member has acknowledged. */
  readRound = 0;
  /** In `snapshotting`: the last entry included in the snapshot being sent. */
  snapshotIndex = 0;
  /**
   * The incarnation under which the member is refilling its log (refill.ts), or NO_INCARNATION. The member does not
   * count toward any quorum until the refill is complete.
   */
  refilling = NO_INCARNATION;
  /** While refilling: the index of the fence. */
  fenceIndex = 0;

  constructor(id: bigint, inflightAppendsMax: number, inflightBytesMax: number) {
    this.id = id;
    this.inflights = new Inflights(inflightAppendsMax, inflightBytesMax);
  }

  /** Resets for a new term. The first guess is that the member's log is as long as the leader's (figure 2, Leaders). */
  reset(lastIndex: number, committed: number): void {
    this.ackedCommit = Math.max(this.ackedCommit, Math.min(this.effectiveMatch, committed));
    this.match = 0;
    this.sentCommit = 0;
    this.next = lastIndex + 1;
    this.recentActive = false;
    this.readRound = 0;
    this.refilling = NO_INCARNATION;
    this.#enterState('probe');
  }

  /** The match index used for commits and for choosing a successor: `match`, or 0 during a refill. */
  get effectiveMatch(): number {
    return this.refilling === NO_INCARNATION ? this.match : 0;
  }

  /**
   * Resets progress for a member that has lost its log and is refilling it under `incarnation`. Only the next index to
   * try is known.
   */
  beginRefill(incarnation: bigint, fence: number, next: number): void {
    this.refilling = incarnation;
    this.fenceIndex = fence;
    this.ackedCommit = 0;
    this.match = 0;
    this.next = next;
    this.sentCommit = 0;
    this.#enterState('probe');
  }

  /** Ends the refill. The member's responses count again from now on. */
  endRefill(): void {
    this.refilling = NO_INCARNATION;
    this.match = 0;
  }

  becomeProbe(): void {
    this.next = this.match + 1;
    this.#enterState('probe');
  }

  becomeReplicate(): void {
    this.next = this.match + 1;
    this.#enterState('replicate');
  }

  /** Marks a snapshot as in flight. Nothing else is sent until the driver reports the result. */
  becomeSnapshotting(index: number): void {
    this.#enterState('snapshotting');
    this.snapshotIndex = index;
    this.paused = true;
  }

  /**
   * Called when the driver has sent the snapshot or failed to. Sending stays paused until the member responds to the
   * snapshot or to the next heartbeat.
   */
  onSnapshotSent(ok: boolean): void {
    const { snapshotIndex } = this;
    this.becomeProbe();
    if (ok) this.next = Math.max(this.next, snapshotIndex + 1);
    this.paused = true;
  }

  #enterState(state: ProgressState): void {
    this.state = state;
    this.snapshotIndex = 0;
    this.paused = false;
    this.inflights.reset();
  }

  /** Records a sent APPEND with `count` entries totaling `bytes`. */
  recordSent(count: number, bytes: number): void {
    if (count === 0) return;
    if (this.state === 'probe') {
      this.paused = true;
      return;
    }
    this.next += count;
    this.inflights.add(this.next - 1, bytes);
    this.paused = this.inflights.full;
  }

  /** Records that the member has every entry up to `index`. Returns false if that was already known. */
  recordAck(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    if (this.state !== 'snapshotting') this.paused = false;
    return true;
  }

  /**
   * Records that the member rejected the entries after `index`. `hint` is the last index at which its log may match
   * (5.3: nextIndex is decremented). Returns false if the rejection is stale.
   */
  recordRejection(index: number, hint: number): boolean {
    if (this.state === 'snapshotting') return false;
    if (this.state === 'replicate') {
      if (index <= this.match) return false;
      this.becomeProbe();
      return true;
    }
    if (this.next - 1 !== index) return false;
    this.next = Math.max(Math.min(index, hint + 1), this.match + 1);
    this.paused = false;
    return true;
  }
}

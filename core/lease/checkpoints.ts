/**
 * Checkpoints periodically replicate the remaining TTL of long leases, so that a new leader does not reset them to
 * their full TTL. This file decides what the leader proposes and tracks which proposals might be in the log. Until a
 * renewal reaches the log, the leader promises only the minimum TTL that any future leader would grant.
 */
import { assert } from '../util/assert.ts';
import type { LeaseCheckpoint } from '../wire/stored.ts';

/** The checkpoint interval. Only leases with a longer TTL are checkpointed (etcd: leaseCheckpointInterval). */
export const CHECKPOINT_INTERVAL_MS = 300_000;
/**
 * If a renewal does not reach the log, the next renewal proposes it again, but only after this delay. Matches etcd's
 * request timeout.
 */
export const RESET_RETRY_MS = 7_000;
/** Maximum number of leases examined per `take` call. */
export const CHECKPOINT_SCAN_MAX = 2_000;
/** Maximum number of in-flight proposals tracked per lease. Beyond this, they are merged into one. */
export const IN_FLIGHT_PROPOSALS_MAX = 8;

export interface CheckpointedLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** Remaining seconds as of the last applied checkpoint; 0 means the full TTL. */
  readonly checkpointSeconds: number;
  readonly expiresAtMs: number;
}

/** A proposed checkpoint that has not been applied yet. */
interface CheckpointProposal {
  seconds: number;
  atMs: number;
}

export class Checkpoints<Lease extends CheckpointedLease> {
  readonly #intervalMs: number;
  /** Maps each long lease to the time its remaining TTL was last replicated or reset, oldest first. */
  readonly #lastCheckpointMsByLease = new Map<Lease, number>();
  /** Renewed leases for which the log still records a shorter TTL. */
  readonly #pendingResets = new Set<Lease>();
  /** In proposal order, which is also log order. */
  readonly #inFlight = new Map<Lease, CheckpointProposal[]>();

  constructor(intervalMs: number) {
    assert(intervalMs > 0, 'the checkpoint interval must be above 0');
    this.#intervalMs = intervalMs;
  }

  /**
   * Called when this node gains or loses leadership. By then, its earlier proposals have either been applied or never
   * will be.
   */
  clear(): void {
    this.#lastCheckpointMsByLease.clear();
    this.#pendingResets.clear();
    this.#inFlight.clear();
  }

  /** Starts tracking `lease` on the leader. */
  track(lease: Lease, nowMs: number): void {
    if (this.#isLong(lease)) this.#lastCheckpointMsByLease.set(lease, nowMs);
  }

  /** Stops tracking a revoked lease. */
  untrack(lease: Lease): void {
    this.#lastCheckpointMsByLease.delete(lease);
    this.#pendingResets.delete(lease);
    this.#inFlight.delete(lease);
  }

  /** Records a renewal that the log must reflect. Returns the TTL, in seconds, that can already be guaranteed. */
  onRenewed(lease: Lease, nowMs: number): number {
    // Fast path: nearly all leases are short and have no checkpoints.
    if (!this.#isLong(lease) && lease.checkpointSeconds === 0) return lease.ttlSeconds;
    this.#lastCheckpointMsByLease.delete(lease);
    this.track(lease, nowMs);
    const seconds = this.guaranteedSeconds(lease);
    if (seconds < lease.ttlSeconds && !this.#isResetInFlight(lease, nowMs)) this.#pendingResets.add(lease);
    return seconds;
  }

  /** Returns the minimum TTL that a future leader would grant the lease. */
  guaranteedSeconds(lease: Lease): number {
    let least = lease.checkpointSeconds > 0 ? lease.checkpointSeconds : lease.ttlSeconds;
    for (const { seconds } of this.#inFlight.get(lease) ?? []) if (seconds > 0) least = Math.min(least, seconds);
    return least;
  }

  /**
   * Called when one of this leader's checkpoints is applied. Earlier proposals have been either applied or rejected.
   */
  onApplied(lease: Lease, seconds: number): void {
    const proposed = this.#inFlight.get(lease);
    const at = proposed?.findIndex((each) => each.seconds === seconds) ?? -1;
    if (proposed === undefined || at < 0) return;
    proposed.splice(0, at + 1);
    if (proposed.length === 0) this.#inFlight.delete(lease);
  }

  /**
   * Returns up to `limit` checkpoints to propose. Renewals come first, because a client might be waiting for the full
   * TTL.
   */
  take(limit: number, nowMs: number): LeaseCheckpoint[] {
    const taken: LeaseCheckpoint[] = [];
    for (const lease of this.#pendingResets) {
      if (taken.length >= limit) return taken;
      this.#pendingResets.delete(lease);
      taken.push(this.#propose(lease, 0, nowMs));
    }
    let scanned = 0;
    for (const [lease, measuredMs] of this.#lastCheckpointMsByLease) {
      if (taken.length >= limit || scanned++ === CHECKPOINT_SCAN_MAX || measuredMs + this.#intervalMs > nowMs) break;
      this.#lastCheckpointMsByLease.delete(lease);
      const leftMs = lease.expiresAtMs - nowMs;
      if (leftMs <= 0) continue;
      // With less than one interval left, another checkpoint is not worth a log entry.
      if (leftMs > this.#intervalMs) this.#lastCheckpointMsByLease.set(lease, nowMs);
      const seconds = Math.ceil(leftMs / 1000);
      if (seconds < this.guaranteedSeconds(lease)) taken.push(this.#propose(lease, seconds, nowMs));
    }
    return taken;
  }

  #isLong(lease: Lease): boolean {
    return lease.ttlSeconds * 1000 > this.#intervalMs;
  }

  /** Whether a reset to the full TTL is in flight. */
  #isResetInFlight(lease: Lease, nowMs: number): boolean {
    const last = this.#inFlight.get(lease)?.at(-1);
    return last !== undefined && last.seconds === 0 && last.atMs + RESET_RETRY_MS > nowMs;
  }

  #propose(lease: Lease, seconds: number, atMs: number): LeaseCheckpoint {
    const proposed = this.#inFlight.get(lease) ?? [];
    if (proposed.length === IN_FLIGHT_PROPOSALS_MAX) {
      const least = this.guaranteedSeconds(lease);
      proposed.length = 0;
      if (least < lease.ttlSeconds) proposed.push({ seconds: least, atMs });
    }
    proposed.push({ seconds, atMs });
    this.#inFlight.set(lease, proposed);
    return { ID: lease.id, remaining_TTL: seconds };
  }
}

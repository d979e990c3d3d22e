/**
 * The leader's periodic lease maintenance: revokes expired leases through the log, with rate and concurrency limits,
 * and checkpoints the remaining TTL of long leases. Failed proposals are dropped, because the state machine reports
 * those leases again.
 */
import type { LeaseCheckpoint } from '../wire/stored.ts';
import type { NodeLimits } from './world.ts';

/** Maximum number of checkpoints in one entry (etcd: leaseCheckpointBatchSize). */
const CHECKPOINTS_PER_ENTRY_MAX = 1000;

export interface LeaseDutiesWorld {
  expired(limit: number): bigint[];
  /** Returns the leases whose remaining TTL is due to be replicated. */
  checkpoints(limit: number): LeaseCheckpoint[];
  /** Proposes the revocation, for the current term only. Calls `done` regardless of the outcome. */
  revoke(lease: bigint, done: () => void): void;
  checkpoint(checkpoints: LeaseCheckpoint[], done: () => void): void;
}

export class LeaseDuties {
  readonly #limits: NodeLimits;
  readonly #world: LeaseDutiesWorld;
  readonly #perTickMax: number;
  #queue: bigint[] = [];
  #inFlight = 0;
  #checkpointing = false;
  /** The number of revocations proposed. */
  expired = 0;

  constructor(limits: NodeLimits, tickMs: number, world: LeaseDutiesWorld) {
    this.#limits = limits;
    this.#world = world;
    this.#perTickMax = Math.max(1, Math.floor((limits.revokesPerSecondMax * tickMs) / 1000));
  }

  /** Called on every tick while this node is the leader. */
  tick(): void {
    const room = this.#perTickMax - this.#queue.length;
    if (room > 0) this.#queue.push(...this.#world.expired(room));
    this.#pump();
    this.#checkpoint();
  }

  /** Called when this node loses leadership. The next leader takes over the queued revocations. */
  clear(): void {
    this.#queue = [];
  }

  #checkpoint(): void {
    if (this.#checkpointing) return;
    const checkpoints = this.#world.checkpoints(CHECKPOINTS_PER_ENTRY_MAX);
    if (checkpoints.length === 0) return;
    this.#checkpointing = true;
    this.#world.checkpoint(checkpoints, () => {
      this.#checkpointing = false;
    });
  }

  #pump(): void {
    while (this.#queue.length > 0 && this.#inFlight < this.#limits.revokesInFlightMax) {
      this.#inFlight++;
      this.expired++;
      this.#world.revoke(this.#queue.shift()!, () => {
        this.#inFlight--;
        this.#pump();
      });
    }
  }
}

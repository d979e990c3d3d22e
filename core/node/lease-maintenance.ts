/**
 * The leader's periodic lease maintenance: revokes expired leases through the log, with rate and concurrency limits,
 * and checkpoints the remaining TTL of long leases. Failed proposals are dropped, because the state machine reports
 * those leases again.
 */
import type { LeaseCheckpoint } from '../wire/stored.ts';
import type { NodeLimits } from './deps.ts';

/** Maximum number of checkpoints in one entry (etcd: leaseCheckpointBatchSize). */
const CHECKPOINTS_PER_ENTRY_MAX = 1000;

export interface LeaseMaintenanceDeps {
  listExpired(limit: number): bigint[];
  /** Returns the leases whose remaining TTL is due to be replicated. */
  listDueCheckpoints(limit: number): LeaseCheckpoint[];
  /** Proposes the revocation, for the current term only. Calls `done` regardless of the outcome. */
  revoke(lease: bigint, done: () => void): void;
  checkpoint(checkpoints: LeaseCheckpoint[], done: () => void): void;
}

export class LeaseMaintenance {
  readonly #limits: NodeLimits;
  readonly #deps: LeaseMaintenanceDeps;
  readonly #perTickMax: number;
  #queue: bigint[] = [];
  #inFlight = 0;
  #checkpointing = false;
  /** The number of revocations proposed. */
  expiredCount = 0;

  constructor(limits: NodeLimits, tickMs: number, deps: LeaseMaintenanceDeps) {
    this.#limits = limits;
    this.#deps = deps;
    this.#perTickMax = Math.max(1, Math.floor((limits.revokesPerSecondMax * tickMs) / 1000));
  }

  /** Called on every tick while this node is the leader. */
  tick(): void {
    const capacity = this.#perTickMax - this.#queue.length;
    if (capacity > 0) this.#queue.push(...this.#deps.listExpired(capacity));
    this.#pump();
    this.#checkpoint();
  }

  /** Called when this node loses leadership. The next leader takes over the queued revocations. */
  clear(): void {
    this.#queue = [];
  }

  #checkpoint(): void {
    if (this.#checkpointing) return;
    const checkpoints = this.#deps.listDueCheckpoints(CHECKPOINTS_PER_ENTRY_MAX);
    if (checkpoints.length === 0) return;
    this.#checkpointing = true;
    this.#deps.checkpoint(checkpoints, () => {
      this.#checkpointing = false;
    });
  }

  #pump(): void {
    while (this.#queue.length > 0 && this.#inFlight < this.#limits.revokesInFlightMax) {
      this.#inFlight++;
      this.expiredCount++;
      this.#deps.revoke(this.#queue.shift()!, () => {
        this.#inFlight--;
        this.#pump();
      });
    }
  }
}

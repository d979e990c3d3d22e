/** Counts the snapshots sent to and received from each member, and how long they took, for /metrics. */
import type { SnapshotPhase } from '../../../core/node/deps.ts';
import { DurationHistogram } from './duration-histogram.ts';

export type TransferDirection = 'send' | 'receive';

export interface TransferStats {
  completed: number;
  failed: number;
  /** When the transfer in progress began, on a monotonic clock; undefined if there is none. */
  startedAtMs: number | undefined;
  /** Durations of the completed transfers. */
  readonly duration: DurationHistogram;
}

export class SnapshotTransferMetrics {
  readonly #byPeer = { send: new Map<bigint, TransferStats>(), receive: new Map<bigint, TransferStats>() };

  /** Keyed by peer ID. Contains only peers that have sent or received a snapshot. */
  get(direction: TransferDirection): ReadonlyMap<bigint, Readonly<TransferStats>> {
    return this.#byPeer[direction];
  }

  observe(direction: TransferDirection, peer: bigint, phase: SnapshotPhase): void {
    const transfers = this.#getOrCreate(direction, peer);
    const { startedAtMs } = transfers;
    transfers.startedAtMs = phase === 'begun' ? performance.now() : undefined;
    if (phase === 'failed') transfers.failed++;
    if (phase !== 'complete') return;
    transfers.completed++;
    if (startedAtMs !== undefined) transfers.duration.observe(performance.now() - startedAtMs);
  }

  #getOrCreate(direction: TransferDirection, peer: bigint): TransferStats {
    let transfers = this.#byPeer[direction].get(peer);
    if (transfers === undefined) {
      // etcd's buckets.
      transfers = { completed: 0, failed: 0, startedAtMs: undefined, duration: DurationHistogram.exponential(100, 10) };
      this.#byPeer[direction].set(peer, transfers);
    }
    return transfers;
  }
}

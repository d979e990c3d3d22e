/** Counts the snapshots sent to and received from each member, and how long they took, for /metrics. */
import type { SnapshotPhase } from '../../../core/node/world.ts';
import { DurationHistogram } from './duration-histogram.ts';

export type TransferWay = 'send' | 'receive';

export interface Transfers {
  completed: number;
  failed: number;
  /** When the transfer in progress began, on a monotonic clock; undefined if there is none. */
  beganMs: number | undefined;
  /** Durations of the completed transfers. */
  readonly duration: DurationHistogram;
}

export class SnapshotTransfers {
  readonly #byPeer = { send: new Map<bigint, Transfers>(), receive: new Map<bigint, Transfers>() };

  /** Keyed by peer ID. Contains only peers that have sent or received a snapshot. */
  get(way: TransferWay): ReadonlyMap<bigint, Readonly<Transfers>> {
    return this.#byPeer[way];
  }

  observe(way: TransferWay, peer: bigint, phase: SnapshotPhase): void {
    const transfers = this.#of(way, peer);
    const { beganMs } = transfers;
    transfers.beganMs = phase === 'begun' ? performance.now() : undefined;
    if (phase === 'failed') transfers.failed++;
    if (phase !== 'complete') return;
    transfers.completed++;
    if (beganMs !== undefined) transfers.duration.observe(performance.now() - beganMs);
  }

  #of(way: TransferWay, peer: bigint): Transfers {
    let transfers = this.#byPeer[way].get(peer);
    if (transfers === undefined) {
      // etcd's buckets.
      transfers = { completed: 0, failed: 0, beganMs: undefined, duration: DurationHistogram.doubling(100, 10) };
      this.#byPeer[way].set(peer, transfers);
    }
    return transfers;
  }
}

/** Sends Raft messages, prioritizing those that a member is waiting for. */
import { type Message, MessageType } from '../raft/messages.ts';
import type { Raft } from '../raft/raft.ts';
import type { FollowerRequests } from './follower-requests.ts';
import type { PeerMessage } from './peer-message.ts';
import type { SnapshotTraffic } from './snapshot-traffic.ts';
import type { Transport } from './world.ts';

export interface DeliveryParts {
  readonly transport: Transport;
  readonly raft: Raft;
  readonly followerRequests: FollowerRequests;
  readonly snapshots: SnapshotTraffic;
}

export class Delivery {
  readonly #parts: DeliveryParts;

  constructor(parts: DeliveryParts) {
    this.#parts = parts;
  }

  /**
   * Followers with pending requests among the entries up to `committed` are notified immediately, before this node
   * applies those entries. Other followers learn the commit index with the next entries, which halves the number of
   * frames on both sides.
   */
  send(messages: readonly Message[], committed: number): void {
    const { transport, raft: own, followerRequests, snapshots } = this.#parts;
    const first: PeerMessage[] = [];
    const leaving: PeerMessage[] = [];
    const lingering: PeerMessage[] = [];
    const awaited = own.role === 'leader' ? followerRequests.takeAwaited(committed) : [];
    for (const raft of messages) {
      if (raft.type === MessageType.values.SNAPSHOT) snapshots.offer(raft);
      else {
        const list = awaited.includes(raft.to) ? first : raft.quiet ? lingering : leaving;
        list.push({ from: raft.from, to: raft.to, raft, snapshot: 0n });
      }
    }
    if (first.length > 0) transport.send(first, 'now');
    if (lingering.length > 0) transport.send(lingering, 'linger');
    if (leaving.length > 0) transport.send(leaving);
  }
}

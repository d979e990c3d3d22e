/** Sends Raft messages, prioritizing those that a member is waiting for. */
import { type Message, RaftMessageType } from '../raft/messages.ts';
import type { Raft } from '../raft/raft.ts';
import type { Transport } from './deps.ts';
import type { FollowerRequests } from './follower-requests.ts';
import type { PeerMessage } from './peer-message.ts';
import type { SnapshotTransfers } from './snapshot-transfers.ts';

export interface MessageDispatcherDeps {
  readonly transport: Transport;
  readonly raft: Raft;
  readonly followerRequests: FollowerRequests;
  readonly snapshots: SnapshotTransfers;
}

export class MessageDispatcher {
  readonly #deps: MessageDispatcherDeps;

  constructor(deps: MessageDispatcherDeps) {
    this.#deps = deps;
  }

  /**
   * Followers with pending requests among the entries up to `committed` are notified immediately, before this node
   * applies those entries. Other followers learn the commit index with the next entries, which halves the number of
   * frames on both sides.
   */
  send(messages: readonly Message[], committed: number): void {
    const { transport, raft: own, followerRequests, snapshots } = this.#deps;
    const urgent: PeerMessage[] = [];
    const normal: PeerMessage[] = [];
    const deferred: PeerMessage[] = [];
    const awaited = own.role === 'leader' ? followerRequests.takeWaitingMembers(committed) : [];
    for (const raft of messages) {
      if (raft.type === RaftMessageType.values.SNAPSHOT) snapshots.offer(raft);
      else {
        const list = awaited.includes(raft.to) ? urgent : raft.quiet ? deferred : normal;
        list.push({ from: raft.from, to: raft.to, raft, snapshot: 0n });
      }
    }
    if (urgent.length > 0) transport.send(urgent, 'now');
    if (deferred.length > 0) transport.send(deferred, 'linger');
    if (normal.length > 0) transport.send(normal);
  }
}

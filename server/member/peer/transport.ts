/**
 * The sending side of peer traffic: two connections to each member, one for snapshot data and one for everything else.
 * Messages to unknown members are dropped. server.ts is the receiving side.
 */

import type { SendUrgency, Transport } from '../../../core/node/deps.ts';
import { type PeerMessage, selectLane } from '../../../core/node/peer-message.ts';
import { assert } from '../../../core/util/assert.ts';
import type { Identity } from '../../config/identity.ts';
import type { Logger } from '../../config/log.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import type { DurationHistogram } from '../measurements/duration-histogram.ts';
import type { PeerAddress } from './address-book.ts';
import { type ExclusionReason, formatHexId, formatRemovedMessage, type HandshakeInfo, type Lane } from './handshake.ts';
import { type PeerLimits, resolvePeerLimits } from './limits.ts';
import { encodeFrame, isUrgent } from './peer-frame.ts';
import { PeerLink } from './peer-link.ts';

export interface PeerTransportOptions {
  readonly identity: Identity;
  /** For https:// URLs. */
  readonly tls?: Tls | undefined;
  readonly log: Logger;
  /** Returns the information that this member announces when it dials member `to`. */
  readonly getHandshakeInfo?: (to: bigint) => HandshakeInfo;
  /** Called with the tickets that a member hands over when it admits this one. */
  readonly onHandover?: (from: bigint, handover: string) => void;
  /**
   * Called when messages to the member have been or will be lost, so Raft should probe it. Called at most once per
   * connection per event loop turn, and never synchronously from `send`. Not called for snapshot data, because the
   * receiver re-requests lost chunks.
   */
  readonly onUnreachable: (id: bigint) => void;
  /** Called once if the cluster reports that this member has been removed. The server should stop with this message. */
  readonly onRemoved: (text: string) => void;
  /** Called once if the cluster reports that this member's data belongs to another cluster. The server should stop. */
  readonly onForeign?: () => void;
  /**
   * Whether this member is the leader or is in contact with the leader. While true, reports that this member is removed
   * or foreign are ignored, because they come from a member that was started with --force-new-cluster.
   */
  readonly hasLiveLeader?: () => boolean;
  readonly limits?: Partial<PeerLimits>;
}

/** Per-member totals since the member was first seen. */
export interface SentCounters {
  /** Messages and bytes written to a socket. */
  sentMessages: number;
  sentBytes: number;
  /** Messages dropped because there was no connection or the queue was full. */
  sendFailures: number;
  dialsFailed: number;
  /** Number of lost connections, in total and on the stream lane. */
  disconnects: number;
  streamDisconnects: number;
  /** Messages and bytes in the queues. */
  waitingMessages: number;
  waitingBytes: number;
  /** Open connections: 0 to 2. */
  connections: number;
  /** Round-trip time of the last acknowledged ping, or 0 before the first pong. */
  roundTripMs: number;
  readonly roundTrips: DurationHistogram;
}

/**
 * A removed member may learn of its removal before it notices that its leader is unreachable, so the conflict is logged
 * only after this delay.
 */
const CONFLICT_GRACE_MS = 10_000;

type Peer = Readonly<Record<Lane, PeerLink>>;

export class PeerTransport implements Transport {
  readonly #options: PeerTransportOptions;
  readonly #limits: PeerLimits;
  readonly #peers = new Map<bigint, Peer>();
  readonly #pendingCloses = new Set<Promise<unknown>>();
  readonly #ticker: NodeJS.Timeout;
  #excluded = false;
  /** When a peer first reported that this member does not belong to the cluster, as a `performance.now()` timestamp. */
  #conflictSinceMs: number | undefined;
  #closed = false;

  constructor(options: PeerTransportOptions) {
    this.#options = options;
    this.#limits = resolvePeerLimits(options.limits);
    this.#ticker = setInterval(() => this.#tick(), this.#limits.pingIntervalMs);
  }

  /**
   * Sets the members to send to. Dials new members, reconnects to members whose URLs changed, and disconnects from
   * members that are no longer listed. Skips this member.
   */
  setMembers(members: readonly PeerAddress[]): void {
    if (this.#closed) return;
    const others = new Map(
      members.filter(({ id }) => id !== this.#options.identity.memberId).map((member) => [member.id, member]),
    );
    for (const [id, peer] of this.#peers) {
      if (others.has(id)) continue;
      this.#peers.delete(id);
      const closing: Promise<unknown> = Promise.all([peer.stream.close(), peer.bulk.close()]);
      this.#pendingCloses.add(closing);
      void closing.then(() => this.#pendingCloses.delete(closing));
    }
    for (const { id, peerUrls } of others.values()) {
      const peer = this.#peers.get(id);
      if (peer === undefined) this.#peers.set(id, this.#connect(id, peerUrls));
      else for (const link of [peer.stream, peer.bulk]) link.setUrls(peerUrls);
    }
  }

  /** Retries failed dials to a member that has just connected to this one, and is therefore running again. */
  retryNow(id: bigint): void {
    const peer = this.#peers.get(id);
    peer?.stream.retryNow();
    peer?.bulk.retryNow();
  }

  /**
   * Never fails and never calls back synchronously. Messages that cannot be sent are lost, as {@link Transport} allows.
   */
  send(messages: readonly PeerMessage[], pace: SendUrgency = 'soon'): void {
    for (const message of messages) {
      assert(message.from === this.#options.identity.memberId, 'the sender of a message must be this member');
      const link = this.#peers.get(message.to)?.[selectLane(message)];
      link?.send(encodeFrame(message), isUrgent(message), pace);
    }
  }

  /**
   * When the current connection to the member was opened, as a `performance.now()` timestamp, or undefined if it is not
   * connected.
   */
  activeSince(id: bigint): number | undefined {
    return this.#peers.get(id)?.stream.openSinceMs;
  }

  /** Returns the URL of the open connection to the member, if any. */
  findConnectedUrl(id: bigint): string | undefined {
    return this.#peers.get(id)?.stream.openUrl;
  }

  /** Keyed by member ID. */
  counters(): Map<bigint, SentCounters> {
    return new Map([...this.#peers].map(([id, peer]) => [id, collectCounters(peer)]));
  }

  /** Sends whatever the connections accept immediately, then closes them, subject to a timeout. */
  async close(): Promise<void> {
    this.#closed = true;
    clearInterval(this.#ticker);
    const links = [...this.#peers.values()].flatMap(({ stream, bulk }) => [stream, bulk]);
    await Promise.all([...this.#pendingCloses, ...links.map((link) => link.close())]);
    this.#peers.clear();
  }

  #tick(): void {
    const nowMs = performance.now();
    for (const { stream, bulk } of this.#peers.values()) {
      stream.tick(nowMs);
      bulk.tick(nowMs);
    }
  }

  #connect(to: bigint, urls: readonly string[]): Peer {
    const {
      identity,
      tls,
      log,
      onUnreachable,
      onHandover,
      getHandshakeInfo = () => ({ peerUrls: [], origin: undefined }),
    } = this.#options;
    const link = (lane: Lane) => {
      const onLoss = lane === 'stream' ? () => onUnreachable(to) : () => {};
      const onVerdict = (verdict: ExclusionReason) => this.#onExcluded(verdict, to);
      return new PeerLink(
        {
          identity,
          tls,
          limits: this.#limits,
          log,
          to,
          lane,
          getHandshakeInfo: () => getHandshakeInfo(to),
          onHandover: (handover) => onHandover?.(to, handover),
          onLoss,
          onExcluded: onVerdict,
        },
        urls,
      );
    };
    return { stream: link('stream'), bulk: link('bulk') };
  }

  #onExcluded(reason: ExclusionReason, reporter: bigint): void {
    if (this.#excluded || this.#closed) return;
    const { identity, log, hasLiveLeader, onRemoved, onForeign } = this.#options;
    if (hasLiveLeader?.() === true) {
      const nowMs = performance.now();
      this.#conflictSinceMs ??= nowMs;
      if (nowMs - this.#conflictSinceMs < CONFLICT_GRACE_MS) return;
      this.#conflictSinceMs = Number.POSITIVE_INFINITY;
      log.error(
        { member: formatHexId(reporter) },
        'a peer reports that this member is not part of its cluster, but this cluster is healthy. The peer may have been started with --force-new-cluster; stop that peer, remove it from the cluster, and add it again',
      );
      return;
    }
    this.#excluded = true;
    if (reason === 'removed') onRemoved(formatRemovedMessage(identity.memberId));
    else onForeign?.();
  }
}

function collectCounters({ stream, bulk }: Peer): SentCounters {
  return {
    sentMessages: stream.sentMessages + bulk.sentMessages,
    sentBytes: stream.sentBytes + bulk.sentBytes,
    sendFailures: stream.droppedMessages + bulk.droppedMessages,
    dialsFailed: stream.dialsFailed + bulk.dialsFailed,
    disconnects: stream.disconnects + bulk.disconnects,
    streamDisconnects: stream.disconnects,
    waitingMessages: stream.queueSize.messages + bulk.queueSize.messages,
    waitingBytes: stream.queueSize.bytes + bulk.queueSize.bytes,
    connections: [stream, bulk].filter((link) => link.openSinceMs !== undefined).length,
    roundTripMs: stream.roundTripMs,
    roundTrips: stream.roundTrips,
  };
}

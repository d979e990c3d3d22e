/**
 * Multiplexes the watches of all callers with the same token over one upstream stream. Identical watches are coalesced,
 * and a watch on older revisions merges into a live one once it catches up. After a reconnect, each watch resumes where
 * it left off.
 */

import type { Namespace } from '../../../client/etcd/namespace.ts';
import type { PersistentStream } from '../../../client/transport/persistent-stream.ts';
import { GrpcStatus, type RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { INVALID_WATCH_ID } from '../../../core/watch/responses.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import {
  type ResponseHeader,
  WatchCreateRequest,
  type WatchRequest,
  type WatchResponse,
} from '../../../core/wire/messages.ts';
import type { Upstream } from '../../transport/upstream/upstream.ts';
import { Broadcast, NO_HEADER, type WatchReceiver } from './broadcast.ts';
import type { ProxyCaller } from './caller.ts';
import type { ReadCache } from './read-cache.ts';
import type { RevisionTracker } from './revisions.ts';

export interface WatchProxyDeps {
  readonly upstream: Upstream;
  readonly namespace: Namespace;
  readonly cache: ReadCache;
  readonly revisions: RevisionTracker;
  readonly counts: WatchCounts;
}

/** Totals over all hubs. */
export interface WatchCounts {
  /** The number of client watches, and of the upstream watches that serve them. */
  receivers: number;
  broadcasts: number;
  /** Total upstream watches created so far. */
  created: number;
  /** Events delivered from shared watches, excluding the first client of each watch. */
  eventsShared: number;
}

/** The hub's view of a client's stream. */
export interface HubClient {
  readonly requiresLeader: boolean;
  /**
   * Whether the client must be notified of every interruption, because the store may have been restored in the
   * meantime.
   */
  readonly verifiesHistory: boolean;
  /** Delivers the response to a progress request. */
  progress(header: ResponseHeader): void;
  /** Closes the stream because its watches cannot continue. */
  fail(error: RosterError): void;
}

/** Non-retryable status codes. */
const PERMANENT_STATUSES: ReadonlySet<number> = new Set([
  GrpcStatus.UNIMPLEMENTED,
  GrpcStatus.PERMISSION_DENIED,
  GrpcStatus.UNAUTHENTICATED,
  GrpcStatus.INVALID_ARGUMENT,
]);

export class WatchCoalescer {
  readonly members = new Set<HubClient>();
  readonly #deps: WatchProxyDeps;
  readonly #stream: PersistentStream<WatchRequest, WatchResponse>;
  readonly #broadcastsByRange = new Map<string, Set<Broadcast>>();
  /**
   * Watches requested on the current stream and awaiting confirmation; the store responds in order. An undefined slot
   * marks a watch that has since been canceled.
   */
  #pendingCreates: (Broadcast | undefined)[] = [];
  readonly #broadcastsById = new Map<bigint, Broadcast>();
  #isStreamOpen = false;
  /** Client streams waiting for a progress response. */
  readonly #progressWaiters = new Set<HubClient>();

  constructor(deps: WatchProxyDeps, { metadata }: ProxyCaller) {
    this.#deps = deps;
    const owner = {
      opened: () => this.#onOpen(),
      message: (response: WatchResponse) => this.#onResponse(response),
      broken: (error: RosterError) => this.#onStreamError(error),
    };
    this.#stream = deps.upstream.openPersistentStream(rpcs.watch, owner, { metadata, requireLeader: true });
  }

  /** Adds the receiver to a suitable watch, or creates one. */
  join(receiver: WatchReceiver): void {
    const id = toRangeId(receiver);
    const siblings = this.#broadcastsByRange.get(id) ?? new Set();
    this.#broadcastsByRange.set(id, siblings);
    this.#deps.counts.receivers++;
    const candidates = [...siblings].filter((broadcast) => broadcast.canServe(receiver.nextRevision));
    let broadcast = candidates.find(({ live }) => live) ?? candidates[0];
    if (broadcast === undefined) {
      broadcast = new Broadcast(receiver.key, receiver.rangeEnd, receiver.nextRevision);
      siblings.add(broadcast);
      this.#deps.counts.broadcasts++;
      this.#stream.start();
      if (this.#isStreamOpen) this.#create(broadcast);
    }
    broadcast.add(receiver);
  }

  /** Removes the receiver from its watch, if it has one. */
  leave(receiver: WatchReceiver): void {
    const { broadcast } = receiver;
    if (broadcast === undefined) return;
    broadcast.receivers.delete(receiver);
    receiver.broadcast = undefined;
    this.#onReceiverRemoved(broadcast);
  }

  /** Called after a receiver was removed because its client is not reading. */
  onParked(receiver: WatchReceiver): void {
    this.#deps.counts.receivers--;
    for (const broadcast of this.#broadcastsByRange.get(toRangeId(receiver)) ?? []) {
      if (broadcast.receivers.size === 0) this.#end(broadcast);
    }
  }

  requestProgress(member: HubClient): void {
    if (!this.#isStreamOpen) return;
    this.#progressWaiters.add(member);
    this.#stream.send({ progress_request: {} });
  }

  /** Called when a client's stream and all of its watches have closed. */
  remove(member: HubClient): void {
    this.members.delete(member);
    this.#progressWaiters.delete(member);
    if (this.members.size > 0) return;
    this.#resetStreamState();
    this.#stream.stop();
  }

  #onReceiverRemoved(broadcast: Broadcast): void {
    this.#deps.counts.receivers--;
    if (broadcast.receivers.size === 0) this.#end(broadcast);
  }

  #end(broadcast: Broadcast): void {
    const siblings = this.#broadcastsByRange.get(toRangeId(broadcast));
    if (siblings?.delete(broadcast) !== true) return;
    if (siblings.size === 0) this.#broadcastsByRange.delete(toRangeId(broadcast));
    this.#deps.counts.broadcasts--;
    const index = this.#pendingCreates.indexOf(broadcast);
    if (index !== -1) this.#pendingCreates[index] = undefined;
    const { upstreamId } = broadcast;
    if (upstreamId === undefined || !this.#broadcastsById.delete(upstreamId)) return;
    if (this.#isStreamOpen) this.#stream.send({ cancel_request: { watch_id: upstreamId } });
  }

  // ---- the stream to the store

  #onOpen(): void {
    this.#resetStreamState();
    this.#isStreamOpen = true;
    for (const siblings of this.#broadcastsByRange.values()) for (const broadcast of siblings) this.#create(broadcast);
  }

  #create(broadcast: Broadcast): void {
    const { key, rangeEnd, nextRevision } = broadcast;
    this.#pendingCreates.push(broadcast);
    this.#deps.counts.created++;
    const create = {
      ...createDefaultMessage(WatchCreateRequest),
      key,
      range_end: rangeEnd,
      start_revision: nextRevision,
    };
    // Always request previous values and progress notifications; the proxy strips them for clients that did not ask.
    const create_request = this.#deps.namespace.watch({ ...create, prev_kv: true, progress_notify: true });
    this.#stream.send({ create_request });
  }

  #onResponse(response: WatchResponse): void {
    this.#deps.revisions.observe(response);
    const header = response.header ?? NO_HEADER;
    if (response.created) this.#onCreated(response, header);
    else if (response.canceled) this.#onCanceled(response);
    else if (response.events.length > 0) this.#onEvents(response, header);
    else if (response.watch_id === INVALID_WATCH_ID) this.#onProgress(header);
    else {
      const broadcast = this.#broadcastsById.get(response.watch_id);
      if (broadcast === undefined) return;
      broadcast.onProgress(header);
      this.#merge(broadcast);
    }
  }

  #onCreated(response: WatchResponse, header: ResponseHeader): void {
    const broadcast = this.#pendingCreates.shift();
    if (response.canceled) {
      if (broadcast !== undefined) this.#cancelReceivers(broadcast, response);
    } else if (broadcast === undefined) this.#stream.send({ cancel_request: { watch_id: response.watch_id } });
    else {
      this.#broadcastsById.set(response.watch_id, broadcast);
      broadcast.onCreated(response.watch_id, header);
      this.#merge(broadcast);
    }
  }

  #onEvents({ watch_id: id, events }: WatchResponse, header: ResponseHeader): void {
    const { cache, namespace, counts } = this.#deps;
    const broadcast = this.#broadcastsById.get(id);
    for (const event of events) {
      cache.invalidate(event.kv!.key);
      namespace.stripEvent(event);
    }
    if (broadcast === undefined) return;
    const served = broadcast.deliver(header, events);
    counts.eventsShared += Math.max(0, served - 1) * events.length;
    this.#merge(broadcast);
  }

  #onCanceled(response: WatchResponse): void {
    const broadcast = this.#broadcastsById.get(response.watch_id);
    if (broadcast === undefined) return;
    // After a compaction, the store keeps counting the watch until it is canceled explicitly. In every other case, the
    // store has already removed it.
    if (response.compact_revision === 0) this.#broadcastsById.delete(response.watch_id);
    this.#cancelReceivers(broadcast, response);
  }

  #cancelReceivers(broadcast: Broadcast, response: WatchResponse): void {
    for (const receiver of [...broadcast.receivers]) {
      this.leave(receiver);
      receiver.canceled(response);
    }
  }

  #onProgress(header: ResponseHeader): void {
    const waiting = [...this.#progressWaiters];
    this.#progressWaiters.clear();
    for (const member of waiting) member.progress(header);
  }

  /** Moves receivers from watches that have caught up to a live watch on the same range. */
  #merge({ key, rangeEnd }: Broadcast): void {
    const siblings = this.#broadcastsByRange.get(toRangeId({ key, rangeEnd }));
    if (siblings === undefined || siblings.size < 2) return;
    let target: Broadcast | undefined;
    for (const candidate of siblings)
      if (candidate.live && (target === undefined || candidate.nextRevision < target.nextRevision)) target = candidate;
    if (target === undefined) return;
    for (const other of [...siblings]) {
      if (other === target || other.upstreamId === undefined || other.nextRevision < target.nextRevision) continue;
      for (const receiver of other.receivers) {
        receiver.broadcast = target;
        target.receivers.add(receiver);
      }
      other.receivers.clear();
      this.#end(other);
    }
  }

  #onStreamError(error: RosterError): void {
    this.#resetStreamState();
    const isPermanent = PERMANENT_STATUSES.has(error.status);
    const leaderless = error.code === 'NoLeader';
    for (const member of [...this.members]) {
      if (isPermanent || member.verifiesHistory || (leaderless && member.requiresLeader)) member.fail(error);
    }
  }

  #resetStreamState(): void {
    this.#isStreamOpen = false;
    this.#pendingCreates = [];
    this.#broadcastsById.clear();
    this.#progressWaiters.clear();
    for (const siblings of this.#broadcastsByRange.values())
      for (const broadcast of siblings) broadcast.onInterrupted();
  }
}

function toRangeId({ key, rangeEnd }: Pick<WatchReceiver, 'key' | 'rangeEnd'>): string {
  return `${key.length}:${key}${rangeEnd}`;
}

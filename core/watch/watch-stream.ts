/**
 * A client's watch stream: manages watch IDs, responses and backpressure. Sends in order and queues no events. While
 * the sink is blocked, the stream's watchers fall behind and catch up later (watch-hub.ts). The only thing queued is
 * the remainder of a fragmented response.
 */

import { GrpcStatus, otherError, type RosterError, rosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { Event, WatchCreateRequest, WatchResponse } from '../wire/messages.ts';
import type { EventList } from './event-list.ts';
import { OPEN_END } from './interval-tree.ts';
import type { WatchLimits } from './limits.ts';
import {
  computeCopyLimit,
  createEventsResponse,
  createWatchResponse,
  findFragmentEnd,
  findRevisionBatchEnd,
  getEventRevision,
  INVALID_WATCH_ID,
} from './responses.ts';
import { type UnsentCallback, type WatchedRange, Watcher, type WatcherStream } from './watcher.ts';

/**
 * The outgoing side of the stream. Only the revision is set in a response's header, and the sink takes ownership of the
 * response.
 */
export interface WatchSink {
  /**
   * Sends a response. Returns false to signal backpressure, after which no events are sent until {@link
   * WatchStream.drained} is called.
   */
  send(response: WatchResponse): boolean;
  /**
   * Sends one copy of `response` for each watch ID in `ids`. The response object is shared, so any change that the sink
   * makes applies to every copy. Omit this method if it would be no cheaper than individual sends.
   */
  sendCopies?(response: WatchResponse, ids: readonly bigint[]): boolean;
}

/** Per-watch memory overhead, excluding its keys. */
const WATCHER_BYTES = 600;

/** The smallest possible key. An empty key in a watch request maps to it. */
const FIRST_KEY: ByteString = '\0';

/** The hub interface that a stream depends on. */
export interface StreamHub {
  readonly revision: number;
  readonly limits: WatchLimits;
  /** Memory used by watches across all streams. Each stream adds and subtracts its own share. */
  watcherMemoryBytes: number;
  /** Sends all collected events. */
  deliver(): void;
  /** Starts delivering events to `watcher`, once its creation has been confirmed to the client. */
  addWatcher(watcher: Watcher): void;
  /** Stops delivering events to `watcher`. */
  removeWatcher(watcher: Watcher): void;
  /** Called when `stream` becomes blocked or unblocked. */
  onStreamChanged(stream: WatcherStream): void;
  onStreamClosed(stream: WatcherStream): void;
}

export class WatchStream implements WatcherStream {
  readonly #hub: StreamHub;
  readonly #sink: WatchSink;
  readonly #watchers = new Map<bigint, Watcher>();
  /** IDs of watches canceled by compaction. As in etcd, they stay reserved until the client cancels them. */
  readonly #compactedIds = new Set<bigint>();
  /** Watchers whose start revision was still in the future when last checked. */
  readonly #futureWatchers = new Set<Watcher>();
  /** The remaining fragments of the response that was being sent when the sink blocked. */
  #pendingFragments: WatchResponse[] = [];
  #nextId = 0n;
  #blocked = false;
  #closed = false;
  #unreadReplies = 0;

  readonly due: Watcher[] = [];
  readonly unsynced = new Set<Watcher>();
  readonly progress = new Set<Watcher>();
  progressAtMs = 0;

  /** Called by the hub only. */
  constructor(hub: StreamHub, sink: WatchSink) {
    this.#hub = hub;
    this.#sink = sink;
  }

  /** Whether the sink is blocked. While it is, only replies to client requests may be sent. */
  get blocked(): boolean {
    return this.#blocked;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** The number of watches. */
  get size(): number {
    return this.#watchers.size;
  }

  /**
   * Creates a watch. The reply goes to the sink even if the request is rejected (with both `created` and `canceled`
   * set). Returns an error if the client has left too many replies unread; the stream is then closed, and the caller
   * must end the call. `extraRange` adds keys beyond those in the request, keeping each revision's events together.
   */
  create(request: WatchCreateRequest, extraRange?: WatchedRange): RosterError | undefined {
    if (this.#closed) return undefined;
    const revision = this.#hub.revision;
    const key = request.key === '' ? FIRST_KEY : request.key;
    const reason = this.#findRejectionReason(request, key);
    if (reason !== undefined) return this.reject(reason);
    const startsInFuture = request.start_revision > revision;
    const startRevision = startsInFuture ? request.start_revision : request.start_revision || revision + 1;
    const watcher = new Watcher(this, this.#allocateId(request.watch_id), key, request, startRevision, extraRange);
    this.#watchers.set(watcher.id, watcher);
    this.#hub.watcherMemoryBytes += estimateWatcherBytes(watcher);
    if (startsInFuture) this.#futureWatchers.add(watcher);
    const created = createWatchResponse(revision, watcher.id);
    created.created = true;
    const error = this.#reply(created);
    // The sink may have closed the stream or canceled the watch in the meantime.
    if (!watcher.removed) this.#hub.addWatcher(watcher);
    return error;
  }

  /** Rejects a watch request with `reason`. See {@link create} for the return value. */
  reject(reason: string): RosterError | undefined {
    if (this.#closed) return undefined;
    const rejection = createWatchResponse(this.#hub.revision, INVALID_WATCH_ID);
    rejection.created = true;
    rejection.canceled = true;
    rejection.cancel_reason = reason;
    return this.#reply(rejection);
  }

  /** The current watches and their keys. */
  watches(): Iterable<Pick<Watcher, 'id' | 'key' | 'rangeEnd'>> {
    return this.#watchers.values();
  }

  /**
   * Cancels a watch from the server side, after delivering its events so far. See {@link create} for the return value.
   */
  revoke(id: bigint, reason: string): RosterError | undefined {
    // Flush first, because an entry in the middle of a batch may have revoked the permission.
    this.#hub.deliver();
    const watcher = this.#watchers.get(id);
    if (watcher === undefined) return undefined;
    this.#remove(watcher);
    const canceled = createWatchResponse(this.#hub.revision, id);
    canceled.canceled = true;
    canceled.cancel_reason = reason;
    return this.#reply(canceled);
  }

  /** Cancels a watch. Unknown IDs are ignored. See {@link create} for the return value. */
  cancel(id: bigint): RosterError | undefined {
    const watcher = this.#watchers.get(id);
    if (watcher !== undefined) this.#remove(watcher);
    else if (!this.#compactedIds.delete(id)) return undefined;
    const canceled = createWatchResponse(this.#hub.revision, id);
    canceled.canceled = true;
    return this.#reply(canceled);
  }

  /**
   * Sends a stream-wide progress response with the revision up to which all events have been sent. Sends nothing while
   * any watcher is unsynced or has not started yet; as in etcd, the client asks again. See {@link create} for the
   * return value.
   */
  requestProgress(): RosterError | undefined {
    const revision = this.#hub.revision;
    if (this.#watchers.size === 0 || this.unsynced.size > 0 || this.#pendingFragments.length > 0) return undefined;
    for (const watcher of this.#futureWatchers) if (this.#startsInFuture(watcher, revision)) return undefined;
    return this.#reply(createWatchResponse(revision, INVALID_WATCH_ID));
  }

  /** Call when the blocked sink can accept responses again. */
  drained(): void {
    if (this.#closed || !this.#blocked) return;
    this.#blocked = false;
    this.#unreadReplies = 0;
    this.#flushFragments();
    this.#hub.onStreamChanged(this);
  }

  /** Removes every watch without sending a response. Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const watcher of this.#watchers.values()) this.#remove(watcher);
    this.#compactedIds.clear();
    this.#pendingFragments = [];
    this.#hub.onStreamClosed(this);
  }

  // ---- called by the hub

  /** Sends the watchers' pending events, in whole revisions, until the sink blocks. */
  deliver(revision: number, onUnsent: UnsentCallback): void {
    const { due } = this;
    const { responseBytesMax } = this.#hub.limits;
    const canSendCopies = this.#sink.sendCopies !== undefined;
    for (let i = 0; i < due.length;) {
      const watcher = due[i]!;
      const list = watcher.pendingEvents;
      if (list === undefined) i++;
      else if (canSendCopies && !this.#blocked && list.watcherCount > 1 && list.responseBytes <= responseBytesMax) {
        i = this.#deliverCopies(list, i, revision);
      } else {
        watcher.pendingEvents = undefined;
        const events = list.toArray();
        if (!this.#blocked && list.responseBytes <= responseBytesMax) this.#deliverAll(watcher, events, revision);
        else this.#deliverInParts(watcher, events, revision, onUnsent);
        i++;
      }
    }
    due.length = 0;
  }

  /** Notifies this stream's idle, synced watchers that everything up to `revision` has been sent. */
  notifyProgress(revision: number): void {
    for (const watcher of this.progress) {
      const wasIdle = watcher.idle;
      watcher.idle = true;
      if (!wasIdle || this.#blocked || !watcher.synced || this.#startsInFuture(watcher, revision)) continue;
      this.#send(createWatchResponse(revision, watcher.id));
      if (this.#closed) return;
    }
  }

  /** Cancels a watch whose history has been compacted. */
  cancelCompacted(watcher: Watcher, compactRevision: number): void {
    this.#remove(watcher);
    this.#compactedIds.add(watcher.id);
    // As in etcd, the header has no revision, and there is no reason text: clients check compact_revision.
    const canceled = createWatchResponse(0, watcher.id);
    canceled.canceled = true;
    canceled.compact_revision = compactRevision;
    this.#send(canceled);
  }

  // ---- internals

  #findRejectionReason(request: WatchCreateRequest, key: ByteString): string | undefined {
    if (request.start_revision < 0) return rosterError('Compacted').message;
    const { range_end: end, watch_id: id } = request;
    if (end !== '' && end !== OPEN_END && key >= end) return 'mvcc: watcher range is empty';
    if (id !== 0n && this.#isIdInUse(id)) return 'mvcc: duplicate watch ID provided on the WatchStream';
    const limit = this.#hub.limits.watchersPerStreamMax;
    if (this.#watchers.size + this.#compactedIds.size >= limit)
      return `etcdserver: too many watches on one stream (limit ${limit})`;
    if (this.#hub.watcherMemoryBytes + WATCHER_BYTES + key.length + end.length > this.#hub.limits.watchersBytesMax) {
      return 'etcdserver: watch memory limit reached: connect to another member or watch a prefix instead of many keys';
    }
    return undefined;
  }

  /**
   * Whether the requested start revision is still in the future, in which case the watch gets no progress
   * notifications.
   */
  #startsInFuture(watcher: Watcher, revision: number): boolean {
    if (!this.#futureWatchers.has(watcher)) return false;
    if (watcher.startRevision > revision) return true;
    this.#futureWatchers.delete(watcher);
    return false;
  }

  #allocateId(requestedId: bigint): bigint {
    if (requestedId !== 0n) return requestedId;
    while (this.#isIdInUse(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #isIdInUse(id: bigint): boolean {
    return this.#watchers.has(id) || this.#compactedIds.has(id);
  }

  #remove(watcher: Watcher): void {
    watcher.removed = true;
    watcher.pendingEvents = undefined;
    this.#watchers.delete(watcher.id);
    this.#hub.watcherMemoryBytes -= estimateWatcherBytes(watcher);
    this.#futureWatchers.delete(watcher);
    if (this.#pendingFragments.length > 0)
      this.#pendingFragments = this.#pendingFragments.filter((response) => response.watch_id !== watcher.id);
    if (watcher.started) this.#hub.removeWatcher(watcher);
  }

  /**
   * Sends `list` to the consecutive watchers from `start` that share it, up to a size limit. Returns the next index.
   */
  #deliverCopies(list: EventList, start: number, revision: number): number {
    const { due } = this;
    const end = Math.min(due.length, start + computeCopyLimit(list.responseBytes, this.#hub.limits.copiesBytesMax));
    const ids: bigint[] = [];
    let next = start;
    for (; next < end; next++) {
      const watcher = due[next]!;
      if (watcher.pendingEvents !== list) break;
      watcher.pendingEvents = undefined;
      watcher.idle = false;
      ids.push(watcher.id);
    }
    if (!this.#sink.sendCopies!(list.toResponse(revision), ids)) this.#block();
    return next;
  }

  #deliverAll(watcher: Watcher, events: Event[], revision: number): void {
    watcher.idle = false;
    this.#send(createEventsResponse(revision, watcher.id, events));
  }

  /** Splits events that are too large for one response across several, until the sink blocks. */
  #deliverInParts(watcher: Watcher, events: Event[], revision: number, onUnsent: UnsentCallback): void {
    const bytesMax = this.#hub.limits.responseBytesMax;
    for (let start = 0; start < events.length;) {
      if (this.#blocked) {
        onUnsent(watcher, getEventRevision(events[start]!));
        return;
      }
      const end = findRevisionBatchEnd(events, start, bytesMax);
      this.#deliverRun(watcher, events, start, end, revision);
      if (watcher.removed) return;
      start = end;
    }
  }

  /** Sends events `start..end` as one response, or as fragments if it is too large and the client supports them. */
  #deliverRun(watcher: Watcher, events: Event[], start: number, end: number, revision: number): void {
    const bytesMax = this.#hub.limits.responseBytesMax;
    let cut = watcher.fragment ? findFragmentEnd(events, start, end, bytesMax) : end;
    if (cut === end) {
      this.#deliverAll(watcher, events.slice(start, end), revision);
      return;
    }
    watcher.idle = false;
    assert(this.#pendingFragments.length === 0, 'a response begins after the last one ended');
    for (let from = start; from < end; from = cut) {
      cut = findFragmentEnd(events, from, end, bytesMax);
      const part = createEventsResponse(revision, watcher.id, events.slice(from, cut));
      part.fragment = cut < end;
      this.#pendingFragments.push(part);
    }
    this.#flushFragments();
  }

  #flushFragments(): void {
    while (this.#pendingFragments.length > 0 && !this.#blocked) this.#send(this.#pendingFragments.shift()!);
  }

  #send(response: WatchResponse): void {
    if (this.#closed) return;
    if (!this.#sink.send(response)) this.#block();
  }

  #block(): void {
    if (this.#blocked || this.#closed) return;
    this.#blocked = true;
    this.#hub.onStreamChanged(this);
  }

  /** Sends a reply to a client request even while the sink is blocked, up to a limit. */
  #reply(response: WatchResponse): RosterError | undefined {
    if (this.#closed) return undefined;
    if (this.#blocked && ++this.#unreadReplies > this.#hub.limits.unreadAnswersMax) {
      this.close();
      return otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'etcdserver: the watch client is not reading its responses');
    }
    this.#send(response);
    return undefined;
  }
}

function estimateWatcherBytes({ key, rangeEnd }: Watcher): number {
  return WATCHER_BYTES + key.length + rangeEnd.length;
}

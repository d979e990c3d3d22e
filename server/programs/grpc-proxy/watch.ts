/**
 * Proxies etcdserverpb.Watch. Each client stream has its own watch IDs and receives its responses in order. No events
 * are buffered: while the client is not reading, its watches keep their position and later catch up from history.
 */

import { GrpcStatus, otherError, type RosterError, rosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { OPEN_END } from '../../../core/watch/interval-tree.ts';
import {
  createEventsResponse,
  createWatchResponse,
  ensureEventEncoded,
  findFragmentEnd,
  INVALID_WATCH_ID,
} from '../../../core/watch/responses.ts';
import type * as m from '../../../core/wire/messages.ts';
import { type Event, FilterType, type ResponseHeader } from '../../../core/wire/messages.ts';
import type { RequestPause } from '../../../lib/grpc/call/request-gate.ts';
import type { CallContext, Method, Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import type { Broadcast, WatchReceiver } from './broadcast.ts';
import { identifyCaller, requiresLeader, verifiesHistory } from './caller.ts';
import { type HubClient, WatchCoalescer, type WatchProxyDeps } from './watch-coalescer.ts';

/** Maximum number of watches per client stream; the same limit that a member enforces. */
export const STREAM_WATCHES_MAX = 100_000;
/** Maximum number of requests queued behind an earlier request on a transport without backpressure. */
export const STREAM_REQUESTS_MAX = 10_000;
/** Maximum number of unread responses before a stalled client's stream is closed. */
export const UNREAD_RESPONSES_MAX = 1_000;
/** Size at which a response is fragmented, for clients that can reassemble it. */
const FRAGMENT_BYTES = 2 * 1024 * 1024;

const FIRST_KEY: ByteString = '\0';

export function createWatchProxyMethods(deps: WatchProxyDeps): Method[] {
  const hubs = new Map<string, WatchCoalescer>();
  return [
    {
      ...rpcs.watch,
      kind: 'stream',
      open: (call: CallContext, responder: Responder<m.WatchResponse>) => {
        const caller = identifyCaller(call);
        const hub = hubs.get(caller.id) ?? new WatchCoalescer(deps, caller);
        hubs.set(caller.id, hub);
        const onEnd = () => {
          if (hub.members.size === 0) hubs.delete(caller.id);
        };
        return new WatchCall(deps, hub, responder, call, onEnd);
      },
    },
  ];
}

class WatchCall implements StreamHandler<m.WatchRequest>, HubClient {
  readonly requiresLeader: boolean;
  readonly verifiesHistory: boolean;
  blocked = false;
  readonly #deps: WatchProxyDeps;
  readonly #hub: WatchCoalescer;
  readonly #responder: Responder<m.WatchResponse>;
  readonly #onEnd: () => void;
  readonly #pause: RequestPause | undefined;
  readonly #watches = new Map<bigint, ClientWatch>();
  readonly #parkedWatches = new Set<ClientWatch>();
  #pendingRequests: m.WatchRequest[] = [];
  /** The watch being created. Later requests wait for it, because clients rely on the order of responses. */
  #pendingWatch: ClientWatch | undefined;
  #isProcessing = false;
  #nextId = 0n;
  #unreadResponseCount = 0;
  #isClosed = false;

  constructor(
    deps: WatchProxyDeps,
    hub: WatchCoalescer,
    responder: Responder<m.WatchResponse>,
    call: CallContext,
    onEnd: () => void,
  ) {
    this.#deps = deps;
    this.#hub = hub;
    this.#responder = responder;
    this.#onEnd = onEnd;
    this.#pause = call.requests?.createPause();
    this.requiresLeader = requiresLeader(call);
    this.verifiesHistory = verifiesHistory(call);
    hub.members.add(this);
    responder.onDrain = () => this.#onDrain();
  }

  message(request: m.WatchRequest): void {
    if (this.#isClosed) return;
    if (this.#pendingRequests.length >= STREAM_REQUESTS_MAX) {
      this.fail(otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'etcdserver: too many pending requests on one watch stream'));
      return;
    }
    this.#pendingRequests.push(request);
    this.#processQueue();
  }

  /** Keeps sending events, because a client may half-close after its last request. */
  halfClose(): void {}

  cancel(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pendingRequests = [];
    for (const watch of this.#watches.values()) this.#hub.leave(watch);
    this.#watches.clear();
    this.#parkedWatches.clear();
    this.#hub.remove(this);
    this.#onEnd();
  }

  // ---- called by the hub

  progress(header: ResponseHeader): void {
    if (this.#parkedWatches.size > 0 || this.#pendingWatch !== undefined) return;
    for (const { nextRevision } of this.#watches.values()) if (nextRevision > header.revision + 1) return;
    this.#respond({ ...createWatchResponse(0, INVALID_WATCH_ID), header });
  }

  fail(error: RosterError): void {
    if (this.#isClosed) return;
    this.cancel();
    this.#responder.end(error);
  }

  // ---- called by the watches

  send(response: m.WatchResponse): void {
    if (this.#isClosed) return;
    if (!this.#responder.send(response)) this.blocked = true;
  }

  onWatchCreated(watch: ClientWatch, header: ResponseHeader): void {
    if (this.#pendingWatch !== watch) return;
    this.#pendingWatch = undefined;
    this.#respond({ ...createWatchResponse(0, watch.id), header, created: true });
    this.#processQueue();
  }

  onWatchEnded(watch: ClientWatch, response: m.WatchResponse): void {
    this.#watches.delete(watch.id);
    const creating = this.#pendingWatch === watch;
    if (creating) this.#pendingWatch = undefined;
    if (creating && response.created) this.#respond({ ...response, watch_id: INVALID_WATCH_ID });
    else this.#respond({ ...response, watch_id: watch.id, created: false });
    if (creating) this.#processQueue();
  }

  park(watch: ClientWatch): void {
    this.#parkedWatches.add(watch);
    this.#hub.onParked(watch);
  }

  // ---- internals

  #processQueue(): void {
    if (this.#isProcessing) return;
    this.#isProcessing = true;
    while (!this.#isClosed && this.#pendingWatch === undefined && this.#pendingRequests.length > 0) {
      const request = this.#pendingRequests.shift()!;
      if (request.create_request !== undefined) this.#createWatch(request.create_request);
      else if (request.cancel_request !== undefined) this.#cancelWatch(request.cancel_request.watch_id);
      else if (request.progress_request !== undefined) this.#requestProgress();
    }
    this.#isProcessing = false;
    this.#pause?.updatePending(this.#pendingRequests.length);
  }

  #createWatch(request: m.WatchCreateRequest): void {
    const key = request.key === '' ? FIRST_KEY : request.key;
    const reason = this.#findRejectionReason(request, key);
    if (reason !== undefined) {
      const rejection = {
        ...createWatchResponse(this.#deps.revisions.latest, INVALID_WATCH_ID),
        created: true,
        canceled: true,
      };
      this.#respond({ ...rejection, cancel_reason: reason });
      return;
    }
    const id = this.#allocateId(request.watch_id);
    const watch = new ClientWatch(this, id, key, request, this.#deps.revisions.latest);
    this.#watches.set(id, watch);
    this.#pendingWatch = watch;
    this.#hub.join(watch);
  }

  /** Applies the same validation as the store, with the same error messages. */
  #findRejectionReason({ start_revision: start, range_end: end, watch_id: id }: m.WatchCreateRequest, key: ByteString) {
    if (start < 0) return rosterError('Compacted').message;
    if (end !== '' && end !== OPEN_END && key >= end) return 'mvcc: watcher range is empty';
    if (id !== 0n && this.#watches.has(id)) return 'mvcc: duplicate watch ID provided on the WatchStream';
    if (this.#watches.size < STREAM_WATCHES_MAX) return undefined;
    return `grpc-proxy: too many watches on one stream (limit ${STREAM_WATCHES_MAX})`;
  }

  #allocateId(requestedId: bigint): bigint {
    if (requestedId !== 0n) return requestedId;
    while (this.#watches.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #cancelWatch(id: bigint): void {
    const watch = this.#watches.get(id);
    if (watch === undefined) return;
    this.#watches.delete(id);
    if (!this.#parkedWatches.delete(watch)) this.#hub.leave(watch);
    this.#respond({ ...createWatchResponse(this.#deps.revisions.latest, id), canceled: true });
  }

  /** As in etcd, sends no response if there are no watches or any watch is behind; the client retries. */
  #requestProgress(): void {
    if (this.#watches.size > 0 && this.#parkedWatches.size === 0) this.#hub.requestProgress(this);
  }

  /** Sends a response even if the client is not reading, up to a limit. */
  #respond(response: m.WatchResponse): void {
    if (this.#isClosed) return;
    if (this.blocked && ++this.#unreadResponseCount > UNREAD_RESPONSES_MAX) {
      this.fail(otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'etcdserver: the watch client is not reading its responses'));
      return;
    }
    this.send(response);
  }

  #onDrain(): void {
    if (this.#isClosed) return;
    this.blocked = false;
    this.#unreadResponseCount = 0;
    for (const watch of [...this.#parkedWatches]) {
      this.#parkedWatches.delete(watch);
      this.#hub.join(watch);
    }
  }
}

class ClientWatch implements WatchReceiver {
  readonly id: bigint;
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
  readonly prevKv: boolean;
  nextRevision: number;
  readonly floorRevision: number;
  broadcast: Broadcast | undefined;
  readonly #call: WatchCall;
  readonly #progressNotify: boolean;
  readonly #fragment: boolean;
  readonly #excludedTypes: readonly number[];

  constructor(call: WatchCall, id: bigint, key: ByteString, request: m.WatchCreateRequest, floor: number) {
    this.#call = call;
    this.id = id;
    this.key = key;
    this.rangeEnd = request.range_end;
    this.prevKv = request.prev_kv;
    this.nextRevision = request.start_revision;
    this.floorRevision = floor;
    this.#progressNotify = request.progress_notify;
    this.#fragment = request.fragment;
    const { NOPUT, NODELETE } = FilterType.values;
    // The event types that the client filters out: 0 is a put, 1 is a delete.
    this.#excludedTypes = request.filters.flatMap((filter) =>
      filter === NOPUT ? [0] : filter === NODELETE ? [1] : [],
    );
  }

  get blocked(): boolean {
    return this.#call.blocked;
  }

  created(header: ResponseHeader): void {
    this.#call.onWatchCreated(this, header);
  }

  events(header: ResponseHeader, events: Event[]): void {
    const filtered =
      this.#excludedTypes.length === 0 ? events : events.filter(({ type }) => !this.#excludedTypes.includes(type));
    if (filtered.length === 0) return;
    if (!this.#fragment) {
      this.#call.send({ ...createEventsResponse(0, this.id, filtered), header });
      return;
    }
    const sized = filtered.map(ensureEventEncoded);
    for (let from = 0; from < sized.length;) {
      const cut = findFragmentEnd(sized, from, sized.length, FRAGMENT_BYTES);
      const part = createEventsResponse(0, this.id, sized.slice(from, cut));
      this.#call.send({ ...part, header, fragment: cut < sized.length });
      from = cut;
    }
  }

  progress(header: ResponseHeader): void {
    if (this.#progressNotify) this.#call.send({ ...createWatchResponse(0, this.id), header });
  }

  canceled(response: m.WatchResponse): void {
    this.#call.onWatchEnded(this, response);
  }

  parked(): void {
    this.#call.park(this);
  }
}

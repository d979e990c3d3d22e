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
  NO_WATCH,
} from '../../../core/watch/responses.ts';
import type * as m from '../../../core/wire/messages.ts';
import { type Event, FilterType, type ResponseHeader } from '../../../core/wire/messages.ts';
import type { Hold } from '../../../lib/grpc/call/request-gate.ts';
import type { CallContext, Method, Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import type { Broadcast, Receiver } from './broadcast.ts';
import { identifyCaller, verifiesHistory, wantsLeader } from './caller.ts';
import { type HubMember, WatchHub, type WatchProxyDeps } from './watch-hub.ts';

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
  const hubs = new Map<string, WatchHub>();
  return [
    {
      ...rpcs.watch,
      kind: 'stream',
      open: (call: CallContext, responder: Responder<m.WatchResponse>) => {
        const caller = identifyCaller(call);
        const hub = hubs.get(caller.id) ?? new WatchHub(deps, caller);
        hubs.set(caller.id, hub);
        const onEnd = () => {
          if (hub.members.size === 0) hubs.delete(caller.id);
        };
        return new WatchCall(deps, hub, responder, call, onEnd);
      },
    },
  ];
}

class WatchCall implements StreamHandler<m.WatchRequest>, HubMember {
  readonly requiresLeader: boolean;
  readonly verifiesHistory: boolean;
  blocked = false;
  readonly #deps: WatchProxyDeps;
  readonly #hub: WatchHub;
  readonly #responder: Responder<m.WatchResponse>;
  readonly #onEnd: () => void;
  readonly #hold: Hold | undefined;
  readonly #watches = new Map<bigint, ClientWatch>();
  readonly #parked = new Set<ClientWatch>();
  #waiting: m.WatchRequest[] = [];
  /** The watch being created. Later requests wait for it, because clients rely on the order of responses. */
  #creating: ClientWatch | undefined;
  #isProcessing = false;
  #nextId = 0n;
  #unread = 0;
  #isClosed = false;

  constructor(
    deps: WatchProxyDeps,
    hub: WatchHub,
    responder: Responder<m.WatchResponse>,
    call: CallContext,
    onEnd: () => void,
  ) {
    this.#deps = deps;
    this.#hub = hub;
    this.#responder = responder;
    this.#onEnd = onEnd;
    this.#hold = call.requests?.hold();
    this.requiresLeader = wantsLeader(call);
    this.verifiesHistory = verifiesHistory(call);
    hub.members.add(this);
    responder.onDrain = () => this.#onDrain();
  }

  message(request: m.WatchRequest): void {
    if (this.#isClosed) return;
    if (this.#waiting.length >= STREAM_REQUESTS_MAX) {
      this.fail(otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'etcdserver: too many pending requests on one watch stream'));
      return;
    }
    this.#waiting.push(request);
    this.#processQueue();
  }

  /** Keeps sending events, because a client may half-close after its last request. */
  halfClose(): void {}

  cancel(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#waiting = [];
    for (const watch of this.#watches.values()) this.#hub.leave(watch);
    this.#watches.clear();
    this.#parked.clear();
    this.#hub.remove(this);
    this.#onEnd();
  }

  // ---- called by the hub

  progress(header: ResponseHeader): void {
    if (this.#parked.size > 0 || this.#creating !== undefined) return;
    for (const { next } of this.#watches.values()) if (next > header.revision + 1) return;
    this.#respond({ ...createWatchResponse(0, NO_WATCH), header });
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
    if (this.#creating !== watch) return;
    this.#creating = undefined;
    this.#respond({ ...createWatchResponse(0, watch.id), header, created: true });
    this.#processQueue();
  }

  onWatchEnded(watch: ClientWatch, response: m.WatchResponse): void {
    this.#watches.delete(watch.id);
    const creating = this.#creating === watch;
    if (creating) this.#creating = undefined;
    if (creating && response.created) this.#respond({ ...response, watch_id: NO_WATCH });
    else this.#respond({ ...response, watch_id: watch.id, created: false });
    if (creating) this.#processQueue();
  }

  park(watch: ClientWatch): void {
    this.#parked.add(watch);
    this.#hub.onParked(watch);
  }

  // ---- internals

  #processQueue(): void {
    if (this.#isProcessing) return;
    this.#isProcessing = true;
    while (!this.#isClosed && this.#creating === undefined && this.#waiting.length > 0) {
      const request = this.#waiting.shift()!;
      if (request.create_request !== undefined) this.#create(request.create_request);
      else if (request.cancel_request !== undefined) this.#cancelWatch(request.cancel_request.watch_id);
      else if (request.progress_request !== undefined) this.#requestProgress();
    }
    this.#isProcessing = false;
    this.#hold?.updatePending(this.#waiting.length);
  }

  #create(request: m.WatchCreateRequest): void {
    const key = request.key === '' ? FIRST_KEY : request.key;
    const reason = this.#findRejectionReason(request, key);
    if (reason !== undefined) {
      const rejection = {
        ...createWatchResponse(this.#deps.revisions.latest, NO_WATCH),
        created: true,
        canceled: true,
      };
      this.#respond({ ...rejection, cancel_reason: reason });
      return;
    }
    const id = this.#allocateId(request.watch_id);
    const watch = new ClientWatch(this, id, key, request, this.#deps.revisions.latest);
    this.#watches.set(id, watch);
    this.#creating = watch;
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
    if (!this.#parked.delete(watch)) this.#hub.leave(watch);
    this.#respond({ ...createWatchResponse(this.#deps.revisions.latest, id), canceled: true });
  }

  /** As in etcd, sends no response if there are no watches or any watch is behind; the client retries. */
  #requestProgress(): void {
    if (this.#watches.size > 0 && this.#parked.size === 0) this.#hub.requestProgress(this);
  }

  /** Sends a response even if the client is not reading, up to a limit. */
  #respond(response: m.WatchResponse): void {
    if (this.#isClosed) return;
    if (this.blocked && ++this.#unread > UNREAD_RESPONSES_MAX) {
      this.fail(otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'etcdserver: the watch client is not reading its responses'));
      return;
    }
    this.send(response);
  }

  #onDrain(): void {
    if (this.#isClosed) return;
    this.blocked = false;
    this.#unread = 0;
    for (const watch of [...this.#parked]) {
      this.#parked.delete(watch);
      this.#hub.join(watch);
    }
  }
}

class ClientWatch implements Receiver {
  readonly id: bigint;
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
  readonly prevKv: boolean;
  next: number;
  readonly floor: number;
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
    this.next = request.start_revision;
    this.floor = floor;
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
    for (let from = 0; from < sized.length; ) {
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

/**
 * The consumer's view of a watch: an iterator that yields each complete revision exactly once, even across reconnects.
 * Holds the watch's position and a bounded queue. watch-multiplexer.ts manages the stream.
 */
import { errorFromText, GrpcStatus, isPermanent, otherError, type RosterError } from '../../core/errors.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { type Event, type ResponseHeader, WatchCreateRequest, type WatchResponse } from '../../core/wire/messages.ts';
import type { WatchEvent, WatchHeartbeat, WatchHistory, WatchItem } from '../kv/api.ts';
import { LagError } from './lag-error.ts';

/**
 * Per-watch queue limits. When they are exceeded, the watch is canceled on the server, then resumed from its position
 * once half of the queue is consumed. A slow consumer therefore neither delays other watches nor uses much memory. A
 * single response may exceed the limits (etcd sends at most 1,000 revisions per response).
 */
export const WATCH_QUEUE_ITEMS_MAX = 4_096;
export const WATCH_QUEUE_BYTES_MAX = 16 * 1024 * 1024;

export const HEARTBEAT_INTERVAL_MS = 4_000;
/** A watch is lagging if a change takes longer than this to arrive. */
const LAG_MS_MAX = 500;

/** A store revision and the time it was read, on the `performance.now()` clock. */
export interface RevisionSample {
  readonly revision: number;
  readonly atMs: number;
}

export interface WatchHooks {
  readonly whole?: boolean | undefined;
  readonly onCreated?: ((revision: number) => void) | undefined;
  readonly onUnreachable?: ((error: RosterError) => void) | undefined;
  readonly heartbeat?: WatchHeartbeat | undefined;
  readonly history?: WatchHistory | undefined;
}

/** The hub operations that a watch depends on. */
export interface WatchHost {
  /** Creates the watch on the server, immediately or as soon as a stream is open. */
  create(watch: Watch): void;
  /** Cancels the watch on the server. It receives nothing more until `create` is called. */
  release(watch: Watch): void;
  /** Removes a watch that has ended. */
  remove(watch: Watch): void;
}

interface Waiter {
  resolve(result: IteratorResult<WatchItem>): void;
  reject(error: RosterError): void;
}

interface QueuedItem {
  item: WatchItem;
  bytes: number;
}

export class Watch implements AsyncIterableIterator<WatchItem> {
  readonly #host: WatchHost;
  readonly #request: WatchCreateRequest;
  readonly #hooks: WatchHooks;
  /** The first revision that is not queued yet; 0 until the server has reported the current one. */
  #nextRevision: number;
  #fragments: Event[] = [];
  #queue: QueuedItem[] = [];
  #queuedBytes = 0;
  #released = false;
  #isEnded = false;
  #failure: RosterError | undefined;
  #waiters: Waiter[] = [];
  #isConfirmed: boolean;
  #mustVerify = false;
  #lastEventsMs = Number.NEGATIVE_INFINITY;
  /** Called once, when the watch has ended. */
  onEnd: (() => void) | undefined;

  constructor(host: WatchHost, request: Partial<WatchCreateRequest>, hooks: WatchHooks = {}) {
    this.#host = host;
    this.#request = { ...createDefaultMessage(WatchCreateRequest), ...request };
    this.#nextRevision = this.#request.start_revision;
    this.#hooks = hooks;
    this.#isConfirmed = hooks.heartbeat?.isConfirmed ?? false;
  }

  // ---- called by the consumer

  next(): Promise<IteratorResult<WatchItem>> {
    const queued = this.#queue.shift();
    if (queued !== undefined) {
      this.#queuedBytes -= queued.bytes;
      this.#resumeIfDrained();
      return Promise.resolve({ value: queued.item, done: false });
    }
    if (this.#failure !== undefined) {
      const failure = this.#failure;
      this.#failure = undefined;
      return Promise.reject(failure);
    }
    if (this.#isEnded) return Promise.resolve({ value: undefined, done: true });
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
    });
  }

  return(): Promise<IteratorResult<WatchItem>> {
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#failure = undefined;
    this.end();
    return Promise.resolve({ value: undefined, done: true });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #resumeIfDrained(): void {
    if (!this.#released || this.#isEnded) return;
    if (this.#queue.length > WATCH_QUEUE_ITEMS_MAX / 2 || this.#queuedBytes > WATCH_QUEUE_BYTES_MAX / 2) return;
    this.#released = false;
    this.#host.create(this);
  }

  // ---- called by the hub

  /** Whether the watch is canceled on the server until the consumer catches up. */
  get released(): boolean {
    return this.#released;
  }

  get key(): ByteString {
    return this.#request.key;
  }

  /** Whether the stream has been interrupted since the watch last verified the store's history. */
  get mustVerify(): boolean {
    return this.#mustVerify;
  }

  /** Called when the stream fails or cannot be opened. */
  interrupt(error: RosterError): void {
    this.#mustVerify = true;
    this.markUnconfirmed(error);
  }

  reportUnreachable(error: RosterError): void {
    this.#hooks.onUnreachable?.(error);
  }

  /** Ends the watch if the store was restored or rebuilt. Rejects if the store is unreachable or `signal` fires. */
  async verify(signal: AbortSignal): Promise<void> {
    const current = await this.#hooks.history?.findReset(signal).catch((error: unknown) => {
      // Ignore it here, because the server reports its own reason when it rejects the watch.
      if (isPermanent(error)) return undefined;
      throw error;
    });
    if (signal.aborted || this.#isEnded) return;
    this.#mustVerify = false;
    const compactRevision = current ?? this.#hooks.history?.unverifiedAt;
    if (compactRevision === undefined) return;
    this.#push({ kind: 'compacted', compactRevision, ...(current !== undefined && { reset: true }) }, 0);
    this.end();
  }

  /** Builds a request that resumes the watch without gaps or duplicates. */
  createRequest(): WatchCreateRequest {
    this.#fragments = [];
    return { ...this.#request, start_revision: this.#nextRevision };
  }

  /** Handles a response for this watch. */
  receive(response: WatchResponse): void {
    if (this.#isEnded || this.#released) return;
    if (response.canceled) this.#onCanceled(response);
    else if (response.created) this.#onCreated(response.header);
    else if (response.fragment) {
      for (const event of response.events) this.#fragments.push(event);
    } else {
      const all = this.#fragments.length === 0 ? response.events : this.#fragments.concat(response.events);
      const events = all.filter(hasKeyValue);
      this.#fragments = [];
      this.#record(events, response.header);
      if (events.length > 0 && this.#hooks.whole) this.#receiveAsBatch(events, response.header);
      else if (events.length > 0) this.#receiveEvents(events);
      else this.#receiveProgress(response.header?.revision ?? 0);
      this.#releaseWhenFull();
    }
  }

  /**
   * Handles the response to a progress request. Does not advance the watch's position, because etcd before 3.5 responds
   * before it has finished sending catch-up events.
   */
  receiveProgressResponse(revision: number): void {
    if (this.#isEnded || this.#released || revision === 0) return;
    this.#pushProgress(revision);
  }

  /** Ends the watch. Queued items are still delivered, then `error`, if any. */
  end(error?: RosterError): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#fragments = [];
    this.#host.remove(this);
    this.onEnd?.();
    for (const waiter of this.#waiters.splice(0)) {
      if (error === undefined) waiter.resolve({ value: undefined, done: true });
      else {
        waiter.reject(error);
        error = undefined;
      }
    }
    this.#failure = error;
  }

  // ---- called by the heartbeat

  /** Undefined if the consumer does not need confirmations. */
  get heartbeat(): WatchHeartbeat | undefined {
    return this.#hooks.heartbeat;
  }

  /** Whether the watch is confirmed, and has received no events since `sample`. */
  isIdleSince(sample: RevisionSample): boolean {
    return this.#isConfirmed && this.#lastEventsMs < sample.atMs;
  }

  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }

  get heartbeatIntervalMs(): number {
    return this.#hooks.heartbeat?.intervalMs ?? HEARTBEAT_INTERVAL_MS;
  }

  /** Called when the stream is healthy. `earlier` is the sample from the previous heartbeat. */
  confirm(earlier: RevisionSample): void {
    if (this.#isEnded || this.#released) return;
    if (this.#nextRevision <= earlier.revision && this.#lastEventsMs > earlier.atMs + LAG_MS_MAX) {
      this.markUnconfirmed(new LagError(`still receiving revision ${this.#nextRevision - 1}`));
      return;
    }
    this.#isConfirmed = true;
    this.#hooks.heartbeat?.onConfirmed();
  }

  markUnconfirmed(error: Error): void {
    if (this.#isEnded) return;
    this.#isConfirmed = false;
    this.#hooks.heartbeat?.onUnconfirmed(error);
  }

  // ---- responses

  #onCreated(header: ResponseHeader | undefined): void {
    const revision = header?.revision ?? 0;
    // A watch without a start revision begins after the revision at which the server created it. Record that revision,
    // so that a reconnect before the first event does not skip ahead.
    if (this.#nextRevision === 0) this.#nextRevision = revision + 1;
    this.#hooks.history?.record(Math.min(this.#nextRevision - 1, revision), [], header);
    this.#hooks.onCreated?.(revision);
  }

  #record(events: readonly WatchEvent[], header: ResponseHeader | undefined): void {
    const isRepeated = (events[0]?.kv.mod_revision ?? this.#nextRevision) < this.#nextRevision;
    const fresh = isRepeated ? events.filter(({ kv }) => kv.mod_revision >= this.#nextRevision) : events;
    if (fresh.length > 0) this.#lastEventsMs = performance.now();
    const revision = events.at(-1)?.kv.mod_revision ?? header?.revision ?? 0;
    this.#hooks.history?.record(revision, fresh, header);
  }

  #onCanceled(response: WatchResponse): void {
    if (response.compact_revision > 0) {
      this.#push({ kind: 'compacted', compactRevision: response.compact_revision }, 0);
      this.end();
      return;
    }
    const reason = response.cancel_reason.replace(/^rpc error: code = \w+ desc = /, '');
    this.end(
      reason === ''
        ? otherError(GrpcStatus.CANCELLED, 'the server canceled the watch without giving a reason')
        : errorFromText(GrpcStatus.INVALID_ARGUMENT, reason),
    );
  }

  /** A catch-up response spans many revisions. Each revision becomes its own item. */
  #receiveEvents(events: readonly WatchEvent[]): void {
    let from = 0;
    while (from < events.length) {
      const revision = events[from]!.kv.mod_revision;
      let to = from;
      let bytes = 0;
      while (to < events.length && events[to]!.kv.mod_revision === revision) bytes += estimateEventSize(events[to++]!);
      if (revision >= this.#nextRevision) {
        this.#nextRevision = revision + 1;
        this.#push({ kind: 'events', revision, events: events.slice(from, to) }, bytes);
      }
      from = to;
    }
  }

  #receiveAsBatch(all: readonly WatchEvent[], header: ResponseHeader | undefined): void {
    const events = all.filter((event) => event.kv.mod_revision >= this.#nextRevision);
    const revision = events.at(-1)?.kv.mod_revision;
    if (revision === undefined) return;
    this.#nextRevision = revision + 1;
    const bytes = events.reduce((sum, event) => sum + estimateEventSize(event), 0);
    this.#push({ kind: 'events', revision, events, ...(header && { header }) }, bytes);
  }

  #receiveProgress(revision: number): void {
    if (revision === 0) return;
    if (revision >= this.#nextRevision) this.#nextRevision = revision + 1;
    this.#pushProgress(revision);
  }

  #pushProgress(revision: number): void {
    const last = this.#queue.at(-1)?.item;
    if (last?.kind === 'progress') last.revision = revision;
    else this.#push({ kind: 'progress', revision }, 0);
  }

  #push(item: WatchItem, bytes: number): void {
    const waiter = this.#waiters.shift();
    if (waiter !== undefined) {
      waiter.resolve({ value: item, done: false });
      return;
    }
    this.#queue.push({ item, bytes });
    this.#queuedBytes += bytes;
  }

  #releaseWhenFull(): void {
    if (this.#queue.length <= WATCH_QUEUE_ITEMS_MAX && this.#queuedBytes <= WATCH_QUEUE_BYTES_MAX) return;
    this.#released = true;
    this.markUnconfirmed(new LagError('the application is consuming changes too slowly'));
    this.#host.release(this);
  }
}

/** The schema makes `kv` optional, but servers always send it. */
const hasKeyValue = (event: Event): event is WatchEvent => event.kv !== undefined;

/** Estimates an event's memory use, in bytes. */
function estimateEventSize({ kv, prev_kv: before }: WatchEvent): number {
  return 128 + kv.key.length + kv.value.length + (before === undefined ? 0 : before.key.length + before.value.length);
}

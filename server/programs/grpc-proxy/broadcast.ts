/**
 * An upstream watch and the client watches that share it. Tracks their positions and fans out events. watch-coalescer.ts
 * handles communication with the store.
 */

import type { ByteString } from '../../../core/util/bytes.ts';
import { ensureEventEncoded } from '../../../core/watch/responses.ts';
import type { Event, ResponseHeader, WatchResponse } from '../../../core/wire/messages.ts';

/** A single client watch. */
export interface WatchReceiver {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
  readonly prevKv: boolean;
  /** The next revision to deliver. 0 means the current revision, which is not known yet. */
  nextRevision: number;
  /** For a watch that starts at the current revision, the latest revision that its client may already have seen. */
  readonly floorRevision: number;
  /** The shared watch; undefined while the client is not reading. */
  broadcast: Broadcast | undefined;
  /** Whether the client has stopped reading, in which case the watch keeps its position. */
  readonly blocked: boolean;
  /** Called when the watch is created. `header.revision` is the current revision. */
  created(header: ResponseHeader): void;
  /** Delivers the events of whole revisions, all at or after `next`. */
  events(header: ResponseHeader, events: Event[]): void;
  /** Called when all events up to the header's revision have been delivered. */
  progress(header: ResponseHeader): void;
  /** Called when the store cancels or rejects the watch. */
  canceled(response: WatchResponse): void;
  /** Called when the watch is removed from the broadcast because its client is not reading. */
  parked(): void;
}

export const NO_HEADER: ResponseHeader = { cluster_id: 0n, member_id: 0n, revision: 0, raft_term: 0 };

export class Broadcast {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
  readonly receivers = new Set<WatchReceiver>();
  /** The next revision expected from the store. 0 means the current revision, which is not known yet. */
  nextRevision: number;
  /** The watch ID on the current upstream stream; undefined until the store confirms the watch. */
  upstreamId: bigint | undefined;
  /** Whether the watch has caught up and is receiving live events. */
  live = false;
  header: ResponseHeader = NO_HEADER;

  constructor(key: ByteString, rangeEnd: ByteString, start: number) {
    this.key = key;
    this.rangeEnd = rangeEnd;
    this.nextRevision = start;
  }

  /** True if a receiver at `next` would miss nothing here and would not have to wait for older history. */
  canServe(next: number): boolean {
    if (next === 0) return this.nextRevision === 0 || this.live;
    return this.nextRevision > 0 && (this.nextRevision === next || (this.live && this.nextRevision < next));
  }

  add(receiver: WatchReceiver): void {
    this.receivers.add(receiver);
    receiver.broadcast = this;
    if (this.upstreamId !== undefined) this.#notifyCreated(receiver);
  }

  /** Called when the store confirms the watch. */
  onCreated(upstreamId: bigint, header: ResponseHeader): void {
    this.upstreamId = upstreamId;
    this.header = header;
    if (this.nextRevision === 0) this.nextRevision = header.revision + 1;
    this.live = this.nextRevision > header.revision;
    for (const receiver of [...this.receivers]) this.#notifyCreated(receiver);
  }

  /** Called when the upstream stream breaks. The watch will be recreated at its current position. */
  onInterrupted(): void {
    this.upstreamId = undefined;
    this.live = false;
  }

  /** Delivers the events of whole revisions. Returns the number of receivers served. */
  deliver(header: ResponseHeader, events: readonly Event[]): number {
    this.header = header;
    const last = events.at(-1)!.kv!.mod_revision;
    if (last >= this.nextRevision) this.nextRevision = last + 1;
    if (last === header.revision) this.live = true;
    const variants = new EventVariants(events, this.receivers.size > 1);
    let served = 0;
    for (const receiver of [...this.receivers]) {
      if (receiver.broadcast !== this) continue;
      if (receiver.blocked) this.#park(receiver);
      else {
        receiver.events(header, variants.from(receiver.nextRevision, receiver.prevKv));
        receiver.nextRevision = Math.max(receiver.nextRevision, last + 1);
        served++;
      }
    }
    return served;
  }

  /** Called when the store has sent everything up to the header's revision. */
  onProgress(header: ResponseHeader): void {
    this.header = header;
    this.live = true;
    this.nextRevision = Math.max(this.nextRevision, header.revision + 1);
    for (const receiver of [...this.receivers]) {
      if (receiver.nextRevision > header.revision + 1) continue;
      receiver.nextRevision = header.revision + 1;
      if (receiver.blocked) this.#park(receiver);
      else receiver.progress(header);
    }
  }

  #notifyCreated(receiver: WatchReceiver): void {
    const revision = Math.max(this.nextRevision - 1, this.header.revision, receiver.floorRevision);
    if (receiver.nextRevision === 0) receiver.nextRevision = revision + 1;
    receiver.created({ ...this.header, revision });
  }

  #park(receiver: WatchReceiver): void {
    this.receivers.delete(receiver);
    receiver.broadcast = undefined;
    receiver.parked();
  }
}

/** Caches an event list with and without previous values, so that each variant is built only once. */
class EventVariants {
  readonly #events: readonly Event[];
  readonly #isShared: boolean;
  readonly #variants = new Map<boolean, Event[]>();

  /** If `isShared`, the events go to several receivers, so they are encoded once up front. */
  constructor(events: readonly Event[], isShared: boolean) {
    this.#events = events;
    this.#isShared = isShared;
  }

  from(next: number, prevKv: boolean): Event[] {
    const all = this.#variants.get(prevKv) ?? this.#build(prevKv);
    this.#variants.set(prevKv, all);
    const first = all.findIndex(({ kv }) => kv!.mod_revision >= next);
    return first === 0 ? all : first === -1 ? [] : all.slice(first);
  }

  #build(prevKv: boolean): Event[] {
    return this.#events.map((event) => {
      const variant = prevKv || event.prev_kv === undefined ? event : { ...event, prev_kv: undefined };
      return this.#isShared ? ensureEventEncoded(variant) : variant;
    });
  }
}

/**
 * A v2 API watch: watches the keys and markers under a path and converts each revision's changes to v2 events. It can
 * start anywhere in the retained history, buffers nothing for a slow client, and ends when the caller loses permission.
 */
import type { RosterError } from '../../../core/errors.ts';
import { computeWatchSpans, toV2Events } from '../../../core/v2/events.ts';
import type { V2Result } from '../../../core/v2/node.ts';
import type { WatchStream } from '../../../core/watch/watch-stream.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { type Event, WatchCreateRequest, type WatchResponse } from '../../../core/wire/messages.ts';
import type { CallContext, Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import { DeliveryCache } from '../http/delivery-cache.ts';
import type { RpcContext } from '../rpc/context.ts';
import type { KeyWatch } from './key-request.ts';

/** Messages sent by a watch: first whether it started, then its events. */
export type V2WatchMessage =
  | { readonly began: number }
  | { readonly cleared: { readonly oldest: number; readonly asked: number; readonly index: number } }
  | { readonly events: readonly V2Result[] };

const convertedEvents = new DeliveryCache<V2Result[]>();

export class V2WatchCall implements StreamHandler<KeyWatch> {
  readonly #context: RpcContext;
  readonly #call: CallContext;
  readonly #responder: Responder<V2WatchMessage>;
  readonly #stream: WatchStream;
  readonly #stopListening: () => void;
  #watch: KeyWatch | undefined;
  #closed = false;

  constructor(context: RpcContext, call: CallContext, responder: Responder<V2WatchMessage>) {
    this.#context = context;
    this.#call = call;
    this.#responder = responder;
    this.#stream = context.machine.hub.openStream({ send: (response) => this.#onResponse(response) });
    responder.onDrain = () => this.#stream.drained();
    this.#stopListening = context.security.onChange(() => this.#onAuthChange());
  }

  message(watch: KeyWatch): void {
    const { admission } = this.#call;
    if (admission === undefined) this.#begin(watch);
    else {
      admission.checkConfirmed(toAccessRequest(watch), (denial) => {
        if (this.#closed) return;
        if (denial === undefined) this.#begin(watch);
        else this.#end(denial);
      });
    }
  }

  #begin(watch: KeyWatch): void {
    const { store } = this.#context.machine;
    const { revision: index, compactRevision } = store;
    // Compacting at a revision may remove some of that revision's changes, so the watch must start after it.
    if (watch.waitIndex > 0 && watch.waitIndex <= compactRevision) {
      this.#responder.send({ cleared: { oldest: compactRevision + 1, asked: watch.waitIndex, index } });
      this.#end();
      return;
    }
    this.#watch = watch;
    this.#responder.send({ began: index });
    if (this.#closed) return;
    const { nodes, markers } = computeWatchSpans(watch);
    const request = { ...createDefaultMessage(WatchCreateRequest), key: nodes.from, range_end: nodes.to };
    const error = this.#stream.create(
      { ...request, start_revision: watch.waitIndex },
      { key: markers.from, rangeEnd: markers.to },
    );
    if (error !== undefined) this.#end(error);
  }

  /** Handles a watch response from the store. Returns false to apply backpressure. */
  #onResponse(response: WatchResponse): boolean {
    if (this.#closed) return true;
    // History was compacted before the watch could read it. The client retries and gets the error on that request.
    if (response.canceled) {
      this.#end();
      return true;
    }
    if (response.events.length === 0) return true;
    const { path, recursive } = this.#watch!;
    const events = convertedEvents.get(response.events, `${recursive} ${path}`, () =>
      this.#toV2Events(response.events),
    );
    return events.length === 0 || this.#responder.send({ events });
  }

  #toV2Events(all: readonly Event[]): V2Result[] {
    const { store } = this.#context.machine;
    const converted: V2Result[] = [];
    for (let start = 0; start < all.length;) {
      const revision = all[start]!.kv!.mod_revision;
      let end = start + 1;
      while (end < all.length && all[end]!.kv!.mod_revision === revision) end++;
      const revisionEvents = start === 0 && end === all.length ? all : all.slice(start, end);
      for (const event of toV2Events(store, revision, revisionEvents, this.#watch!)) converted.push(event);
      start = end;
    }
    return converted;
  }

  #onAuthChange(): void {
    const { admission } = this.#call;
    if (admission === undefined || this.#watch === undefined || !this.#context.machine.auth.enabled) return;
    admission.recheck(toAccessRequest(this.#watch), (denial) => {
      if (denial !== undefined) this.#end(denial);
    });
  }

  #end(error?: RosterError): void {
    if (this.#closed) return;
    this.cancel();
    this.#responder.end(error);
  }

  halfClose(): void {}

  cancel(): void {
    this.#closed = true;
    this.#stopListening();
    this.#stream.close();
  }
}

function toAccessRequest({ path, recursive }: KeyWatch): object {
  return { path, subtree: recursive };
}

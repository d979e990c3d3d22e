/**
 * Serves one watch over plain HTTP in any format. Runs a Watch call with backpressure, sends keep-alives and reports
 * why the watch ended. Events are never queued: a client that falls behind catches up from history.
 */
import { GrpcStatus, otherError, type RosterError, rosterError } from '../../../core/errors.ts';
import { assert } from '../../../core/util/assert.ts';
import type * as m from '../../../core/wire/messages.ts';
import type { Responder, StreamHandler, StreamMethod } from '../../../lib/grpc/call/service.ts';
import { DeliveryCache } from '../http/delivery-cache.ts';
import { StreamingBody, UNBUFFERED_HEADERS } from '../http/streaming-body.ts';
import { buildErrorResponseParts, parseCancelReason } from './errors.ts';
import type { KvCall } from './kv-call.ts';
import type { AuthorFieldProvider } from './list.ts';
import { groupByRevision, type WatchFormatter, type WatchMessage } from './watch-lines.ts';

export interface WatchTimings {
  /** Keep-alive interval while there are no events. */
  readonly keepAliveMs: number;
  /** A client is disconnected if it reads nothing for this long while data is pending. */
  readonly stallMs: number;
  /** Grace period for a stalled client to read the error before it is disconnected. */
  readonly cutMs: number;
}

export const WATCH_TIMINGS: WatchTimings = { keepAliveMs: 15_000, stallMs: 60_000, cutMs: 5_000 };

export interface WatchResponderOptions {
  readonly call: KvCall;
  readonly create: m.WatchCreateRequest;
  readonly authors: AuthorFieldProvider;
  readonly format: WatchFormatter;
  readonly contentType: string;
  readonly timings: WatchTimings;
  /** Returns this member's current compact revision. */
  readonly compactRevision: () => number;
  /** Closes the connection of a stalled client. */
  readonly cut: () => void;
  /** Settles the HTTP request, with a response or with an error. */
  readonly settle: { resolve: (response: Response) => void; reject: (error: RosterError) => void };
  readonly onFinished: () => void;
}

const encodedEvents = new DeliveryCache<Buffer[]>();

export class WatchResponder implements Responder<m.WatchResponse> {
  onDrain: (() => void) | undefined;
  readonly #options: WatchResponderOptions;
  #handler: StreamHandler<m.WatchRequest> | undefined;
  #body: StreamingBody | undefined;
  #isFinished = false;
  #hasSentSinceTick = false;
  #ticker: NodeJS.Timeout | undefined;
  #stallTimer: NodeJS.Timeout | undefined;

  constructor(options: WatchResponderOptions) {
    this.#options = options;
  }

  begin(method: StreamMethod<m.WatchRequest, m.WatchResponse>): void {
    const { call, create } = this.#options;
    const handler = method.open(call, this);
    // The method may have rejected the call immediately.
    if (this.#isFinished) return;
    this.#handler = handler;
    call.onCancel(() => this.#onDisconnect());
    if (!this.#isFinished) handler.message({ create_request: create });
  }

  /** Called when the member stops. */
  stop(error: RosterError): void {
    this.#fail(error);
  }

  // ---- called by the method

  send(response: m.WatchResponse): boolean {
    if (this.#isFinished) return true;
    const { header, created, canceled, compact_revision, cancel_reason, events } = response;
    if (created && canceled) this.#reject(parseCancelReason(cancel_reason));
    else if (created) this.#onCreated(header!.revision);
    else if (canceled && compact_revision > 0) this.#onCompacted(compact_revision);
    else if (canceled) this.#fail(parseCancelReason(cancel_reason));
    else if (events.length === 0) this.#sendMessage({ type: 'progress', revision: header!.revision }, header!.revision);
    else for (const line of this.#encode(events)) this.#write(line);
    return this.#isFinished || this.#body?.isFull !== true;
  }

  end(error: RosterError = otherError(GrpcStatus.UNAVAILABLE, 'the watch has ended')): void {
    if (this.#isFinished) return;
    this.#handler = undefined;
    this.#fail(error);
  }

  // ---- internal

  #onCreated(revision: number): void {
    const { create, contentType, settle, timings } = this.#options;
    const body = new StreamingBody();
    body.onDrain = () => this.#onDrained();
    body.onDisconnect = () => this.#onDisconnect();
    this.#body = body;
    const headers = {
      'Content-Type': contentType,
      'Cache-Control': 'no-cache',
      'X-Content-Type-Options': 'nosniff',
      ...UNBUFFERED_HEADERS,
      Vary: 'Accept',
    };
    settle.resolve(new Response(body.stream, { headers }));
    const from = create.start_revision > 0 ? create.start_revision : revision + 1;
    this.#sendMessage({ type: 'watching', revision, from }, from - 1);
    this.#ticker = setInterval(() => this.#tick(), timings.keepAliveMs);
    this.#ticker.unref();
  }

  #encode(events: readonly m.Event[]): Buffer[] {
    const { authors, format, contentType } = this.#options;
    const hasAuthors = 'author' in authors(events[0]!.kv!.mod_revision);
    return encodedEvents.get(events, `${contentType} ${hasAuthors}`, () =>
      Array.from(groupByRevision(events, authors), (message) => Buffer.from(format(message, message.revision))),
    );
  }

  #sendMessage(message: WatchMessage, seen: number | undefined): void {
    this.#write(this.#options.format(message, seen));
  }

  #write(text: string | Buffer): void {
    const body = this.#body;
    assert(body !== undefined, 'a message was sent before the watch was created');
    this.#hasSentSinceTick = true;
    if (body.write(text) || this.#stallTimer !== undefined) return;
    const { stallMs } = this.#options.timings;
    this.#stallTimer = setTimeout(() => this.#onStalled(), stallMs);
    this.#stallTimer.unref();
  }

  #onDrained(): void {
    clearTimeout(this.#stallTimer);
    this.#stallTimer = undefined;
    this.onDrain?.();
  }

  /**
   * Requests a progress notification, which is sent immediately unless events are pending or the watch has not started.
   * Falls back to a keep-alive if nothing was sent.
   */
  #tick(): void {
    if (!this.#hasSentSinceTick && this.#body?.isFull === false) {
      this.#handler?.message({ progress_request: {} });
      if (!this.#hasSentSinceTick && !this.#isFinished) this.#sendMessage({ type: 'keep-alive' }, undefined);
    }
    this.#hasSentSinceTick = false;
  }

  #onCompacted(compactRevision: number): void {
    const error = `changes before revision ${compactRevision} have been compacted`;
    const hint =
      'Read the keys again and watch from the returned revision, ' +
      `or use ?rev=${compactRevision} to skip the compacted changes.`;
    // With this event ID, a browser that reconnects automatically resumes after the compacted revisions.
    this.#sendMessage({ type: 'compacted', compactRevision, error, hint }, compactRevision - 1);
    this.#finish();
    this.#body!.end();
  }

  #onStalled(): void {
    const { cut, timings } = this.#options;
    const seconds = Math.round(timings.stallMs / 1000);
    const error = otherError(GrpcStatus.RESOURCE_EXHAUSTED, `the client has not read any data for ${seconds} seconds`);
    const body = this.#body!;
    this.#finishWithError(body, error);
    // A client that resumes reading in time receives the error. The buffer is kept until then, or until the connection
    // is closed.
    const timer = setTimeout(() => {
      cut();
      body.end();
    }, timings.cutMs);
    timer.unref();
    body.onDisconnect = () => clearTimeout(timer);
    body.onDrain = () => {
      clearTimeout(timer);
      body.end();
    };
  }

  #reject(error: RosterError): void {
    this.#finish();
    this.#options.settle.reject(error);
  }

  /** Reports the error as the HTTP response, or as the final message if the watch has started. */
  #fail(error: RosterError): void {
    if (this.#isFinished) return;
    const body = this.#body;
    if (body === undefined) {
      this.#reject(error);
      return;
    }
    this.#finishWithError(body, error);
    body.end();
  }

  #finishWithError(body: StreamingBody, error: RosterError): void {
    const { code, hint } = buildErrorResponseParts(error, this.#options.compactRevision()).body;
    body.write(this.#options.format({ type: 'failed', error: error.message, code, hint }, undefined));
    this.#finish();
  }

  #onDisconnect(): void {
    if (this.#isFinished) return;
    if (this.#body === undefined) this.#reject(rosterError('Canceled'));
    else this.#finish();
  }

  #finish(): void {
    this.#isFinished = true;
    clearInterval(this.#ticker);
    clearTimeout(this.#stallTimer);
    const handler = this.#handler;
    this.#handler = undefined;
    handler?.cancel();
    this.#options.call.finish();
    this.#options.onFinished();
  }
}

/**
 * Serves one watch over plain HTTP in any format. Runs a Watch call with backpressure, sends keep-alives and reports
 * why the watch ended. Events are never queued: a client that falls behind catches up from history.
 */
import { GrpcStatus, otherError, type RosterError, rosterError } from '../../../core/errors.ts';
import { assert } from '../../../core/util/assert.ts';
import type * as m from '../../../core/wire/messages.ts';
import type { Responder, StreamHandler, StreamMethod } from '../../../lib/grpc/call/service.ts';
import { PerDelivery } from '../http/per-delivery.ts';
import { TextBody, UNBUFFERED } from '../http/text-body.ts';
import { errorAnswer, refusalOf } from './errors.ts';
import type { KvCall } from './kv-call.ts';
import type { AuthorField } from './list.ts';
import { type Format, revisionMessages, type WatchMessage } from './watch-lines.ts';

export interface WatchTimes {
  /** Keep-alive interval while there are no events. */
  readonly keepAliveMs: number;
  /** A client is disconnected if it reads nothing for this long while data is pending. */
  readonly stallMs: number;
  /** Grace period for a stalled client to read the error before it is disconnected. */
  readonly cutMs: number;
}

export const WATCH_TIMES: WatchTimes = { keepAliveMs: 15_000, stallMs: 60_000, cutMs: 5_000 };

export interface WatchAnswerOptions {
  readonly call: KvCall;
  readonly create: m.WatchCreateRequest;
  readonly authors: AuthorField;
  readonly format: Format;
  readonly contentType: string;
  readonly times: WatchTimes;
  /** Returns this member's current compact revision. */
  readonly compactRevision: () => number;
  /** Closes the connection of a stalled client. */
  readonly cut: () => void;
  /** Settles the HTTP request, with a response or with an error. */
  readonly settle: { resolve: (response: Response) => void; reject: (error: RosterError) => void };
  readonly onOver: () => void;
}

const encodedEvents = new PerDelivery<Buffer[]>();

export class WatchAnswer implements Responder<m.WatchResponse> {
  onDrain: (() => void) | undefined;
  readonly #options: WatchAnswerOptions;
  #handler: StreamHandler<m.WatchRequest> | undefined;
  #body: TextBody | undefined;
  #over = false;
  #spoken = false;
  #ticker: NodeJS.Timeout | undefined;
  #stall: NodeJS.Timeout | undefined;

  constructor(options: WatchAnswerOptions) {
    this.#options = options;
  }

  begin(method: StreamMethod<m.WatchRequest, m.WatchResponse>): void {
    const { call, create } = this.#options;
    const handler = method.open(call, this);
    // The method may have rejected the call immediately.
    if (this.#over) return;
    this.#handler = handler;
    call.onCancel(() => this.#leave());
    if (!this.#over) handler.message({ create_request: create });
  }

  /** Called when the member stops. */
  stop(error: RosterError): void {
    this.#fail(error);
  }

  // ---- called by the method

  send(response: m.WatchResponse): boolean {
    if (this.#over) return true;
    const { header, created, canceled, compact_revision, cancel_reason, events } = response;
    if (created && canceled) this.#refuse(refusalOf(cancel_reason));
    else if (created) this.#created(header!.revision);
    else if (canceled && compact_revision > 0) this.#compacted(compact_revision);
    else if (canceled) this.#fail(refusalOf(cancel_reason));
    else if (events.length === 0) this.#say({ type: 'progress', revision: header!.revision }, header!.revision);
    else for (const line of this.#encode(events)) this.#write(line);
    return this.#over || this.#body?.full !== true;
  }

  end(error: RosterError = otherError(GrpcStatus.UNAVAILABLE, 'the watch has ended')): void {
    if (this.#over) return;
    this.#handler = undefined;
    this.#fail(error);
  }

  // ---- internal

  #created(revision: number): void {
    const { create, contentType, settle, times } = this.#options;
    const body = new TextBody();
    body.onDrain = () => this.#drained();
    body.onLeave = () => this.#leave();
    this.#body = body;
    const headers = {
      'Content-Type': contentType,
      'Cache-Control': 'no-cache',
      'X-Content-Type-Options': 'nosniff',
      ...UNBUFFERED,
      Vary: 'Accept',
    };
    settle.resolve(new Response(body.stream, { headers }));
    const from = create.start_revision > 0 ? create.start_revision : revision + 1;
    this.#say({ type: 'watching', revision, from }, from - 1);
    this.#ticker = setInterval(() => this.#tick(), times.keepAliveMs);
    this.#ticker.unref();
  }

  #encode(events: readonly m.Event[]): Buffer[] {
    const { authors, format, contentType } = this.#options;
    const hasAuthors = 'author' in authors(events[0]!.kv!.mod_revision);
    return encodedEvents.get(events, `${contentType} ${hasAuthors}`, () =>
      Array.from(revisionMessages(events, authors), (message) => Buffer.from(format(message, message.revision))),
    );
  }

  #say(message: WatchMessage, seen: number | undefined): void {
    this.#write(this.#options.format(message, seen));
  }

  #write(text: string | Buffer): void {
    const body = this.#body;
    assert(body !== undefined, 'a message was sent before the watch was created');
    this.#spoken = true;
    if (body.write(text) || this.#stall !== undefined) return;
    const { stallMs } = this.#options.times;
    this.#stall = setTimeout(() => this.#stalled(), stallMs);
    this.#stall.unref();
  }

  #drained(): void {
    clearTimeout(this.#stall);
    this.#stall = undefined;
    this.onDrain?.();
  }

  /**
   * Requests a progress notification, which is sent immediately unless events are pending or the watch has not started.
   * Falls back to a keep-alive if nothing was sent.
   */
  #tick(): void {
    if (!this.#spoken && this.#body?.full === false) {
      this.#handler?.message({ progress_request: {} });
      if (!this.#spoken && !this.#over) this.#say({ type: 'keep-alive' }, undefined);
    }
    this.#spoken = false;
  }

  #compacted(compactRevision: number): void {
    const error = `changes before revision ${compactRevision} have been compacted`;
    const hint =
      'Read the keys again and watch from the returned revision, ' +
      `or use ?rev=${compactRevision} to skip the compacted changes.`;
    // With this event ID, a browser that reconnects automatically resumes after the compacted revisions.
    this.#say({ type: 'compacted', compactRevision, error, hint }, compactRevision - 1);
    this.#finish();
    this.#body!.end();
  }

  #stalled(): void {
    const { cut, times } = this.#options;
    const seconds = Math.round(times.stallMs / 1000);
    const error = otherError(GrpcStatus.RESOURCE_EXHAUSTED, `the client has not read any data for ${seconds} seconds`);
    const body = this.#body!;
    this.#lastWords(body, error);
    // A client that resumes reading in time receives the error. The buffer is kept until then, or until the connection
    // is closed.
    const timer = setTimeout(() => {
      cut();
      body.end();
    }, times.cutMs);
    timer.unref();
    body.onLeave = () => clearTimeout(timer);
    body.onDrain = () => {
      clearTimeout(timer);
      body.end();
    };
  }

  #refuse(error: RosterError): void {
    this.#finish();
    this.#options.settle.reject(error);
  }

  /** Reports the error as the HTTP response, or as the final message if the watch has started. */
  #fail(error: RosterError): void {
    if (this.#over) return;
    const body = this.#body;
    if (body === undefined) {
      this.#refuse(error);
      return;
    }
    this.#lastWords(body, error);
    body.end();
  }

  #lastWords(body: TextBody, error: RosterError): void {
    const { code, hint } = errorAnswer(error, this.#options.compactRevision()).body;
    body.write(this.#options.format({ type: 'failed', error: error.message, code, hint }, undefined));
    this.#finish();
  }

  #leave(): void {
    if (this.#over) return;
    if (this.#body === undefined) this.#refuse(rosterError('Canceled'));
    else this.#finish();
  }

  #finish(): void {
    this.#over = true;
    clearInterval(this.#ticker);
    clearTimeout(this.#stall);
    const handler = this.#handler;
    this.#handler = undefined;
    handler?.cancel();
    this.#options.call.over();
    this.#options.onOver();
  }
}

/**
 * The HTTP response to a v2 watch. Sends the headers once the watch has started, followed by a single event or, with
 * `stream`, one event per line subject to client flow control.
 */
import type { RosterError } from '../../../core/errors.ts';
import type { Responder } from '../../../lib/grpc/call/service.ts';
import { DeliveryCache } from '../http/delivery-cache.ts';
import { StreamingBody, UNBUFFERED_HEADERS } from '../http/streaming-body.ts';
import { V2Error, V2ErrorCode } from './errors.ts';
import { type Clock, formatResult } from './json.ts';
import type { V2WatchMessage } from './watch.ts';

export interface WatchResponderDeps {
  headers(index: number): Record<string, string>;
  clock(): Clock;
  /** Builds the response for a rejected watch. */
  renderError(error: RosterError | V2Error): Response;
  /** Called once. */
  resolve(response: Response): void;
}

const encodedEvents = new DeliveryCache<Buffer[]>();

export class V2WatchResponder implements Responder<V2WatchMessage> {
  onDrain: (() => void) | undefined;
  /** Cancels the watch. Called at most once, and never after `end`. */
  onCancel: () => void = () => {};
  /** Called when the watch has ended, for any reason. */
  onClose: () => void = () => {};
  readonly #isStreaming: boolean;
  readonly #deps: WatchResponderDeps;
  #body: StreamingBody | undefined;
  #closed = false;

  constructor(stream: boolean, deps: WatchResponderDeps) {
    this.#isStreaming = stream;
    this.#deps = deps;
  }

  send(message: V2WatchMessage): boolean {
    if (this.#closed) return true;
    if ('began' in message) this.#begin(message.began);
    else if ('cleared' in message) this.#sendIndexCleared(message.cleared);
    else return this.#sendEvents(this.#body!, message.events);
    return true;
  }

  /** Ends the response. As in etcd, a watch that has already started ends without an error, and the client retries. */
  end(error?: RosterError): void {
    if (this.#closed) return;
    this.#finish();
    if (this.#body !== undefined) this.#body.end();
    else if (error !== undefined) this.#deps.resolve(this.#deps.renderError(error));
  }

  /** Called when the client has disconnected. */
  onDisconnect(): void {
    if (this.#closed) return;
    this.#finish();
    this.onCancel();
  }

  abort(error: RosterError): void {
    if (this.#closed) return;
    this.onCancel();
    this.end(error);
  }

  #sendIndexCleared({ oldest, asked, index }: { oldest: number; asked: number; index: number }): void {
    const cause = `the requested history has been cleared [${oldest}/${asked}]`;
    this.#finish();
    this.#deps.resolve(this.#deps.renderError(new V2Error(V2ErrorCode.EVENT_INDEX_CLEARED, cause, index)));
  }

  #sendEvents(body: StreamingBody, events: Extract<V2WatchMessage, { events: unknown }>['events']): boolean {
    const sent = this.#isStreaming ? events : events.slice(0, 1);
    const lines = encodedEvents.get(sent, '', () => {
      const clock = this.#deps.clock();
      return sent.map((event) => Buffer.from(formatResult(event, clock)));
    });
    for (const line of lines) body.write(line);
    if (!this.#isStreaming) {
      this.#finish();
      body.end();
      this.onCancel();
      return true;
    }
    return !body.isFull;
  }

  #begin(index: number): void {
    const body = new StreamingBody();
    body.onDrain = () => this.onDrain?.();
    body.onDisconnect = () => this.onDisconnect();
    this.#body = body;
    // An explicit Transfer-Encoding makes Node send the headers immediately, so the client knows that the watch has
    // started.
    const headers = { ...this.#deps.headers(index), ...UNBUFFERED_HEADERS, 'Transfer-Encoding': 'chunked' };
    this.#deps.resolve(new Response(body.stream, { headers }));
  }

  #finish(): void {
    this.#closed = true;
    this.onClose();
  }
}

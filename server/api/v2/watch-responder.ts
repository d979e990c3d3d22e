/**
 * The HTTP response to a v2 watch. Sends the headers once the watch has started, followed by a single event or, with
 * `stream`, one event per line subject to client flow control.
 */
import type { RosterError } from '../../../core/errors.ts';
import type { Responder } from '../../../lib/grpc/call/service.ts';
import { PerDelivery } from '../http/per-delivery.ts';
import { TextBody, UNBUFFERED } from '../http/text-body.ts';
import { V2Error, V2ErrorCode } from './errors.ts';
import { answerText, type Clock } from './json.ts';
import type { V2WatchAnswer } from './watch.ts';

export interface WatchResponse {
  headers(index: number): Record<string, string>;
  clock(): Clock;
  /** Builds the response for a rejected watch. */
  refused(error: RosterError | V2Error): Response;
  /** Called once. */
  resolve(response: Response): void;
}

const encodedEvents = new PerDelivery<Buffer[]>();

export class V2WatchResponder implements Responder<V2WatchAnswer> {
  onDrain: (() => void) | undefined;
  /** Cancels the watch. Called at most once, and never after `end`. */
  onCancel: () => void = () => {};
  /** Called when the watch has ended, for any reason. */
  onOver: () => void = () => {};
  readonly #stream: boolean;
  readonly #to: WatchResponse;
  #body: TextBody | undefined;
  #over = false;

  constructor(stream: boolean, to: WatchResponse) {
    this.#stream = stream;
    this.#to = to;
  }

  send(answer: V2WatchAnswer): boolean {
    if (this.#over) return true;
    if ('began' in answer) this.#begin(answer.began);
    else if ('cleared' in answer) this.#cleared(answer.cleared);
    else return this.#events(this.#body!, answer.events);
    return true;
  }

  /** Ends the response. As in etcd, a watch that has already started ends without an error, and the client retries. */
  end(error?: RosterError): void {
    if (this.#over) return;
    this.#finish();
    if (this.#body !== undefined) this.#body.end();
    else if (error !== undefined) this.#to.resolve(this.#to.refused(error));
  }

  /** Called when the client has disconnected. */
  leave(): void {
    if (this.#over) return;
    this.#finish();
    this.onCancel();
  }

  refuse(error: RosterError): void {
    if (this.#over) return;
    this.onCancel();
    this.end(error);
  }

  #cleared({ oldest, asked, index }: { oldest: number; asked: number; index: number }): void {
    const cause = `the requested history has been cleared [${oldest}/${asked}]`;
    this.#finish();
    this.#to.resolve(this.#to.refused(new V2Error(V2ErrorCode.EVENT_INDEX_CLEARED, cause, index)));
  }

  #events(body: TextBody, events: Extract<V2WatchAnswer, { events: unknown }>['events']): boolean {
    const sent = this.#stream ? events : events.slice(0, 1);
    const lines = encodedEvents.get(sent, '', () => {
      const clock = this.#to.clock();
      return sent.map((event) => Buffer.from(answerText(event, clock)));
    });
    for (const line of lines) body.write(line);
    if (!this.#stream) {
      this.#finish();
      body.end();
      this.onCancel();
      return true;
    }
    return !body.full;
  }

  #begin(index: number): void {
    const body = new TextBody();
    body.onDrain = () => this.onDrain?.();
    body.onLeave = () => this.leave();
    this.#body = body;
    // An explicit Transfer-Encoding makes Node send the headers immediately, so the client knows that the watch has
    // started.
    const headers = { ...this.#to.headers(index), ...UNBUFFERED, 'Transfer-Encoding': 'chunked' };
    this.#to.resolve(new Response(body.stream, { headers }));
  }

  #finish(): void {
    this.#over = true;
    this.onOver();
  }
}

/**
 * Streams a list response while the list is being read, as one JSON object or as NDJSON. The HTTP status is sent with
 * the first data, so a later error aborts the connection to keep a partial list from looking complete.
 */
import type { RosterError } from '../../../core/errors.ts';
import type { Responder } from '../../../lib/grpc/call/service.ts';
import { LONG_READ_BUFFER_BYTES, StreamingBody } from '../http/streaming-body.ts';

export interface ListFormat {
  /** Name of the array in the JSON object. */
  readonly name: string;
  readonly lines: boolean;
}

export class ListResponder<Res extends object> implements Responder<Res> {
  onDrain: (() => void) | undefined;
  /** Called when the client has disconnected. */
  onDisconnect: () => void = () => {};
  isFinished = false;
  readonly #format: ListFormat;
  readonly #extractEntries: (response: Res) => Iterable<object>;
  readonly #buildSummary: () => object;
  readonly #resolve: (response: Response) => void;
  readonly #reject: (error: RosterError) => void;
  #body: StreamingBody | undefined;
  #isFirstEntry = true;

  /**
   * `entries` converts each response to JSON objects; `summary` returns the fields that follow the list.
   * `settle.reject` is called if the list fails before any data was sent.
   */
  constructor(
    format: ListFormat,
    make: { entries: (response: Res) => Iterable<object>; summary: () => object },
    settle: { resolve: (response: Response) => void; reject: (error: RosterError) => void },
  ) {
    this.#format = format;
    this.#extractEntries = make.entries;
    this.#buildSummary = make.summary;
    this.#resolve = settle.resolve;
    this.#reject = settle.reject;
  }

  send(response: Res): boolean {
    if (this.isFinished) return true;
    let text = '';
    for (const entry of this.#extractEntries(response)) {
      if (!this.#format.lines) text += this.#isFirstEntry ? `{"${this.#format.name}":[\n` : ',\n';
      text += JSON.stringify(entry);
      if (this.#format.lines) text += '\n';
      this.#isFirstEntry = false;
    }
    return this.#open().write(text);
  }

  end(error?: RosterError): void {
    if (this.isFinished) return;
    this.isFinished = true;
    if (error !== undefined) {
      if (this.#body === undefined) this.#reject(error);
      else this.#body.abort(error);
      return;
    }
    const summary = JSON.stringify(this.#buildSummary());
    const body = this.#open();
    if (this.#format.lines) body.write(`${summary}\n`);
    else body.write(`${this.#isFirstEntry ? `{"${this.#format.name}":[` : '\n'}],${summary.slice(1)}\n`);
    body.end();
  }

  #open(): StreamingBody {
    if (this.#body !== undefined) return this.#body;
    const body = new StreamingBody(LONG_READ_BUFFER_BYTES);
    body.onDrain = () => this.onDrain?.();
    body.onDisconnect = () => this.onDisconnect();
    this.#body = body;
    const type = this.#format.lines ? 'application/x-ndjson' : 'application/json';
    this.#resolve(new Response(body.stream, { status: 200, headers: { 'Content-Type': type, Vary: 'Accept' } }));
    return body;
  }
}

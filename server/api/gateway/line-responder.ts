/**
 * Writes the response of a streaming JSON gateway call as one JSON object per line, with backpressure. The HTTP status
 * is sent with the first line; if the call fails before then, the error determines the status. Closes the request gate
 * while the client is not reading.
 */
import type { RosterError } from '../../../core/errors.ts';
import { toJson } from '../../../core/wire/json.ts';
import { WatchResponse } from '../../../core/wire/messages.ts';
import type { RequestGate, RequestPause } from '../../../lib/grpc/call/request-gate.ts';
import type { Responder, StreamMethod } from '../../../lib/grpc/call/service.ts';
import { DeliveryCache } from '../http/delivery-cache.ts';
import { StreamingBody, UNBUFFERED_HEADERS } from '../http/streaming-body.ts';
import { toHttpStatus, toStreamErrorBody } from './grpc-status.ts';

/** Headers that grpc-gateway sends with every response. */
export const JSON_HEADERS: Readonly<Record<string, string>> = {
  'Content-Type': 'application/json',
  'Grpc-Metadata-Content-Type': 'application/grpc',
};

const encodedEvents = new DeliveryCache<Buffer>();

export class LineResponder implements Responder<object> {
  onDrain: (() => void) | undefined;
  /** Notifies the handler to release its resources. Called at most once, and never after `end`. */
  onCancel: () => void = () => {};
  /** Called when the call has ended, for any reason. */
  onFinish: () => void = () => {};
  readonly #method: StreamMethod;
  readonly #resolve: (response: Response) => void;
  readonly #backpressure: RequestPause;
  #body: StreamingBody | undefined;
  #isFinished = false;

  constructor(method: StreamMethod, requests: RequestGate, resolve: (response: Response) => void) {
    this.#method = method;
    this.#backpressure = requests.createPause();
    this.#resolve = resolve;
  }

  send(response: object): boolean {
    if (this.#isFinished) return true;
    const hasRoom = this.#open().write(this.#encode(response));
    if (!hasRoom) this.#backpressure.set(true);
    return hasRoom;
  }

  end(error?: RosterError): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.onFinish();
    if (error !== undefined && this.#body === undefined) {
      const headers = { 'Content-Type': 'application/json' };
      this.#resolve(new Response(formatErrorLine(error), { status: toHttpStatus(error), headers }));
      return;
    }
    const body = this.#open();
    if (error !== undefined) body.write(formatErrorLine(error));
    body.end();
  }

  /** Called when the client has disconnected. */
  handleDisconnect(): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.onFinish();
    this.onCancel();
  }

  /** Ends the call because a request is invalid or the deadline has expired. */
  abort(error: RosterError): void {
    if (this.#isFinished) return;
    this.onCancel();
    this.end(error);
  }

  #encode(response: object): Buffer {
    const type = this.#method.response;
    const encode = () => Buffer.from(`{"result":${toJson(type, response)}}\n`);
    if (type.name !== WatchResponse.name) return encode();
    const { events, header, watch_id, fragment } = response as WatchResponse;
    if (events.length === 0) return encode();
    return encodedEvents.get(events, `${header!.revision} ${watch_id} ${fragment}`, encode);
  }

  #open(): StreamingBody {
    if (this.#body !== undefined) return this.#body;
    const body = new StreamingBody();
    body.onDrain = () => {
      this.onDrain?.();
      // The method may have filled the buffer again.
      this.#backpressure.set(body.isFull);
    };
    body.onDisconnect = () => this.handleDisconnect();
    this.#body = body;
    this.#resolve(new Response(body.stream, { status: 200, headers: { ...JSON_HEADERS, ...UNBUFFERED_HEADERS } }));
    return body;
  }
}

function formatErrorLine(error: RosterError): string {
  return `${JSON.stringify(toStreamErrorBody(error))}\n`;
}

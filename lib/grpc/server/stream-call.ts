/**
 * A call that streams messages in either direction. Applies backpressure: no more requests are read while the client is
 * not reading responses or the method is busy. See call.ts for the shared logic.
 */
import type { RosterError } from '../../../core/errors.ts';
import { GrpcStatus } from '../../../core/errors.ts';
import { allocateBytes } from '../../../core/util/bytes.ts';
import { encodeBorrowed } from '../../../core/wire/binary.ts';
import { FanOutResponse } from '../call/fan-out-response.ts';
import { RequestGate } from '../call/request-gate.ts';
import type { Responder, StreamHandler, StreamMethod } from '../call/service.ts';
import { PREFIX_BYTES, writePrefix } from '../framing/prefix.ts';
import type { CloseReason, Http2Stream } from '../http2/stream.ts';
import { type CallEnvironment, ServerCall } from './call.ts';
import { missingRequestError, multipleRequestsError } from './cardinality.ts';
import { decodeRequest } from './decode.ts';
import { PausedRequestBuffer } from './paused-request-buffer.ts';
import { getOrCreateTemplate } from './response-template.ts';
import { RESPONSE_HEADERS } from './status.ts';

/** Limit on requests handled per stream in one event loop iteration. */
export const REQUESTS_PER_TURN_MAX = 500;

/** The method's view of the responses. */
class CallResponder implements Responder<object> {
  readonly #call: StreamCall;
  readonly takesCopies = true;
  onDrain: (() => void) | undefined;

  constructor(call: StreamCall) {
    this.#call = call;
  }

  send(response: object): boolean {
    return this.#call.send(response);
  }

  end(error?: RosterError): void {
    this.#call.endWith(error);
  }
}

export class StreamCall extends ServerCall {
  readonly onlyEncodes = true;
  readonly #method: StreamMethod;
  readonly #activeCalls: Set<StreamCall>;
  readonly #responder: CallResponder;
  readonly requests = new RequestGate();
  readonly #backpressurePause = this.requests.createPause();
  readonly #yieldPause = this.requests.createPause();
  readonly #queuePause = this.requests.createPause();
  readonly #pausedBuffer = new PausedRequestBuffer();
  #handler: StreamHandler<object> | undefined;
  #messageCount = 0;
  #messagesThisTurn = 0;
  #reading = false;
  /** The client has half-closed, but earlier requests are still buffered. */
  #endPending = false;

  /** `open` is the set of calls in progress. */
  constructor(environment: CallEnvironment, stream: Http2Stream, method: StreamMethod, open: Set<StreamCall>) {
    super(environment, stream);
    this.#method = method;
    this.#activeCalls = open;
    this.#responder = new CallResponder(this);
    this.requests.onOpen = () => this.#readBuffered();
  }

  /** Passes the call to the method. Separate from the constructor, because the method may respond immediately. */
  start(): void {
    this.#activeCalls.add(this);
    try {
      const handler = this.#method.open(this, this.#responder);
      if (this.cancelled) handler.cancel();
      else if (!this.finished) this.#handler = handler;
    } catch (error) {
      this.handleBug(error);
    }
  }

  override data(bytes: Buffer, start: number, end: number): void {
    this.environment.traffic.received += end - start;
    if (this.finished) {
      this.stream.markConsumed(end - start);
      return;
    }
    this.#messagesThisTurn = 0;
    if (this.requests.open) this.#queueIfOverloaded();
    const at = this.#pausedBuffer.isEmpty && this.requests.open ? this.#readMessages(bytes, start, end) : start;
    if (at < end && !this.finished) this.#pausedBuffer.add(bytes, at, end);
  }

  #queueIfOverloaded(): void {
    const { queue } = this.environment;
    if (queue === undefined || this.#method.isUrgent || queue.admit()) return;
    this.#queuePause.set(true);
    queue.add(() => this.#queuePause.set(false));
  }

  override end(): void {
    if (this.#pausedBuffer.isEmpty) super.end();
    else this.#endPending = true;
  }

  #readBuffered(): void {
    // If called while a request is being handled, the loop that delivered that request continues reading.
    if (this.#reading) return;
    while (!this.finished && this.requests.open && !this.#pausedBuffer.isEmpty) {
      this.#pausedBuffer.read((bytes, start, end) => this.#readMessages(bytes, start, end));
    }
    if (this.finished) this.#pausedBuffer.clear();
    else if (this.#endPending && this.#pausedBuffer.isEmpty) {
      this.#endPending = false;
      super.end();
    }
  }

  /** Returns flow control credit only for requests that have been handled. */
  #readMessages(bytes: Buffer, start: number, end: number): number {
    this.#reading = true;
    const at = this.read(bytes, start, end);
    this.#reading = false;
    this.stream.markConsumed(at - start);
    return at;
  }

  message(bytes: Uint8Array, start: number, end: number): boolean {
    if (++this.#messageCount > 1 && this.#method.streaming === 'responses') throw multipleRequestsError();
    this.#handler?.message(decodeRequest(this.#method.request, bytes, start, end));
    if (++this.#messagesThisTurn === REQUESTS_PER_TURN_MAX) this.#yieldToEventLoop();
    return !this.finished && this.requests.open;
  }

  /** Yields until the next event loop iteration, so that a burst from one client does not block the loop. */
  #yieldToEventLoop(): void {
    this.#yieldPause.set(true);
    setImmediate(() => {
      this.#messagesThisTurn = 0;
      this.#yieldPause.set(false);
    });
  }

  protected override onHalfClose(): void {
    if (this.#messageCount === 0 && this.#method.streaming === 'responses') {
      const { status, message } = missingRequestError();
      this.fail(status, message);
      return;
    }
    try {
      this.#handler?.halfClose();
    } catch (error) {
      this.handleBug(error);
    }
  }

  override close(reason: CloseReason): void {
    this.#activeCalls.delete(this);
    this.#pausedBuffer.clear();
    super.close(reason);
  }

  drain(): void {
    if (this.finished) return;
    this.#responder.onDrain?.();
    // The method may have filled the queue again.
    this.#backpressurePause.set(this.stream.isQueueFull);
  }

  protected override release(): void {
    const handler = this.#handler;
    this.#handler = undefined;
    handler?.cancel();
  }

  // ---- called by the responder

  send(response: object): boolean {
    if (this.finished) return true;
    if (!this.stream.headersSent) this.stream.sendHeaders(RESPONSE_HEADERS);
    if (response instanceof FanOutResponse) return this.#sendFanOut(response);
    const bytes = writePrefix(encodeBorrowed(this.#method.response, response, PREFIX_BYTES));
    this.environment.traffic.sent += bytes.length;
    return this.#applyBackpressure(this.stream.sendBorrowed(bytes));
  }

  /** Stops reading requests when there is no room for more responses. */
  #applyBackpressure(hasRoom: boolean): boolean {
    if (!hasRoom) this.#backpressurePause.set(true);
    return hasRoom;
  }

  #sendFanOut(copies: FanOutResponse): boolean {
    const template = getOrCreateTemplate(this.#method.response, copies);
    const bytes = template.measure(copies.values);
    this.environment.traffic.sent += bytes;
    const reserved = this.stream.reserveBody(bytes);
    const target = reserved ?? allocateBytes(bytes);
    template.write(copies.values, target);
    return reserved !== undefined || this.#applyBackpressure(this.stream.sendData(target));
  }

  endWith(error: RosterError | undefined): void {
    if (this.finished) return;
    if (error === undefined) this.finish(GrpcStatus.OK, '');
    else this.finish(error.status, error.message);
  }
}

/** A call with one request and one response. See call.ts for the shared logic. */
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { assert } from '../../../core/util/assert.ts';
import { encode } from '../../../core/wire/binary.ts';
import { type ChunkedReply, isChunkedReply } from '../call/chunked-reply.ts';
import type { UnaryMethod } from '../call/service.ts';
import { PREFIX_BYTES, writePrefix } from '../framing/prefix.ts';
import type { Http2Stream } from '../http2/stream.ts';
import { type CallEnvironment, ServerCall } from './call.ts';
import { missingRequestError, multipleRequestsError } from './cardinality.ts';
import { decodeRequest } from './decode.ts';
import { OK_TRAILERS, RESPONSE_HEADERS } from './status.ts';

/** grpc-go's limit on the size of a message it sends. */
const MESSAGE_BYTES_MAX = 2 ** 31 - 1;

export class UnaryCall extends ServerCall {
  readonly #method: UnaryMethod;
  /** The request, once it has arrived. */
  #bytes: Uint8Array | undefined;
  #start = 0;
  #end = 0;
  #done = false;
  #chunkedReply: ChunkedReply | undefined;
  readonly onlyEncodes = true;
  readonly takesPieces = true;

  constructor(environment: CallEnvironment, stream: Http2Stream, method: UnaryMethod) {
    super(environment, stream);
    this.#method = method;
  }

  get requestBytes(): number {
    return this.#end - this.#start;
  }

  message(bytes: Uint8Array, start: number, end: number): boolean {
    if (this.#bytes !== undefined) {
      throw multipleRequestsError();
    }
    this.#bytes = bytes;
    this.#start = start;
    this.#end = end;
    return true;
  }

  protected override onHalfClose(): void {
    const bytes = this.#bytes;
    if (bytes === undefined) {
      const { status, message } = missingRequestError();
      this.fail(status, message);
      return;
    }
    const { queue } = this.environment;
    if (queue === undefined || queue.admit()) this.#handle(bytes, this.#start, this.#end);
    else {
      // A view would keep the whole chunk in memory.
      const copy = Buffer.from(bytes.subarray(this.#start, this.#end));
      this.#bytes = copy;
      queue.add(() => {
        if (this.remainingMs <= 0) this.expire();
        if (!this.finished) this.#handle(copy, 0, copy.length);
      }, copy.length);
    }
  }

  #handle(bytes: Uint8Array, start: number, end: number): void {
    try {
      const request = decodeRequest(this.#method.request, bytes, start, end);
      this.#method.handle(this, request, (result) => this.#respond(result));
    } catch (error) {
      if (error instanceof RosterError) this.fail(error.status, error.message);
      else this.handleBug(error);
    }
  }

  drain(): void {
    if (!this.finished) this.#chunkedReply?.drained();
  }

  protected override release(): void {
    this.#chunkedReply?.cancel();
  }

  #respond(result: object): void {
    assert(!this.#done, `${this.#method.path}: answered twice`);
    this.#done = true;
    if (this.finished) {
      if (isChunkedReply(result)) result.cancel();
      return;
    }
    if (result instanceof RosterError) {
      this.finish(result.status, result.message);
      return;
    }
    if (isChunkedReply(result)) {
      this.#sendChunkedReply(result);
      return;
    }
    this.finished = true;
    const bytes = writePrefix(encode(this.#method.response, result, PREFIX_BYTES));
    this.environment.traffic.sent += bytes.length;
    this.stream.respond(RESPONSE_HEADERS, bytes, OK_TRAILERS);
  }

  #sendChunkedReply(reply: ChunkedReply): void {
    if (reply.bytes > MESSAGE_BYTES_MAX) {
      reply.cancel();
      this.finish(
        GrpcStatus.RESOURCE_EXHAUSTED,
        `trying to send message larger than max (${reply.bytes} vs. ${MESSAGE_BYTES_MAX})`,
      );
      return;
    }
    this.#chunkedReply = reply;
    const { stream } = this;
    const prefix = new Uint8Array(PREFIX_BYTES);
    new DataView(prefix.buffer).setUint32(1, reply.bytes);
    stream.sendHeaders(RESPONSE_HEADERS);
    stream.sendData(prefix);
    reply.begin({
      write: (piece) => {
        this.environment.traffic.sent += piece.length;
        return this.finished || stream.sendBorrowed(piece);
      },
      end: () => {
        if (!this.finished) this.finish(GrpcStatus.OK, '');
      },
      fail: (error) => {
        if (!this.finished) this.finish(error.status, error.message);
      },
    });
  }
}

/** A single gRPC call on an HTTP/2 stream. Sends and receives messages, and determines the final status. */
import { type ClientHttp2Stream, constants, type IncomingHttpHeaders } from 'node:http2';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { MessageReader, type MessageSink } from '../../../lib/grpc/framing/message-reader.ts';
import { addPrefix } from '../../../lib/grpc/framing/prefix.ts';
import { type CallOutcome, detectNonGrpcResponse, GrpcError, parseOutcome, streamResetError } from './grpc-error.ts';

/** The maximum setTimeout delay. Deadlines beyond it are ignored. */
const TIMER_MS_MAX = 2 ** 31 - 1;

interface CallOptions {
  /** Epoch milliseconds. Default: none. */
  readonly deadline?: number | undefined;
  /** Message size limits. */
  readonly sendBytesMax: number;
  readonly receiveBytesMax: number;
  /** Returns why the call's connection was lost, or undefined while it is open. */
  readonly getDisconnectReason: () => string | undefined;
}

export interface CallEvents {
  /** Called with each message's length before its body arrives. Throwing a GrpcError aborts the call. */
  onMessageLength?(bytes: number): void;
  message(bytes: Buffer): void;
  /** Called once, after the last message. */
  ended(error: GrpcError | undefined): void;
}

export class Call {
  readonly #stream: ClientHttp2Stream;
  readonly #options: CallOptions;
  readonly #events: CallEvents;
  readonly #startedMs = Date.now();
  readonly #deadlineTimer: NodeJS.Timeout | undefined;
  #outcome: CallOutcome | undefined;
  #isFinished = false;

  constructor(stream: ClientHttp2Stream, options: CallOptions, events: CallEvents) {
    this.#stream = stream;
    this.#options = options;
    this.#events = events;
    const sink: MessageSink = {
      onMessageLength: (bytes) => events.onMessageLength?.(bytes),
      message: (bytes, start, end) => {
        if (this.#isFinished) return false;
        // Decoded values are views of the message, and must not keep the rest of a chunk alive.
        const message = Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start);
        events.message(message.length === bytes.buffer.byteLength ? message : Buffer.from(message));
        return true;
      },
    };
    const reader = new MessageReader(sink, options.receiveBytesMax);
    stream.on('response', (headers: IncomingHttpHeaders) => {
      this.#outcome ??= parseOutcome(headers);
      const foreign = this.#outcome === undefined ? detectNonGrpcResponse(headers) : undefined;
      if (foreign !== undefined) this.#abort(foreign);
    });
    stream.on('trailers', (headers: IncomingHttpHeaders) => {
      this.#outcome ??=
        parseOutcome(headers) ?? new GrpcError(GrpcStatus.UNKNOWN, 'the server ended the call without a status');
    });
    stream.on('data', (chunk: Buffer) => {
      try {
        if (!this.#isFinished) reader.push(chunk, 0, chunk.length);
      } catch (error) {
        // The reader throws RosterError, and `events.onMessageLength` throws GrpcError.
        if (!(error instanceof RosterError || error instanceof GrpcError)) throw error;
        this.#abort(new GrpcError(error.status, error.message));
      }
    });
    stream.on('end', () => {
      if (this.#outcome !== undefined) this.#end(this.#outcome);
      // The server has ended the call, so close the client side too.
      this.finish();
    });
    // Handled by the `close` event, which follows and has more context.
    stream.on('error', () => {});
    stream.once('close', () => this.#end(this.#outcome ?? this.#createStreamLostError()));
    this.#deadlineTimer = this.#startDeadlineTimer(options.deadline);
  }

  /** Sends a message. If `last` is set, also ends the request, and calls `onSent` once all of it has been sent. */
  send(message: Uint8Array, last = false, onSent?: () => void): void {
    const { sendBytesMax } = this.#options;
    if (message.length > sendBytesMax) {
      const text = `grpc: trying to send message larger than max (${message.length} vs. ${sendBytesMax})`;
      this.#abort(new GrpcError(GrpcStatus.RESOURCE_EXHAUSTED, text, { unhandled: true }));
    } else if (this.#stream.writable) {
      if (last) this.#stream.end(addPrefix(message), onSent);
      else this.#stream.write(addPrefix(message));
    }
  }

  /** Ends the request without another message. */
  finish(): void {
    if (this.#stream.writable) this.#stream.end();
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  cancel(): void {
    this.#abort(new GrpcError(GrpcStatus.CANCELLED, 'the call was canceled'));
  }

  #startDeadlineTimer(deadline = Number.POSITIVE_INFINITY): NodeJS.Timeout | undefined {
    const remainingMs = deadline - this.#startedMs;
    if (remainingMs > TIMER_MS_MAX) return undefined;
    const expire = (): void => this.#abort(this.#createTimeoutError());
    // After a process stall, timers run before sockets are read, so give a pending response a chance to arrive.
    return setTimeout(() => setImmediate(expire), Math.max(0, remainingMs));
  }

  /** Aborts the call from the client side. */
  #abort(error: GrpcError): void {
    if (this.#isFinished) return;
    this.#stream.close(constants.NGHTTP2_CANCEL);
    this.#end(error);
  }

  #end(outcome: CallOutcome): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    clearTimeout(this.#deadlineTimer);
    this.#events.ended(outcome === 'ok' ? undefined : outcome);
  }

  #createTimeoutError(): GrpcError {
    const text = `no response within ${((Date.now() - this.#startedMs) / 1_000).toFixed(3)} s`;
    return new GrpcError(GrpcStatus.DEADLINE_EXCEEDED, text);
  }

  /** Returns the error for a stream that closed prematurely. */
  #createStreamLostError(): GrpcError {
    const { rstCode, id } = this.#stream;
    const reason = this.#options.getDisconnectReason();
    if (reason === undefined) {
      // etcd cancels the stream at the deadline, and on a busy client that can precede the deadline timer.
      const isOverdue = Date.now() >= (this.#options.deadline ?? Number.POSITIVE_INFINITY);
      return rstCode === constants.NGHTTP2_CANCEL && isOverdue ? this.#createTimeoutError() : streamResetError(rstCode);
    }
    // A stream without an ID was never sent.
    const unhandled = id === undefined || rstCode === constants.NGHTTP2_REFUSED_STREAM;
    return new GrpcError(GrpcStatus.UNAVAILABLE, reason, { unhandled });
  }
}

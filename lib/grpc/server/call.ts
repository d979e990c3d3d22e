/**
 * Base class for a gRPC call on an HTTP/2 stream. Implements the logic common to unary and streaming calls: reading
 * messages, the deadline, cancellation and the final status.
 */

import { type GrpcStatus, RosterError, GrpcStatus as Status } from '../../../core/errors.ts';
import { AssertionError } from '../../../core/util/assert.ts';
import type { RequestQueue } from '../call/request-queue.ts';
import type { Admission, CallContext } from '../call/service.ts';
import { type AssemblyMemory, MessageReader, type MessageSink } from '../framing/message-reader.ts';
import { PREFIX_BYTES } from '../framing/prefix.ts';
import type { CloseReason, Http2Stream, StreamEvents } from '../http2/stream.ts';
import { DeadlineEntry, type DeadlineWheel } from './deadlines.ts';
import { chooseDecompressor } from './decompress.ts';
import { encodeTrailers, encodeTrailersOnly } from './status.ts';

/** Message bytes across all calls, including prefixes. */
export interface MessageByteCounts {
  received: number;
  sent: number;
}

/** State shared by all calls on a server. */
export interface CallEnvironment {
  readonly maxRequestBytes: number;
  readonly memory: AssemblyMemory;
  readonly deadlines: DeadlineWheel;
  readonly queue: RequestQueue | undefined;
  readonly traffic: MessageByteCounts;
  readonly onBug: (error: unknown) => void;
}

export abstract class ServerCall extends DeadlineEntry implements StreamEvents, CallContext, MessageSink {
  protected readonly environment: CallEnvironment;
  protected readonly stream: Http2Stream;
  /** The status has been sent, or can no longer be sent. */
  protected finished = false;
  cancelled = false;
  cancelStatus: GrpcStatus = Status.CANCELLED;
  admission: Admission | undefined = undefined;
  #cancelListeners: (() => void)[] | undefined;
  #onSent: (() => void) | undefined;
  #reader: MessageReader | undefined;

  constructor(environment: CallEnvironment, stream: Http2Stream) {
    super();
    this.environment = environment;
    this.stream = stream;
  }

  // ---- CallContext

  metadata(name: string): string | undefined {
    return this.stream.headers.get(name);
  }

  get remote(): string {
    return this.stream.remote;
  }

  get commonName(): string | undefined {
    return this.stream.commonName;
  }

  get lacksCertificate(): boolean {
    return this.stream.lacksCertificate;
  }

  onCancel(listener: () => void): void {
    if (this.cancelled) listener();
    else if (this.#cancelListeners === undefined) this.#cancelListeners = [listener];
    else this.#cancelListeners.push(listener);
  }

  whenSent(free: () => void): void {
    if (this.stream.closed) free();
    else this.#onSent = free;
  }

  // ---- StreamEvents

  data(bytes: Buffer, start: number, end: number): void {
    this.stream.markConsumed(end - start);
    this.environment.traffic.received += end - start;
    if (!this.finished) this.read(bytes, start, end);
  }

  /**
   * Passes the messages in `bytes[start..end]` to the method until it pauses, and returns the position reached. An
   * invalid message ends the call.
   */
  protected read(bytes: Buffer, start: number, end: number): number {
    try {
      // Fast path: usually a frame contains exactly one message.
      if (this.#reader === undefined && end - start >= PREFIX_BYTES && bytes[start] === 0) {
        const declaredBytes = bytes.readUInt32BE(start + 1);
        if (declaredBytes === end - start - PREFIX_BYTES && declaredBytes <= this.environment.maxRequestBytes) {
          this.message(bytes, start + PREFIX_BYTES, end);
          return end;
        }
      }
      return this.#ensureReader().push(bytes, start, end);
    } catch (error) {
      if (error instanceof RosterError) this.fail(error.status, error.message);
      else this.handleBug(error);
      return end;
    }
  }

  #ensureReader(): MessageReader {
    const { maxRequestBytes, memory } = this.environment;
    this.#reader ??= new MessageReader(
      this,
      maxRequestBytes,
      memory,
      chooseDecompressor(this.metadata('grpc-encoding')),
    );
    return this.#reader;
  }

  end(): void {
    if (this.finished) return;
    if (this.#reader?.hasPartialMessage === true) this.fail(Status.INTERNAL, 'unexpected EOF');
    else this.onHalfClose();
  }

  close(reason: CloseReason): void {
    this.#reader?.release();
    this.environment.deadlines.clear(this);
    this.#onSent?.();
    if (this.finished || reason.by === 'complete') return;
    this.finished = true;
    // We reset the stream because the client left too much output unread for too long.
    if (reason.by === 'local') this.cancelStatus = Status.INTERNAL;
    this.#cancel();
  }

  abstract drain(): void;
  abstract message(bytes: Uint8Array, start: number, end: number): boolean;
  /** The client has finished sending, and its last message is complete. */
  protected abstract onHalfClose(): void;
  /** The call has ended: the method must release its resources. */
  protected abstract release(): void;

  // ---- termination

  /** The deadline has passed. */
  expire(): void {
    this.fail(Status.DEADLINE_EXCEEDED, 'context deadline exceeded');
  }

  /** Ends the call with a status, for a reason that originates outside the method. */
  fail(status: GrpcStatus, message: string): void {
    if (this.finished) return;
    this.finish(status, message);
    this.cancelStatus = status;
    this.#cancel();
  }

  /** Sends the status. */
  protected finish(status: GrpcStatus, message: string): void {
    this.finished = true;
    const { stream } = this;
    if (stream.headersSent) stream.sendTrailers(encodeTrailers(status, message));
    else stream.sendHeaders(encodeTrailersOnly(status, message), true);
  }

  /**
   * Handles an exception thrown by a method. The client gets only INTERNAL, `onBug` gets the error. After a failed
   * assertion no response is sent, because the state can no longer be trusted.
   */
  protected handleBug(error: unknown): void {
    if (!(error instanceof AssertionError)) this.fail(Status.INTERNAL, 'internal error');
    this.environment.onBug(error);
  }

  #cancel(): void {
    this.cancelled = true;
    this.release();
    const listeners = this.#cancelListeners;
    this.#cancelListeners = undefined;
    if (listeners !== undefined) for (const listener of listeners) listener();
  }
}

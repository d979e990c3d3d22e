/**
 * The handler's view of an HTTP/2 stream: incoming and outgoing data, and flow control in both directions (RFC 9113
 * sections 5 and 6.9). Queues output until the peer's window and the socket can accept it.
 */
import { assert } from '../../../core/util/assert.ts';
import { allocateBytes } from '../../../core/util/bytes.ts';
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES, FrameType, Http2ErrorCode } from './frames.ts';
import type { HeaderField, RequestHeaders } from './header-list.ts';
import { encodeHeaderBlock } from './hpack.ts';
import { BUFFER_BYTES_MAX, REFERENCE_BYTES_MIN } from './output.ts';
import type { Sender } from './sender.ts';

/** Why a stream closed. `code` is the HTTP/2 error code; `complete` means that both sides have finished. */
export interface CloseReason {
  readonly by: 'complete' | 'peer' | 'local' | 'connection';
  readonly code: number;
}

/** The handler of a stream. An object instead of closures, because there is one per request. */
export interface StreamEvents {
  /**
   * Part of the request body: `bytes[start..end]`, which is never overwritten. Return its flow control credit with
   * `markConsumed`.
   */
  data(bytes: Buffer, start: number, end: number): void;
  /** The request is complete. */
  end(): void;
  /** The queue has drained after `sendData` returned false. */
  drain(): void;
  /** The stream has closed, for any reason. Called once, and always last. */
  close(reason: CloseReason): void;
}

/** The connection, as seen by its streams. */
export interface StreamOwner {
  readonly sender: Sender;
  readonly remote: string;
  /** Common name in the peer's verified certificate. */
  readonly commonName: string | undefined;
  readonly lacksCertificate: boolean;
  /** Monotonic time in milliseconds, as of the last tick. */
  readonly coarseNowMs: number;
  /** Returns `bytes` to the connection's receive window. */
  returnCredit(bytes: number): void;
  /** Called when the stream has closed. `reset` is true if we ended it with RST_STREAM. */
  onStreamClosed(stream: Http2Stream, reason: CloseReason, reset: boolean): void;
}

/**
 * Largest payload that is copied: the frame fits the output buffer, which is reused once the socket has accepted it.
 */
const COPIED_BYTES_MAX = BUFFER_BYTES_MAX - FRAME_HEADER_BYTES;

const COMPLETE: CloseReason = Object.freeze({ by: 'complete', code: Http2ErrorCode.NO_ERROR });
const NOOP_EVENTS: StreamEvents = Object.freeze({ data() {}, end() {}, drain() {}, close() {} });

export class Http2Stream {
  readonly id: number;
  readonly headers: RequestHeaders;
  /** Must be set before `onStream` returns; events that arrive without a handler are lost. */
  events: StreamEvents = NOOP_EVENTS;
  /** The peer has ended its side. */
  requestEnded = false;
  /** The stream has closed, and any later output is discarded. */
  closed = false;

  readonly #owner: StreamOwner;
  readonly #sender: Sender;

  // Receiving.
  /** Bytes that the peer may still send. Maintained by the connection. */
  receiveWindow: number;
  /** Body bytes received so far, to be compared with content-length. Maintained by the connection. */
  receivedBytes = 0;
  #unconsumedBytes = 0;
  #unannouncedBytes = 0;

  // Sending.
  /** Bytes that we may still send; negative after the peer has shrunk its windows. Maintained by the connection. */
  sendWindow: number;
  #headersSent = false;
  #ended = false;
  #queue: Uint8Array[] = [];
  /** Index of the chunk being sent, and how much of it has been sent. */
  #frontIndex = 0;
  #frontSentBytes = 0;
  #queuedBytes = 0;
  #endsWithData = false;
  #trailers: Uint8Array | undefined;
  #drainPending = false;
  /** Stall detection: the last checkpoint, and how much had been sent by then. */
  #checkpointMs = 0;
  #checkpointBytes = 0;
  #sentBytes = 0;

  constructor(owner: StreamOwner, id: number, headers: RequestHeaders, receiveWindow: number) {
    this.#owner = owner;
    this.#sender = owner.sender;
    this.id = id;
    this.headers = headers;
    this.receiveWindow = receiveWindow;
    this.sendWindow = owner.sender.initialWindow;
  }

  /** Address and port of the peer. */
  get remote(): string {
    return this.#owner.remote;
  }

  /** Common name in the peer's verified certificate, if any. */
  get commonName(): string | undefined {
    return this.#owner.commonName;
  }

  get lacksCertificate(): boolean {
    return this.#owner.lacksCertificate;
  }

  /** Output waiting for the peer's window or for the socket. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** True from the `sendData` that returned false until `drain`. */
  get isQueueFull(): boolean {
    return this.#drainPending;
  }

  get headersSent(): boolean {
    return this.#headersSent;
  }

  // ---- called by the handler

  /** Returns flow control credit for body bytes delivered by `data`, so that the peer may send that many more. */
  markConsumed(bytes: number): void {
    assert(bytes <= this.#unconsumedBytes, 'consumed: more bytes than were delivered');
    if (this.closed) return; // its credit was returned when the stream closed
    this.#unconsumedBytes -= bytes;
    this.#owner.returnCredit(bytes);
    if (this.requestEnded) return;
    this.#unannouncedBytes += bytes;
    if (this.#unannouncedBytes * 2 < this.#sender.limits.streamWindowBytes) return;
    this.receiveWindow += this.#unannouncedBytes;
    this.#sender.writeUint32Frame(FrameType.WINDOW_UPDATE, this.id, this.#unannouncedBytes);
    this.#unannouncedBytes = 0;
  }

  /** Sends the response headers, given as fields or as a block from `encodeHeaderBlock`. */
  sendHeaders(block: Uint8Array | readonly HeaderField[], endStream = false): void {
    if (this.closed) return;
    assert(!this.#headersSent, 'sendHeaders: headers were already sent');
    this.#headersSent = true;
    this.#sender.writeHeaders(this.id, block instanceof Uint8Array ? block : encodeHeaderBlock(block), endStream);
    if (endStream) this.#finish();
  }

  /**
   * Sends part of the body. The stream keeps the chunk, so it must not be modified afterwards. Returns false if more
   * than `streamHighWaterBytes` are queued: wait for `drain`.
   */
  sendData(chunk: Uint8Array, endStream = false): boolean {
    if (this.closed) return true;
    assert(this.#headersSent && !this.#ended, 'sendData: no headers sent, or response ended');
    const sent = this.#queuedBytes === 0 ? this.#sendNow(chunk, endStream) : 0;
    if (sent === chunk.length && this.#queuedBytes === 0) {
      if (endStream) this.#finish();
      return true;
    }
    if (endStream) {
      this.#endsWithData = true;
      this.#ended = true;
    }
    return this.#enqueue(sent === 0 ? chunk : chunk.subarray(sent));
  }

  /**
   * Like {@link sendData}, but the caller may reuse the chunk. The chunk is copied, and whatever can be sent now goes
   * straight into the output buffer. Allocating memory for each chunk of a long response would trigger a full V8
   * garbage collection once or twice a second, delaying other requests by tens of milliseconds.
   */
  sendBorrowed(chunk: Uint8Array): boolean {
    if (this.closed) return true;
    let sent = 0;
    while (sent < chunk.length) {
      const bytes = Math.min(chunk.length - sent, this.sendWindow, this.#sender.window, COPIED_BYTES_MAX);
      const reserved = bytes > 0 ? this.reserveBody(bytes) : undefined;
      if (reserved === undefined) break;
      reserved.set(chunk.subarray(sent, sent + bytes));
      sent += bytes;
    }
    if (sent === chunk.length) return true;
    const rest = allocateBytes(chunk.length - sent);
    rest.set(chunk.subarray(sent));
    return this.sendData(rest);
  }

  /**
   * Reserves the next `bytes` bytes of the body in the output buffer. They count as sent and must be filled
   * synchronously. Returns undefined if they would have to wait or do not fit in one frame; use `sendData` in that
   * case.
   */
  reserveBody(bytes: number): Uint8Array | undefined {
    const sender = this.#sender;
    if (this.closed || this.#queuedBytes > 0 || bytes > FRAME_BYTES_MAX) return undefined;
    if (bytes > this.sendWindow || bytes > sender.window || !sender.isWritable) return undefined;
    assert(this.#headersSent && !this.#ended, 'room: no headers sent, or response ended');
    this.sendWindow -= bytes;
    const at = sender.reserveDataFrame(this.id, bytes, false);
    return sender.output.buffer.subarray(at, at + bytes);
  }

  /** Ends the response with a trailer section. */
  sendTrailers(block: Uint8Array): void {
    if (this.closed) return;
    assert(this.#headersSent && !this.#ended, 'sendTrailers: no headers sent, or response ended');
    if (this.#queuedBytes > 0) {
      this.#ended = true;
      this.#trailers = block;
      return;
    }
    this.#sender.writeHeaders(this.id, block, true);
    this.#finish();
  }

  /**
   * Sends a complete response in one step. This is the fast path for unary calls, with a single copy and no frame
   * objects.
   */
  respond(headers: Uint8Array, body: Uint8Array, trailers: Uint8Array): void {
    if (this.closed) return;
    assert(!this.#headersSent, 'respond: headers were already sent');
    const sender = this.#sender;
    const bytes = body.length;
    if (bytes < REFERENCE_BYTES_MIN && bytes <= this.sendWindow && bytes <= sender.window && sender.isWritable) {
      this.#headersSent = true;
      this.sendWindow -= bytes;
      sender.writeResponse(this.id, headers, body, trailers);
      this.#finish();
      return;
    }
    this.sendHeaders(headers);
    this.sendData(body);
    this.sendTrailers(trailers);
  }

  /** Ends the stream in both directions with RST_STREAM. */
  reset(code: Http2ErrorCode): void {
    if (this.closed) return;
    this.#sender.writeUint32Frame(FrameType.RST_STREAM, this.id, code);
    this.#close({ by: 'local', code }, true);
  }

  // ---- called by the connection

  /** Delivers body bytes that are within the receive window. */
  receive(bytes: Buffer, start: number, end: number): void {
    this.#unconsumedBytes += end - start;
    this.events.data(bytes, start, end);
  }

  /** Closes the stream without sending anything: the peer has reset it, or the connection has ended. */
  abandon(reason: CloseReason): void {
    if (!this.closed) this.#close(reason, false);
  }

  /**
   * Adds `bytes` to the send window. `bytes` is negative if the peer lowered its initial window. The caller has checked
   * for overflow.
   */
  adjustSendWindow(bytes: number): void {
    const previous = this.sendWindow;
    this.sendWindow += bytes;
    if (previous <= 0 && this.sendWindow > 0 && this.#queuedBytes > 0) this.#sender.enqueue(this);
  }

  /** Writes one frame from the queue; called by the Sender. */
  sendQueued(): void {
    const sender = this.#sender;
    const bytes = Math.min(this.#queuedBytes, this.sendWindow, sender.window, FRAME_BYTES_MAX);
    if (bytes <= 0) return;
    const last = bytes === this.#queuedBytes;
    const front = this.#queue[this.#frontIndex]!;
    this.sendWindow -= bytes;
    this.#sentBytes += bytes;
    const endStream = last && this.#endsWithData;
    if (bytes >= REFERENCE_BYTES_MIN && front.length - this.#frontSentBytes >= bytes) {
      sender.writeData(this.id, front, this.#frontSentBytes, this.#frontSentBytes + bytes, endStream);
      this.#advanceQueue(bytes);
    } else {
      let at = sender.reserveDataFrame(this.id, bytes, endStream);
      for (let left = bytes; left > 0;) {
        const chunk = this.#queue[this.#frontIndex]!;
        const part = Math.min(left, chunk.length - this.#frontSentBytes);
        sender.output.buffer.set(chunk.subarray(this.#frontSentBytes, this.#frontSentBytes + part), at);
        at += part;
        left -= part;
        this.#advanceQueue(part);
      }
    }
    this.#queuedBytes -= bytes;
    sender.addQueuedBytes(-bytes);
    if (last) this.#onQueueEmpty();
    if (this.#drainPending && !this.closed && this.#queuedBytes * 2 <= sender.limits.streamHighWaterBytes) {
      this.#drainPending = false;
      this.events.drain();
    }
  }

  /** True if queued output has made too little progress within `streamStallTimeoutMs`. Called at every tick. */
  isStalled(nowMs: number): boolean {
    if (this.#queuedBytes === 0) return false;
    const limits = this.#sender.limits;
    if (nowMs - this.#checkpointMs < limits.streamStallTimeoutMs) return false;
    if (this.#sentBytes - this.#checkpointBytes < limits.streamStallBytesMin) return true;
    this.#recordCheckpoint(nowMs);
    return false;
  }

  // ---- internals

  /** Sends as much as the windows and the socket allow; returns the number of bytes. */
  #sendNow(chunk: Uint8Array, endStream: boolean): number {
    const sender = this.#sender;
    if (chunk.length === 0) {
      if (endStream) sender.writeData(this.id, chunk, 0, 0, true);
      return 0;
    }
    let sent = 0;
    while (sent < chunk.length && sender.isWritable) {
      const bytes = Math.min(chunk.length - sent, this.sendWindow, sender.window, FRAME_BYTES_MAX);
      if (bytes <= 0) break;
      sender.writeData(this.id, chunk, sent, sent + bytes, endStream && sent + bytes === chunk.length);
      this.sendWindow -= bytes;
      sent += bytes;
    }
    return sent;
  }

  /** Queues the unsent part of a chunk. Returns false if the caller should wait for `drain`. */
  #enqueue(chunk: Uint8Array): boolean {
    if (chunk.length === 0) return this.#queuedBytes <= this.#sender.limits.streamHighWaterBytes;
    const { sender } = this.#owner;
    const { limits } = sender;
    const connectionFull = sender.queuedBytes >= limits.connectionQueueBytesMax || sender.exceedsShare;
    if (this.#queuedBytes >= limits.streamQueueBytesMax || connectionFull) {
      // INTERNAL_ERROR, so that gRPC clients treat it as a transport failure and retry.
      this.reset(Http2ErrorCode.INTERNAL_ERROR);
      return true;
    }
    if (this.#queuedBytes === 0) this.#recordCheckpoint(this.#owner.coarseNowMs);
    this.#queue.push(chunk);
    this.#queuedBytes += chunk.length;
    sender.addQueuedBytes(chunk.length);
    if (this.sendWindow > 0) sender.enqueue(this);
    if (this.#queuedBytes <= limits.streamHighWaterBytes) return true;
    this.#drainPending = true;
    return false;
  }

  #advanceQueue(bytes: number): void {
    this.#frontSentBytes += bytes;
    if (this.#frontSentBytes < this.#queue[this.#frontIndex]!.length) return;
    this.#queue[this.#frontIndex] = EMPTY_CHUNK;
    this.#frontIndex++;
    this.#frontSentBytes = 0;
    if (this.#frontIndex === this.#queue.length) {
      this.#queue = [];
      this.#frontIndex = 0;
    } else if (this.#frontIndex >= 1024 && this.#frontIndex * 2 > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#frontIndex);
      this.#frontIndex = 0;
    }
  }

  #onQueueEmpty(): void {
    if (this.#trailers !== undefined) {
      this.#sender.writeHeaders(this.id, this.#trailers, true);
      this.#finish();
    } else if (this.#endsWithData) this.#finish();
  }

  #recordCheckpoint(nowMs: number): void {
    this.#checkpointMs = nowMs;
    this.#checkpointBytes = this.#sentBytes;
  }

  /** Ends our side. If the client is still sending the request, RST_STREAM tells it to stop (RFC 9113 section 8.1). */
  #finish(): void {
    this.#ended = true;
    if (!this.requestEnded) this.#sender.writeUint32Frame(FrameType.RST_STREAM, this.id, Http2ErrorCode.NO_ERROR);
    this.#close(COMPLETE, !this.requestEnded);
  }

  #close(reason: CloseReason, reset: boolean): void {
    this.closed = true;
    if (this.#queuedBytes > 0) {
      this.#sender.addQueuedBytes(-this.#queuedBytes);
      this.#queuedBytes = 0;
      this.#queue = [];
      this.#sender.dequeue(this);
    }
    if (this.#unconsumedBytes > 0) this.#owner.returnCredit(this.#unconsumedBytes);
    this.#owner.onStreamClosed(this, reason, reset);
    this.events.close(reason);
  }
}

const EMPTY_CHUNK = new Uint8Array(0);

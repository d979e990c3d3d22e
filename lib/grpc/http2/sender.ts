/**
 * The sending half of a connection: writes frames, tracks the peer's flow control windows, and shares the connection
 * window and the socket fairly between waiting streams.
 */
import type { Duplex } from 'node:stream';
import {
  Flag,
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FrameType,
  INITIAL_WINDOW_BYTES,
  putFrameHeader,
  putUint32,
} from './frames.ts';
import type { FloodGuard } from './guard.ts';
import type { Http2Limits } from './limits.ts';
import { REFERENCE_BYTES_MIN, SocketOutput } from './output.ts';

/** Counters shared across connections, so that clients cannot collectively exhaust memory. */
export interface ConnectionTotals {
  /** Open streams. */
  streams: number;
  /** Additional streams are rejected. */
  readonly streamsMax: number;
  /** Output queued in streams. */
  queuedBytes: number;
  /** Once this limit is reached, connections holding more than QUEUE_SHARE_BYTES cannot queue more. */
  readonly queuedBytesMax: number;
}

const QUEUE_SHARE_BYTES = 4 * 1024 * 1024;

/** A stream whose output is waiting for a flow control window or for the socket. */
export interface QueuedStream {
  /** The peer's window for this stream; may be negative. */
  sendWindow: number;
  readonly queuedBytes: number;
  /** Writes one frame from the queue, within the windows. */
  sendQueued(): void;
}

export class Sender {
  readonly output: SocketOutput;
  readonly limits: Http2Limits;
  /** The peer's window for the connection. */
  window = INITIAL_WINDOW_BYTES;
  /** Initial send window of new streams, as set by the peer. */
  initialWindow = INITIAL_WINDOW_BYTES;
  /** Bytes queued across all streams; updated by {@link addQueuedBytes}. */
  queuedBytes = 0;
  readonly #totals: ConnectionTotals | undefined;
  /** HEADERS or DATA were written since the client's last ping, so it may ping again. */
  repliedSincePing = false;
  /** Streams blocked on the connection window or the socket rather than on their own window. Served round-robin. */
  readonly #readyStreams = new Set<QueuedStream>();
  readonly #guard: FloodGuard;
  #pumping = false;
  #pumpScheduled = false;
  #closed = false;

  constructor(socket: Duplex, limits: Http2Limits, guard: FloodGuard, totals?: ConnectionTotals) {
    this.#totals = totals;
    this.limits = limits;
    this.#guard = guard;
    this.output = new SocketOutput(socket, () => this.#onFlush());
  }

  addQueuedBytes(bytes: number): void {
    this.queuedBytes += bytes;
    if (this.#totals !== undefined) this.#totals.queuedBytes += bytes;
  }

  /** Whether the global queue limit is reached and this connection holds more than its share. */
  get exceedsShare(): boolean {
    const totals = this.#totals;
    return totals !== undefined && totals.queuedBytes >= totals.queuedBytesMax && this.queuedBytes > QUEUE_SHARE_BYTES;
  }

  /** True while the socket keeps up, so that DATA may be written immediately. */
  get isWritable(): boolean {
    return !this.output.blocked && this.output.pendingBytes < this.limits.outputHighWaterBytes;
  }

  // ---- frames

  writeHeaders(streamId: number, block: Uint8Array, endStream: boolean): void {
    this.repliedSincePing = true;
    const endFlag = endStream ? Flag.END_STREAM : 0;
    if (block.length <= FRAME_BYTES_MAX) {
      this.#writeFrame(FrameType.HEADERS, endFlag | Flag.END_HEADERS, streamId, block, 0, block.length);
      return;
    }
    this.#writeFrame(FrameType.HEADERS, endFlag, streamId, block, 0, FRAME_BYTES_MAX);
    for (let at = FRAME_BYTES_MAX; at < block.length; at += FRAME_BYTES_MAX) {
      const end = Math.min(at + FRAME_BYTES_MAX, block.length);
      this.#writeFrame(FrameType.CONTINUATION, end === block.length ? Flag.END_HEADERS : 0, streamId, block, at, end);
    }
  }

  /**
   * Writes one DATA frame with `payload[start..end]` and deducts it from the connection window. The caller deducts it
   * from the stream window.
   */
  writeData(streamId: number, payload: Uint8Array, start: number, end: number, endStream: boolean): void {
    this.repliedSincePing = true;
    this.window -= end - start;
    this.#guard.recordProgress();
    this.#writeFrame(FrameType.DATA, endStream ? Flag.END_STREAM : 0, streamId, payload, start, end);
  }

  /**
   * Writes the header of a DATA frame and reserves its payload of `bytes` bytes, which the caller fills in
   * `output.buffer` from the returned position.
   */
  reserveDataFrame(streamId: number, bytes: number, endStream: boolean): number {
    this.repliedSincePing = true;
    this.window -= bytes;
    this.#guard.recordProgress();
    const at = this.output.reserve(FRAME_HEADER_BYTES + bytes);
    return putFrameHeader(this.output.buffer, at, bytes, FrameType.DATA, endStream ? Flag.END_STREAM : 0, streamId);
  }

  /**
   * Writes a complete response in one step. The caller has checked both windows and that the body fits in one frame.
   */
  writeResponse(streamId: number, headers: Uint8Array, body: Uint8Array, trailers: Uint8Array): void {
    this.repliedSincePing = true;
    this.window -= body.length;
    this.#guard.recordProgress();
    const output = this.output;
    let at = output.reserve(3 * FRAME_HEADER_BYTES + headers.length + body.length + trailers.length);
    const out = output.buffer;
    at = putFrameHeader(out, at, headers.length, FrameType.HEADERS, Flag.END_HEADERS, streamId);
    out.set(headers, at);
    at = putFrameHeader(out, at + headers.length, body.length, FrameType.DATA, 0, streamId);
    out.set(body, at);
    at += body.length;
    at = putFrameHeader(out, at, trailers.length, FrameType.HEADERS, Flag.END_HEADERS | Flag.END_STREAM, streamId);
    out.set(trailers, at);
  }

  /** Writes a frame whose payload is one 32-bit word (RST_STREAM or WINDOW_UPDATE). */
  writeUint32Frame(type: number, streamId: number, value: number): void {
    const at = this.output.reserve(FRAME_HEADER_BYTES + 4);
    putUint32(this.output.buffer, putFrameHeader(this.output.buffer, at, 4, type, 0, streamId), value);
  }

  writeControlFrame(type: number, flags: number, payload: Uint8Array): void {
    this.#writeFrame(type, flags, 0, payload, 0, payload.length);
  }

  #writeFrame(type: number, flags: number, streamId: number, payload: Uint8Array, start: number, end: number): void {
    const bytes = end - start;
    const output = this.output;
    const whole = start === 0 && end === payload.length;
    if (bytes < REFERENCE_BYTES_MIN) {
      const at = output.reserve(FRAME_HEADER_BYTES + bytes);
      const body = putFrameHeader(output.buffer, at, bytes, type, flags, streamId);
      output.buffer.set(whole ? payload : payload.subarray(start, end), body);
      return;
    }
    const at = output.reserve(FRAME_HEADER_BYTES); // may replace output.buffer, so it comes first
    putFrameHeader(output.buffer, at, bytes, type, flags, streamId);
    output.append(whole ? payload : payload.subarray(start, end));
  }

  // ---- waiting streams

  /** Adds a stream that has queued output and a positive window; it sends when its turn comes. */
  enqueue(stream: QueuedStream): void {
    this.#readyStreams.add(stream);
    this.#schedulePump();
  }

  dequeue(stream: QueuedStream): void {
    this.#readyStreams.delete(stream);
  }

  /** Sends one frame per waiting stream, round-robin, as far as the connection window and the socket allow. */
  pump(): void {
    if (this.#pumping || this.#closed) return;
    this.#pumping = true;
    for (const stream of this.#readyStreams) {
      if (this.window <= 0 || !this.isWritable) break;
      this.#readyStreams.delete(stream);
      stream.sendQueued();
      if (stream.queuedBytes > 0 && stream.sendWindow > 0) this.#readyStreams.add(stream); // to the back of the queue
    }
    this.#pumping = false;
  }

  /** Called when the socket accepts output again. */
  onDrain(): void {
    this.output.blocked = false;
    this.#guard.onDrain();
    this.pump();
  }

  #onFlush(): void {
    if (!this.output.blocked) this.#guard.onDrain();
    this.#schedulePump();
  }

  /** Defers the pump to a later event loop iteration, so that one large response never blocks the loop. */
  #schedulePump(): void {
    if (this.#pumpScheduled || this.#readyStreams.size === 0 || this.window <= 0 || this.output.blocked) return;
    this.#pumpScheduled = true;
    setImmediate(() => {
      this.#pumpScheduled = false;
      this.pump();
    });
  }

  close(): void {
    this.#closed = true;
    this.#readyStreams.clear();
    this.output.close();
  }
}

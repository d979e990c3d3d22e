/**
 * Splits a stream of chunks into frames in one pass, without interpreting them. A frame that lies within one chunk is
 * passed on without a copy.
 */
import { FRAME_HEADER_BYTES, readUint31 } from './frames.ts';

export interface FrameSink {
  /**
   * Receives one frame. Its payload is `bytes[start..end]`, and the sink may keep views of it. Returning false stops
   * the reader permanently.
   */
  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): boolean;
  /** Called when a frame declares a payload above the limit. The payload is not read and the reader stops. */
  onOversizedFrame(type: number, streamId: number, payloadBytes: number): void;
}

export class FrameReader {
  readonly #sink: FrameSink;
  readonly #payloadBytesMax: number;
  /** The first bytes of a frame header that is split between chunks. */
  readonly #header = Buffer.alloc(FRAME_HEADER_BYTES);
  #headerBytes = 0;
  /** The payload being assembled. Allocated for each frame, because views of it are passed on. */
  #payload: Buffer | undefined;
  #payloadBytes = 0;
  #stopped = false;
  /** Complete frames passed on so far. */
  frames = 0;

  constructor(sink: FrameSink, payloadBytesMax: number) {
    this.#sink = sink;
    this.#payloadBytesMax = payloadBytesMax;
  }

  /** True while a frame is incomplete. */
  get hasPartialFrame(): boolean {
    return this.#headerBytes > 0 || this.#payload !== undefined;
  }

  /** Reads `chunk[at..]`; the chunk must not be modified afterwards. */
  push(chunk: Buffer, at = 0): void {
    if (this.#stopped) return;
    if (this.#payload !== undefined || this.#headerBytes > 0) {
      at = this.#resume(chunk, at);
      if (at < 0) return;
    }
    const length = chunk.length;
    while (length - at >= FRAME_HEADER_BYTES) {
      const payloadBytes = (chunk[at]! << 16) | (chunk[at + 1]! << 8) | chunk[at + 2]!;
      const start = at + FRAME_HEADER_BYTES;
      if (payloadBytes > this.#payloadBytesMax || start + payloadBytes > length) break;
      at = start + payloadBytes;
      this.frames++;
      if (!this.#sink.onFrame(chunk[start - 6]!, chunk[start - 5]!, readUint31(chunk, start - 4), chunk, start, at)) {
        this.#stopped = true;
        return;
      }
    }
    if (at < length) this.#resume(chunk, at);
  }

  /** Continues an incomplete frame. Returns the position of the next frame, or -1 if nothing is left to read. */
  #resume(chunk: Buffer, at: number): number {
    const header = this.#header;
    if (this.#headerBytes < FRAME_HEADER_BYTES) {
      const taken = Math.min(FRAME_HEADER_BYTES - this.#headerBytes, chunk.length - at);
      chunk.copy(header, this.#headerBytes, at, at + taken);
      this.#headerBytes += taken;
      at += taken;
      if (this.#headerBytes < FRAME_HEADER_BYTES) return -1;
      const declaredBytes = (header[0]! << 16) | (header[1]! << 8) | header[2]!;
      if (declaredBytes > this.#payloadBytesMax) {
        this.#stopped = true;
        this.#sink.onOversizedFrame(header[3]!, readUint31(header, 5), declaredBytes);
        return -1;
      }
      this.#payload = Buffer.allocUnsafe(declaredBytes);
      this.#payloadBytes = 0;
    }
    const payload = this.#payload!;
    const taken = Math.min(payload.length - this.#payloadBytes, chunk.length - at);
    chunk.copy(payload, this.#payloadBytes, at, at + taken);
    this.#payloadBytes += taken;
    if (this.#payloadBytes < payload.length) return -1;
    this.#payload = undefined;
    this.#headerBytes = 0;
    this.frames++;
    if (!this.#sink.onFrame(header[3]!, header[4]!, readUint31(header, 5), payload, 0, payload.length)) {
      this.#stopped = true;
      return -1;
    }
    return at + taken;
  }
}

/**
 * Assembles length-prefixed messages from DATA frames (gRPC over HTTP/2: Length-Prefixed-Message). Limits both the size
 * of each message and the total memory held by incomplete messages across all calls.
 */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import { PREFIX_BYTES } from './prefix.ts';

const BUFFER_BYTES_MIN = 16 * 1024;

/** Memory shared by the incomplete messages of all calls. */
export class AssemblyMemory {
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Bytes in use. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns false if not enough memory is left. */
  tryReserve(bytes: number): boolean {
    if (this.#bytes + bytes > this.#bytesMax) return false;
    this.#bytes += bytes;
    return true;
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
  }
}

/** Throws a RosterError if the data is invalid, or the result exceeds `bytesMax`. */
export type Decompress = (bytes: Buffer, bytesMax: number) => Buffer;

export interface MessageSink {
  /** Reports the length of the next message before it is read. */
  onMessageLength?(bytes: number): void;
  /** Receives one decompressed message in `bytes[start..end]`. Returning false pauses the reader. */
  message(bytes: Uint8Array, start: number, end: number): boolean;
}

export class MessageReader {
  readonly #sink: MessageSink;
  readonly #bytesMax: number;
  readonly #memory: AssemblyMemory;
  readonly #decompress: Decompress | undefined;
  readonly #prefix = Buffer.alloc(PREFIX_BYTES);
  #prefixBytes = 0;
  #declaredBytes = 0;
  #body: Buffer | undefined;
  #bodyBytes = 0;

  /** Without `decompress`, compressed messages are rejected. */
  constructor(
    sink: MessageSink,
    bytesMax: number,
    memory = new AssemblyMemory(Number.POSITIVE_INFINITY),
    decompress?: Decompress,
  ) {
    this.#sink = sink;
    this.#bytesMax = bytesMax;
    this.#memory = memory;
    this.#decompress = decompress;
  }

  /** True while a message is incomplete. */
  get hasPartialMessage(): boolean {
    return this.#prefixBytes > 0;
  }

  /**
   * Reads `bytes[at..end]`, or up to the message at which the sink pauses the reader; returns the position reached.
   * Throws the RosterError that ends the call.
   */
  push(bytes: Buffer, at: number, end: number): number {
    while (at < end) {
      if (this.#prefixBytes < PREFIX_BYTES) {
        const taken = Math.min(PREFIX_BYTES - this.#prefixBytes, end - at);
        bytes.copy(this.#prefix, this.#prefixBytes, at, at + taken);
        this.#prefixBytes += taken;
        at += taken;
        if (this.#prefixBytes < PREFIX_BYTES) return at;
        this.#declaredBytes = this.#prefix.readUInt32BE(1);
        this.#validatePrefix();
        this.#sink.onMessageLength?.(this.#declaredBytes);
      }
      const missing = this.#declaredBytes - this.#bodyBytes;
      if (this.#bodyBytes === 0 && end - at >= missing) {
        at += missing;
        if (!this.#deliver(bytes, at - missing, at)) return at;
        continue;
      }
      if (at === end) return at;
      const taken = Math.min(missing, end - at);
      this.#appendToBody(bytes, at, at + taken);
      at += taken;
      if (this.#bodyBytes < this.#declaredBytes) return at;
      const body = this.#body!;
      this.release();
      if (!this.#deliver(body, 0, this.#declaredBytes)) return at;
    }
    return at;
  }

  /** Releases the shared memory. Must be called when the call ends. */
  release(): void {
    if (this.#body === undefined) return;
    this.#memory.release(this.#body.length);
    this.#body = undefined;
  }

  #validatePrefix(): void {
    const compressed = this.#prefix[0]!;
    if (compressed > 1) {
      throw otherError(GrpcStatus.INTERNAL, `grpc: received unexpected payload format ${compressed}`);
    }
    if (compressed === 1 && this.#decompress === undefined) {
      throw otherError(GrpcStatus.INTERNAL, 'grpc: compressed flag set with identity or empty encoding');
    }
    if (this.#declaredBytes > this.#bytesMax) throw messageTooLargeError(this.#declaredBytes, this.#bytesMax);
  }

  #appendToBody(bytes: Buffer, start: number, end: number): void {
    const needed = this.#bodyBytes + end - start;
    if (this.#body === undefined || this.#body.length < needed) {
      // The buffer grows with the bytes received, not with the declared length: a five-byte prefix must not reserve
      // memory for a whole message.
      const size = Math.min(this.#declaredBytes, Math.max(BUFFER_BYTES_MIN, 2 * needed));
      const extraBytes = size - (this.#body?.length ?? 0);
      if (!this.#memory.tryReserve(extraBytes)) {
        throw otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'too many concurrent incoming requests');
      }
      const larger = Buffer.allocUnsafeSlow(size);
      this.#body?.copy(larger, 0, 0, this.#bodyBytes);
      this.#body = larger;
    }
    bytes.copy(this.#body, this.#bodyBytes, start, end);
    this.#bodyBytes = needed;
  }

  #deliver(bytes: Buffer, start: number, end: number): boolean {
    this.#prefixBytes = 0;
    this.#bodyBytes = 0;
    if (this.#prefix[0] === 0) return this.#sink.message(bytes, start, end);
    const inflated = this.#decompress!(bytes.subarray(start, end), this.#bytesMax);
    return this.#sink.message(inflated, 0, inflated.length);
  }
}

/** grpc-go's error for a message above the limit. */
export function messageTooLargeError(bytes: number, bytesMax: number): RosterError {
  return otherError(GrpcStatus.RESOURCE_EXHAUSTED, `grpc: received message larger than max (${bytes} vs. ${bytesMax})`);
}

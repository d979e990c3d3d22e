/** Sinks that count a stream's data, collect it or split it into messages. */

/** The gRPC message prefix: a flags byte and the message length. */
export const GRPC_PREFIX_BYTES = 5;

/** Implementations of `data` may retain views of the buffer. */
export interface StreamSink {
  data(bytes: Buffer, start: number, end: number): void;
  end(status: number, text: string): void;
}

/** Collects a unary response. */
export class UnaryReplyCollector implements StreamSink {
  readonly #done: (status: number, reply: Buffer | undefined, text: string) => void;
  #parts: Buffer[] = [];

  constructor(done: (status: number, reply: Buffer | undefined, text: string) => void) {
    this.#done = done;
  }

  data(bytes: Buffer, start: number, end: number): void {
    this.#parts.push(bytes.subarray(start, end));
  }

  end(status: number, text: string): void {
    const parts = this.#parts;
    const whole = parts.length === 1 ? parts[0]! : Buffer.concat(parts);
    this.#done(status, whole.length >= GRPC_PREFIX_BYTES ? whole.subarray(GRPC_PREFIX_BYTES) : undefined, text);
  }
}

/** Counts the bytes of a unary response. */
export class UnaryReplyCounter implements StreamSink {
  readonly #done: (status: number, replyBytes: number, text: string) => void;
  #bytes = 0;

  constructor(done: (status: number, replyBytes: number, text: string) => void) {
    this.#done = done;
  }

  data(_bytes: Buffer, start: number, end: number): void {
    this.#bytes += end - start;
  }

  end(status: number, text: string): void {
    this.#done(status, Math.max(0, this.#bytes - GRPC_PREFIX_BYTES), text);
  }
}

/** Splits a stream's data into messages. */
export class MessageSplitter implements StreamSink {
  readonly #onMessage: (bytes: Buffer, start: number, end: number) => void;
  readonly #onEnd: (status: number, text: string) => void;
  /** Buffered bytes of an incomplete message. */
  #partialMessage: Buffer | undefined;

  constructor(
    message: (bytes: Buffer, start: number, end: number) => void,
    end: (status: number, text: string) => void,
  ) {
    this.#onMessage = message;
    this.#onEnd = end;
  }

  data(bytes: Buffer, start: number, end: number): void {
    if (this.#partialMessage !== undefined) {
      bytes = Buffer.concat([this.#partialMessage, bytes.subarray(start, end)]);
      this.#partialMessage = undefined;
      start = 0;
      end = bytes.length;
    }
    while (end - start >= GRPC_PREFIX_BYTES) {
      const next = start + GRPC_PREFIX_BYTES + bytes.readUInt32BE(start + 1);
      if (next > end) break;
      this.#onMessage(bytes, start + GRPC_PREFIX_BYTES, next);
      start = next;
    }
    if (start < end) this.#partialMessage = bytes.subarray(start, end);
  }

  end(status: number, text: string): void {
    this.#onEnd(status, text);
  }
}

/** A streaming response body with backpressure. */

/** Sent with every streaming response to stop nginx from buffering it. */
export const UNBUFFERED_HEADERS: Readonly<Record<string, string>> = { 'X-Accel-Buffering': 'no' };

/** Maximum number of buffered chunks before the writer must wait for the client. */
export const BODY_CHUNKS_MAX = 64;
/** Maximum number of buffered bytes before the writer must wait for the client. */
export const BODY_BYTES_MAX = 1024 * 1024;
/** A smaller buffer for responses streamed from the store, because many can be open at once. */
export const LONG_READ_BUFFER_BYTES = 128 * 1024;

export class StreamingBody {
  readonly stream: ReadableStream<Uint8Array>;
  /** Called when the buffer has drained after {@link write} returned false. */
  onDrain: () => void = () => {};
  /** Called when the client disconnects. No callbacks fire afterward. */
  onDisconnect: () => void = () => {};
  #controller!: ReadableStreamDefaultController<Uint8Array>;
  #isFull = false;
  #isClosed = false;

  constructor(bytesMax: number = BODY_BYTES_MAX) {
    this.stream = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: () => {
          if (!this.#isFull) return;
          this.#isFull = false;
          this.onDrain();
        },
        cancel: () => {
          if (this.#isClosed) return;
          this.#isClosed = true;
          this.onDisconnect();
        },
      },
      // A small chunk counts as BODY_BYTES_MAX / BODY_CHUNKS_MAX bytes, so one high-water mark enforces both limits.
      { highWaterMark: bytesMax, size: (piece) => Math.max(piece!.length, BODY_BYTES_MAX / BODY_CHUNKS_MAX) },
    );
  }

  /** Whether the buffer is full, so that the writer has to wait. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /**
   * Always buffers the data. Returns false if the buffer is now full, in which case the caller should wait for {@link
   * onDrain}.
   */
  write(text: string | Uint8Array): boolean {
    if (this.#isClosed || text.length === 0) return true;
    this.#controller.enqueue(typeof text === 'string' ? Buffer.from(text, 'utf8') : text);
    this.#isFull = (this.#controller.desiredSize ?? 0) <= 0;
    return !this.#isFull;
  }

  end(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#controller.close();
  }

  /** Aborts the connection so that the client can tell that the body is incomplete. */
  abort(error: Error): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#controller.error(error);
  }
}

/** The body of a response that is written in pieces, under the client's flow control. */

/** Sent with every response that is written in pieces; otherwise nginx buffers them. */
export const UNBUFFERED: Readonly<Record<string, string>> = { 'X-Accel-Buffering': 'no' };

/** Limit on buffered pieces, after which the writer has to wait for the client. */
export const BODY_PIECES_MAX = 64;
/** Limit on buffered bytes, with the same effect. */
export const BODY_BYTES_MAX = 1024 * 1024;
/** The same for responses that are read from the store while they are sent: many can be open at the same time. */
export const LONG_READ_BUFFER_BYTES = 128 * 1024;

export class TextBody {
  readonly stream: ReadableStream<Uint8Array>;
  /** Called when there is room again after {@link write} returned false. */
  onDrain: () => void = () => {};
  /** Called when the client has disconnected. No other callback follows. */
  onLeave: () => void = () => {};
  #controller!: ReadableStreamDefaultController<Uint8Array>;
  #full = false;
  #over = false;

  constructor(bytesMax: number = BODY_BYTES_MAX) {
    this.stream = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: () => {
          if (!this.#full) return;
          this.#full = false;
          this.onDrain();
        },
        cancel: () => {
          if (this.#over) return;
          this.#over = true;
          this.onLeave();
        },
      },
      // A short piece counts as BODY_BYTES_MAX / BODY_PIECES_MAX bytes, which limits both bytes and pieces.
      { highWaterMark: bytesMax, size: (piece) => Math.max(piece!.length, BODY_BYTES_MAX / BODY_PIECES_MAX) },
    );
  }

  /** Whether the buffer is full, so that the writer has to wait. */
  get full(): boolean {
    return this.#full;
  }

  /** Accepts the text in any case. Returns false if the buffer is then full: wait for {@link onDrain}. */
  write(text: string | Uint8Array): boolean {
    if (this.#over || text.length === 0) return true;
    this.#controller.enqueue(typeof text === 'string' ? Buffer.from(text, 'utf8') : text);
    this.#full = (this.#controller.desiredSize ?? 0) <= 0;
    return !this.#full;
  }

  end(): void {
    if (this.#over) return;
    this.#over = true;
    this.#controller.close();
  }

  /** Breaks the connection off, so that the client sees that the body is incomplete. */
  breakOff(error: Error): void {
    if (this.#over) return;
    this.#over = true;
    this.#controller.error(error);
  }
}

/**
 * The output buffer of one socket. Coalesces the output of an event loop iteration into a single write. Large output is
 * flushed earlier, so the peer can read while the rest is being produced.
 */
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

const BUFFER_BYTES_MIN = 1024;
/**
 * A full buffer of this size is written immediately. With 10,000 watchers of one key on 100 connections (33 kB per
 * connection), this delivers a third more events per second than a single write at the end of the iteration, for the
 * same CPU time.
 */
export const BUFFER_BYTES_MAX = 16 * 1024;
/** Payloads of at least this size are passed to the socket by reference instead of being copied. */
export const REFERENCE_BYTES_MIN = 8 * 1024;

const EMPTY_BUFFER = Buffer.alloc(0);

/**
 * Outputs to flush at the end of the current callback. `process.nextTick` runs after everything that one event has
 * caused (a received chunk, a batch of applied writes, a settled promise) and before the event loop waits again.
 * `setImmediate` would delay the first response of a poll phase until its last request was handled; a microtask would
 * run before other microtasks that also write responses.
 */
const dirtyOutputs: SocketOutput[] = [];

function flushDirtyOutputs(): void {
  for (let i = 0; i < dirtyOutputs.length; i++) dirtyOutputs[i]!.flushScheduled();
  dirtyOutputs.length = 0;
}

export class SocketOutput {
  readonly #socket: Duplex;
  readonly #onFlush: () => void;
  /** A plain socket is done with a written buffer once its own queue is empty; other streams may keep a reference. */
  readonly #canReuseBuffer: boolean;
  #scheduled = false;
  #closed = false;
  /** Full buffers and payloads kept by reference, in order; `buffer` follows them. */
  #sealedChunks: Uint8Array[] = [];
  #sealedBytes = 0;
  /** The buffer that {@link reserve} allocated space in; valid until the next call. */
  buffer: Buffer = EMPTY_BUFFER;
  #length = 0;
  /** The socket's buffer is full until it emits 'drain'. */
  blocked = false;
  /** Total bytes written to the socket. */
  flushedBytes = 0;

  /** `onFlush` is called after each write to the socket. */
  constructor(socket: Duplex, onFlush: () => void) {
    this.#socket = socket;
    this.#onFlush = onFlush;
    this.#canReuseBuffer = Object.getPrototypeOf(socket) === Socket.prototype;
  }

  /** Bytes not yet written to the socket. */
  get pendingBytes(): number {
    return this.#length + this.#sealedBytes;
  }

  /** Bytes not yet accepted by the operating system. */
  get unsentBytes(): number {
    return this.#length + this.#sealedBytes + this.#socket.writableLength;
  }

  /** Reserves `bytes` bytes and returns their position in `buffer`. They must be filled synchronously. */
  reserve(bytes: number): number {
    const at = this.#length;
    if (at + bytes > this.buffer.length) return this.#grow(bytes);
    this.#length = at + bytes;
    if (!this.#scheduled) this.#schedule();
    return at;
  }

  /** Appends a payload; a large one is kept by reference until it is sent. */
  append(payload: Uint8Array): void {
    if (payload.length < REFERENCE_BYTES_MIN) {
      const at = this.reserve(payload.length);
      this.buffer.set(payload, at);
      return;
    }
    this.#seal();
    this.#sealedChunks.push(payload);
    this.#sealedBytes += payload.length;
    if (!this.#scheduled) this.#schedule();
  }

  #grow(bytes: number): number {
    if (this.#length + bytes > BUFFER_BYTES_MAX) this.flush();
    let size = Math.max(BUFFER_BYTES_MIN, this.buffer.length);
    while (size < this.#length + bytes) size *= 2;
    if (size !== this.buffer.length) {
      const larger = Buffer.allocUnsafe(size);
      this.buffer.copy(larger, 0, 0, this.#length);
      this.buffer = larger;
    }
    const at = this.#length;
    this.#length += bytes;
    if (!this.#scheduled) this.#schedule();
    return at;
  }

  #seal(): void {
    if (this.#length === 0) return;
    this.#sealedChunks.push(this.buffer.subarray(0, this.#length));
    this.#sealedBytes += this.#length;
    this.buffer = EMPTY_BUFFER;
    this.#length = 0;
  }

  #schedule(): void {
    if (this.#closed) return;
    this.#scheduled = true;
    if (dirtyOutputs.push(this) === 1) process.nextTick(flushDirtyOutputs);
  }

  /** Called at the end of an event loop iteration in which something was written. */
  flushScheduled(): void {
    this.#scheduled = false;
    this.flush();
  }

  /** Writes everything to the socket now. */
  flush(): void {
    if (this.#closed) this.#discardPending();
    if (this.#length + this.#sealedBytes === 0) return;
    const socket = this.#socket;
    this.flushedBytes += this.#length + this.#sealedBytes;
    if (this.#sealedChunks.length === 0) {
      const all = this.#length === this.buffer.length ? this.buffer : this.buffer.subarray(0, this.#length);
      this.#length = 0;
      if (!socket.write(all)) this.blocked = true;
      if (!this.#canReuseBuffer || socket.writableLength > 0 || this.buffer.length > BUFFER_BYTES_MAX)
        this.buffer = EMPTY_BUFFER;
    } else {
      this.#seal();
      const pieces = this.#sealedChunks;
      this.#sealedChunks = [];
      this.#sealedBytes = 0;
      socket.cork();
      for (const piece of pieces) if (!socket.write(piece)) this.blocked = true;
      socket.uncork();
    }
    this.#onFlush();
  }

  /** Discards pending output; later writes are ignored. */
  close(): void {
    this.#closed = true;
    this.#discardPending();
  }

  #discardPending(): void {
    this.#sealedChunks = [];
    this.#sealedBytes = 0;
    this.#length = 0;
    this.buffer = EMPTY_BUFFER;
  }
}

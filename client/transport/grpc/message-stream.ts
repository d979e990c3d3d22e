/** A bidirectional streaming call, exposed as a pausable event emitter. */
import { EventEmitter } from 'node:events';
import { GrpcStatus } from '../../../core/errors.ts';
import type { Call, CallEvents } from './call.ts';
import { GrpcError } from './grpc-error.ts';

export interface Codec<Req, Res> {
  encode(request: Req): Uint8Array;
  /** Throws if the response is malformed. */
  decode(bytes: Buffer): Res;
}

interface Events<Res> {
  data: [response: Res];
  end: [];
  error: [error: GrpcError];
}

/** Emits `data` for each response, then `end`, or `error` with a GrpcError. */
export class MessageStream<Req, Res> extends EventEmitter<Events<Res>> {
  readonly #codec: Codec<Req, Res>;
  #call: Call | undefined;
  /** Responses received while paused. */
  #bufferedResponses: Buffer[] = [];
  #paused = false;
  #end: { readonly error: GrpcError | undefined } | undefined;
  #isFinished = false;

  /** `open` starts the call. If it throws a GrpcError, the error is emitted on the next tick. */
  constructor(codec: Codec<Req, Res>, open: (events: CallEvents) => Call) {
    super();
    this.#codec = codec;
    try {
      this.#call = open({
        message: (bytes) => {
          this.#bufferedResponses.push(bytes);
          this.#deliver();
        },
        ended: (error) => {
          this.#end ??= { error };
          this.#deliver();
        },
      });
    } catch (error) {
      if (!(error instanceof GrpcError)) throw error;
      this.#end = { error };
      process.nextTick(() => this.#deliver());
    }
  }

  write(request: Req): void {
    this.#call?.send(this.#codec.encode(request));
  }

  /** Signals that no more requests will be sent. */
  end(): void {
    this.#call?.finish();
  }

  pause(): void {
    this.#paused = true;
    this.#call?.pause();
  }

  resume(): void {
    this.#paused = false;
    this.#call?.resume();
    this.#deliver();
  }

  /** Ends the call with status CANCELLED, unless it has already finished. */
  cancel(): void {
    this.#bufferedResponses = [];
    this.#paused = false;
    this.#call?.cancel();
    this.#deliver();
  }

  /** Iterates over the responses with backpressure. Exiting the loop cancels the call. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Res, void> {
    const ready: Res[] = [];
    const state: { ended?: { readonly error?: GrpcError }; wake: () => void } = { wake: () => {} };
    this.on('data', (response) => {
      ready.push(response);
      this.pause();
      state.wake();
    });
    this.once('end', () => {
      state.ended = {};
      state.wake();
    });
    this.once('error', (error) => {
      state.ended = { error };
      state.wake();
    });
    try {
      for (;;) {
        const response = ready.shift();
        if (response !== undefined) yield response;
        else if (state.ended?.error !== undefined) throw state.ended.error;
        else if (state.ended !== undefined) return;
        else {
          await new Promise<void>((resolve) => {
            state.wake = resolve;
            this.resume();
          });
        }
      }
    } finally {
      this.cancel();
    }
  }

  #deliver(): void {
    while (!this.#paused && this.#bufferedResponses.length > 0) {
      const response = this.#decode(this.#bufferedResponses.shift()!);
      if (response !== undefined) this.emit('data', response);
    }
    if (this.#paused || this.#end === undefined || this.#isFinished) return;
    this.#isFinished = true;
    const { error } = this.#end;
    if (error === undefined) this.emit('end');
    else if (this.listenerCount('error') > 0) this.emit('error', error);
  }

  #decode(bytes: Buffer): Res | undefined {
    try {
      return this.#codec.decode(bytes);
    } catch (cause) {
      this.#bufferedResponses = [];
      this.#end = { error: new GrpcError(GrpcStatus.INTERNAL, 'the server sent a malformed response', { cause }) };
      this.#call?.cancel();
      return undefined;
    }
  }
}

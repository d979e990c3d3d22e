/** A stream that authorizes each message before passing it to the method handler, preserving message order. */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type { RequestGate, RequestPause } from '../../../lib/grpc/call/request-gate.ts';
import type { CheckCallback, Responder } from '../../../lib/grpc/call/service.ts';
import { StreamInterceptor } from './stream-interceptor.ts';

/** Maximum number of messages awaiting a permission check, for transports that cannot apply backpressure. */
export const PENDING_CHECKS_MAX = 1000;

const HALF_CLOSE = Symbol('the client has finished sending');

export class CheckedStream extends StreamInterceptor {
  readonly #check: (request: object, done: CheckCallback) => void;
  readonly #pause: RequestPause | undefined;
  #pendingMessages: (object | typeof HALF_CLOSE)[] = [];
  #busy = false;

  constructor(
    responder: Responder<object>,
    check: (request: object, done: CheckCallback) => void,
    requests: RequestGate | undefined,
  ) {
    super(responder);
    this.#check = check;
    this.#pause = requests?.createPause();
  }

  override message(request: object): void {
    if (this.#pendingMessages.length >= PENDING_CHECKS_MAX) this.reject(tooManyPendingError());
    else this.#enqueue(request);
  }

  override halfClose(): void {
    this.#enqueue(HALF_CLOSE);
  }

  protected override onFinished(): void {
    this.#pendingMessages = [];
  }

  #enqueue(next: object | typeof HALF_CLOSE): void {
    this.#pendingMessages.push(next);
    while (!this.#busy && !this.closed && this.#pendingMessages.length > 0)
      this.#process(this.#pendingMessages.shift()!);
    this.#pause?.updatePending(this.#pendingMessages.length);
  }

  #process(next: object | typeof HALF_CLOSE): void {
    if (typeof next === 'symbol') {
      super.halfClose();
      return;
    }
    this.#busy = true;
    let isAsync = false;
    this.#check(next, (denial) => {
      this.#busy = false;
      if (denial === undefined) super.message(next);
      else this.reject(denial);
      if (isAsync) this.#resume();
    });
    isAsync = true;
  }

  #resume(): void {
    while (!this.#busy && !this.closed && this.#pendingMessages.length > 0)
      this.#process(this.#pendingMessages.shift()!);
    this.#pause?.updatePending(this.#pendingMessages.length);
  }
}

function tooManyPendingError(): RosterError {
  return otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'etcdserver: too many pending requests on one stream');
}

/** A stream that authorizes each message before passing it to the method handler, preserving message order. */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type { Hold, RequestGate } from '../../../lib/grpc/call/request-gate.ts';
import type { CheckDone, Responder } from '../../../lib/grpc/call/service.ts';
import { StreamInterceptor } from './stream-interceptor.ts';

/** Maximum number of messages awaiting a permission check, for transports that cannot apply backpressure. */
export const CHECKS_WAITING_MAX = 1000;

const HALF_CLOSE = Symbol('the client has finished sending');

export class CheckedStream extends StreamInterceptor {
  readonly #check: (request: object, done: CheckDone) => void;
  readonly #hold: Hold | undefined;
  #waiting: (object | typeof HALF_CLOSE)[] = [];
  #busy = false;

  constructor(
    responder: Responder<object>,
    check: (request: object, done: CheckDone) => void,
    requests: RequestGate | undefined,
  ) {
    super(responder);
    this.#check = check;
    this.#hold = requests?.hold();
  }

  override message(request: object): void {
    if (this.#waiting.length >= CHECKS_WAITING_MAX) this.refuse(tooMany());
    else this.#take(request);
  }

  override halfClose(): void {
    this.#take(HALF_CLOSE);
  }

  protected override finished(): void {
    this.#waiting = [];
  }

  #take(next: object | typeof HALF_CLOSE): void {
    this.#waiting.push(next);
    while (!this.#busy && !this.over && this.#waiting.length > 0) this.#step(this.#waiting.shift()!);
    this.#hold?.waiting(this.#waiting.length);
  }

  #step(next: object | typeof HALF_CLOSE): void {
    if (typeof next === 'symbol') {
      super.halfClose();
      return;
    }
    this.#busy = true;
    let waited = false;
    this.#check(next, (refusal) => {
      this.#busy = false;
      if (refusal === undefined) super.message(next);
      else this.refuse(refusal);
      if (waited) this.#goOn();
    });
    waited = true;
  }

  #goOn(): void {
    while (!this.#busy && !this.over && this.#waiting.length > 0) this.#step(this.#waiting.shift()!);
    this.#hold?.waiting(this.#waiting.length);
  }
}

function tooMany(): RosterError {
  return otherError(GrpcStatus.RESOURCE_EXHAUSTED, 'etcdserver: too many pending requests on one stream');
}

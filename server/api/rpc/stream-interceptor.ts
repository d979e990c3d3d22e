/**
 * Sits between a stream's transport and its method and forwards both directions, until either side or a subclass ends
 * the call.
 */
import type { RosterError } from '../../../core/errors.ts';
import type { Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';

export class StreamInterceptor implements Responder<object>, StreamHandler<object> {
  readonly #responder: Responder<object>;
  #handler: StreamHandler<object> | undefined;
  #closed = false;

  constructor(responder: Responder<object>) {
    this.#responder = responder;
  }

  /** Attaches the method's handler. The method may already have ended the call. */
  begin(handler: StreamHandler<object>): this {
    this.#handler = handler;
    return this;
  }

  protected get closed(): boolean {
    return this.#closed;
  }

  /** Ends the call on both sides with `error`. */
  protected reject(error: RosterError): void {
    if (this.#closed) return;
    this.cancel();
    this.#responder.end(error);
  }

  /** Called when the call has ended, for any reason. */
  protected onFinished(): void {}

  // ---- called by the method

  get onDrain(): (() => void) | undefined {
    return this.#responder.onDrain;
  }

  set onDrain(run: (() => void) | undefined) {
    this.#responder.onDrain = run;
  }

  get takesCopies(): boolean {
    return this.#responder.takesCopies === true;
  }

  send(response: object): boolean {
    return this.#responder.send(response);
  }

  end(error?: RosterError): void {
    this.#finish();
    this.#responder.end(error);
  }

  // ---- called by the transport

  message(request: object): void {
    if (!this.#closed) this.#handler?.message(request);
  }

  halfClose(): void {
    if (!this.#closed) this.#handler?.halfClose();
  }

  cancel(): void {
    if (this.#closed) return;
    this.#finish();
    this.#handler?.cancel();
  }

  #finish(): void {
    this.#closed = true;
    this.onFinished();
  }
}

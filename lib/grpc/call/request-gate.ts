/**
 * Flow control for the requests of one stream. While a hold is active, the transport delivers no further request and
 * stops reading, so that a client that sends too fast is slowed down instead of refused. Does not store requests.
 */

/** Number of waiting requests on one stream at which the transport stops reading. */
export const REQUESTS_WAITING_PAUSE = 500;

export class RequestGate {
  /** Called when the last hold is released. */
  onOpen: (() => void) | undefined;
  #holds = 0;
  #ended = false;

  /** Whether the next request may be delivered. */
  get open(): boolean {
    return this.#holds === 0 || this.#ended;
  }

  /** Called when the call has ended: the transport may read and discard the remaining requests. */
  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    if (this.#holds > 0) this.onOpen?.();
  }

  /** Creates a hold, which is not active yet. The gate is open while no hold is active. */
  hold(): Hold {
    return new Hold((change) => {
      this.#holds += change;
      if (change < 0 && this.#holds === 0 && !this.#ended) this.onOpen?.();
    });
  }
}

export class Hold {
  readonly #change: (change: 1 | -1) => void;
  #on = false;

  /** Called by {@link RequestGate.hold} only. */
  constructor(change: (change: 1 | -1) => void) {
    this.#change = change;
  }

  /** Releasing a hold may run the handler of the next request before this returns. */
  set(on: boolean): void {
    if (on === this.#on) return;
    this.#on = on;
    this.#change(on ? 1 : -1);
  }

  /** Activates the hold at {@link REQUESTS_WAITING_PAUSE} waiting requests, and releases it below half of that. */
  waiting(requests: number): void {
    this.set(requests >= (this.#on ? REQUESTS_WAITING_PAUSE / 2 : REQUESTS_WAITING_PAUSE));
  }
}

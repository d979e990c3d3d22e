/**
 * Flow control for the requests on one stream. While a pause is active, the transport stops reading and delivering
 * requests, so a client that sends too fast gets backpressure instead of errors. The gate does not buffer requests.
 */

/** Number of pending requests on a stream at which the transport stops reading. */
export const PENDING_REQUESTS_HIGH_WATER_MARK = 500;

export class RequestGate {
  /** Called when the last pause is released. */
  onOpen: (() => void) | undefined;
  #activePauses = 0;
  #ended = false;

  /** Whether the next request may be delivered. */
  get open(): boolean {
    return this.#activePauses === 0 || this.#ended;
  }

  /** Called when the call has finished, so that the transport can read and discard the remaining requests. */
  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    if (this.#activePauses > 0) this.onOpen?.();
  }

  /** Creates an inactive pause. The gate is open while no pause is active. */
  createPause(): RequestPause {
    return new RequestPause((change) => {
      this.#activePauses += change;
      if (change < 0 && this.#activePauses === 0 && !this.#ended) this.onOpen?.();
    });
  }
}

export class RequestPause {
  readonly #onChange: (change: 1 | -1) => void;
  #isActive = false;

  /** Called only by {@link RequestGate.createPause}. */
  constructor(onChange: (change: 1 | -1) => void) {
    this.#onChange = onChange;
  }

  /** Releasing a pause may synchronously run the next request's handler. */
  set(active: boolean): void {
    if (active === this.#isActive) return;
    this.#isActive = active;
    this.#onChange(active ? 1 : -1);
  }

  /**
   * Activates the pause at {@link PENDING_REQUESTS_HIGH_WATER_MARK} pending requests, and releases it below half that
   * number.
   */
  updatePending(requests: number): void {
    this.set(requests >= (this.#isActive ? PENDING_REQUESTS_HIGH_WATER_MARK / 2 : PENDING_REQUESTS_HIGH_WATER_MARK));
  }
}

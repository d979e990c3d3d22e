/**
 * A token bucket: limits events to a burst and a sustained rate per second. The caller decides what happens when it is
 * empty.
 */
export class Budget {
  readonly #burst: number;
  readonly #perMs: number;
  #tokens: number;
  #filledAtMs: number;

  constructor(burst: number, perSecond: number) {
    this.#burst = burst;
    this.#perMs = perSecond / 1000;
    this.#tokens = burst;
    this.#filledAtMs = performance.now();
  }

  /** Takes `cost` tokens. Returns false if not enough are available. */
  spend(cost: number): boolean {
    const nowMs = performance.now();
    this.#tokens = Math.min(this.#burst, this.#tokens + (nowMs - this.#filledAtMs) * this.#perMs);
    this.#filledAtMs = nowMs;
    if (this.#tokens < cost) return false;
    this.#tokens -= cost;
    return true;
  }

  /** Refunds tokens, up to the burst size. Does not read the clock, because every request calls this. */
  refund(tokens: number): void {
    if (this.#tokens < this.#burst) this.#tokens = Math.min(this.#burst, this.#tokens + tokens);
  }
}

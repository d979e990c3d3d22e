/**
 * A token bucket: limits events to a burst and a sustained rate per second. The caller decides what happens when it is
 * empty.
 */
export class TokenBucket {
  readonly #burst: number;
  readonly #tokensPerMs: number;
  #tokens: number;
  #refilledAtMs: number;

  constructor(burst: number, perSecond: number) {
    this.#burst = burst;
    this.#tokensPerMs = perSecond / 1000;
    this.#tokens = burst;
    this.#refilledAtMs = performance.now();
  }

  /** Takes `cost` tokens. Returns false if not enough are available. */
  spend(cost: number): boolean {
    const nowMs = performance.now();
    this.#tokens = Math.min(this.#burst, this.#tokens + (nowMs - this.#refilledAtMs) * this.#tokensPerMs);
    this.#refilledAtMs = nowMs;
    if (this.#tokens < cost) return false;
    this.#tokens -= cost;
    return true;
  }

  /** Refunds tokens, up to the burst size. Does not read the clock, because every request calls this. */
  refund(tokens: number): void {
    if (this.#tokens < this.#burst) this.#tokens = Math.min(this.#burst, this.#tokens + tokens);
  }
}

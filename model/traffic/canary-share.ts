/**
 * Finds the share of the requests that gives the canaries a certain rate. The service's rate is only a first guess, because assets
 * follow their page, and browsers stay with the canaries. Each change reloads the proxies, so it takes a clear miss.
 */

/** How long a new share may take to reach the proxies and their counts. */
const SETTLE_SECONDS = 3;
/** With this allowance, chance alone makes the count seem twice too high or too low in about one of a thousand steps. */
const NOISE_REQUESTS = 4;
const RAISE_MAX = 4;

export class CanaryShare {
  #targetRate = 0;
  /** The requests per second that a share of 1 would bring. */
  #yield = 1;
  /** The requests that the canaries have received, for each second since the share changed. */
  #received: number[] = [];

  get value(): number {
    return Math.min(1, Number((this.#targetRate / this.#yield).toPrecision(2)));
  }

  reset(targetRate: number, totalRate: number = this.#yield): void {
    [this.#targetRate, this.#yield, this.#received] = [targetRate, totalRate, []];
  }

  /** Call this once per second. The load balancers never give the canaries more than `fullShare`. */
  record(received: number, fullShare: number): void {
    this.#received.push(received);
    const settled = this.#received.slice(SETTLE_SECONDS);
    const expected = Math.min(this.value, fullShare) * this.#yield * settled.length;
    if (expected === 0) return;
    const [all, recent] = [sum(this.#received), sum(settled)];
    if (this.value < fullShare && 2 * (all + NOISE_REQUESTS - 1) <= expected)
      this.reset(this.#targetRate, this.#yield * Math.max(1 / RAISE_MAX, (recent + 1) / expected));
    else if (recent - NOISE_REQUESTS >= 2 * this.#targetRate * settled.length)
      this.reset(this.#targetRate, (this.#yield * recent) / expected);
  }
}

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0);

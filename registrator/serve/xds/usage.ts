/** Tracks total usage across xDS clients, for limits and metrics. */

/**
 * Maximum number of subscribed names across all clients. Each takes a few hundred bytes, and each service needs three.
 */
export const ALL_NAMES_MAX = 500_000;

export class Usage {
  /** Open streams. */
  clients = 0;
  /** Responses sent since startup. */
  answers = 0;
  /** Responses that clients have rejected since startup. */
  refusals = 0;
  #names = 0;

  /** Returns false if the limit has been reached. */
  addName(): boolean {
    if (this.#names >= ALL_NAMES_MAX) return false;
    this.#names++;
    return true;
  }

  removeName(): void {
    this.#names--;
  }
}

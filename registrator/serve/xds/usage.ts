/** Tracks total usage across xDS clients, for limits and metrics. */

/**
 * Maximum number of subscribed names across all clients. Each takes a few hundred bytes, and each service needs three.
 */
export const TOTAL_NAMES_MAX = 500_000;

export class XdsUsage {
  /** Open streams. */
  clients = 0;
  /** Responses sent since startup. */
  responses = 0;
  /** Responses that clients have rejected since startup. */
  rejections = 0;
  #nameCount = 0;

  /** Returns false if the limit has been reached. */
  addName(): boolean {
    if (this.#nameCount >= TOTAL_NAMES_MAX) return false;
    this.#nameCount++;
    return true;
  }

  removeName(): void {
    this.#nameCount--;
  }
}

/** Counts what the clients of the xDS server use together, for its limits and for the metrics. */

/** Limit on the names that all clients ask for. A name takes a few hundred bytes, and each service has three of them. */
export const ALL_NAMES_MAX = 500_000;

export class Usage {
  /** Open streams. */
  clients = 0;
  /** Since the start. */
  answers = 0;
  /** Answers that clients have refused since the start. */
  refusals = 0;
  #names = 0;

  /** Returns false if there are too many. */
  addName(): boolean {
    if (this.#names >= ALL_NAMES_MAX) return false;
    this.#names++;
    return true;
  }

  removeName(): void {
    this.#names--;
  }
}

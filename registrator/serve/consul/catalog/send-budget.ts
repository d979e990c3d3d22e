/** Bounds the memory used by responses that slow clients have not read yet. A shared response counts once. */
import { RequestError } from '../../../request-error.ts';

export const UNSENT_BYTES_MAX = 256 * 1024 * 1024;
/** Smaller responses fit in the socket buffer. */
const COUNTED_BYTES_MIN = 64 * 1024;

type Body = { readonly length: number };

export class SendBudget {
  readonly #refCounts = new Map<Body, number>();
  #bytes = 0;

  /**
   * `onClosed` must invoke its callback once the response has been sent or the client has disconnected.
   * @throws RequestError if the budget is exhausted
   */
  reserve(body: Body, onClosed: (release: () => void) => void): void {
    if (body.length < COUNTED_BYTES_MIN) return;
    const readers = this.#refCounts.get(body) ?? 0;
    if (readers === 0) {
      if (this.#bytes >= UNSENT_BYTES_MAX) {
        throw new RequestError(
          429,
          `this agent has reached the limit of ${UNSENT_BYTES_MAX / 2 ** 20} MiB of unread responses`,
        );
      }
      this.#bytes += body.length;
    }
    this.#refCounts.set(body, readers + 1);
    onClosed(() => this.#release(body));
  }

  #release(body: Body): void {
    const readers = this.#refCounts.get(body)! - 1;
    this.#refCounts.set(body, readers);
    if (readers > 0) return;
    this.#refCounts.delete(body);
    this.#bytes -= body.length;
  }
}

/**
 * The target of a leadership transfer and its age in ticks (dissertation 3.10). After an election timeout, the leader
 * abandons the transfer and remains the leader.
 */
import { NO_NODE } from './config.ts';

export class Transfer {
  readonly #ticksMax: number;
  #transferee = NO_NODE;
  #elapsedTicks = 0;

  constructor(ticksMax: number) {
    this.#ticksMax = ticksMax;
  }

  /** The target of the transfer, or NO_NODE. */
  get to(): bigint {
    return this.#transferee;
  }

  /** A repeated request for the same target does not extend the deadline. */
  begin(to: bigint): void {
    if (to === this.#transferee) return;
    this.#transferee = to;
    this.#elapsedTicks = 0;
  }

  end(): void {
    this.#transferee = NO_NODE;
  }

  /** Returns true if the transfer timed out on this tick. */
  tick(): boolean {
    if (this.#transferee === NO_NODE || ++this.#elapsedTicks < this.#ticksMax) return false;
    this.end();
    return true;
  }
}

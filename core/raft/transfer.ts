/**
 * The target of a leadership transfer and its age in ticks (dissertation 3.10). After an election timeout, the leader
 * abandons the transfer and remains the leader.
 */
import { NO_NODE } from './config.ts';

export class Transfer {
  readonly #ticksMax: number;
  #to = NO_NODE;
  #ticks = 0;

  constructor(ticksMax: number) {
    this.#ticksMax = ticksMax;
  }

  /** The target of the transfer, or NO_NODE. */
  get to(): bigint {
    return this.#to;
  }

  /** A repeated request for the same target does not extend the deadline. */
  begin(to: bigint): void {
    if (to === this.#to) return;
    this.#to = to;
    this.#ticks = 0;
  }

  end(): void {
    this.#to = NO_NODE;
  }

  /** Returns true if the transfer timed out on this tick. */
  tick(): boolean {
    if (this.#to === NO_NODE || ++this.#ticks < this.#ticksMax) return false;
    this.end();
    return true;
  }
}

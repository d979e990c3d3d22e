/**
 * Schedules the turns of the node. A turn normally waits until all sockets have been read, so that the requests of many
 * clients share it. A frame of another member is a batch already, and its turn follows at once.
 */
export class TurnScheduler {
  #isCollecting = false;
  #due: (() => void) | undefined;

  /** The node schedules one turn at a time. */
  readonly schedule = (turn: () => void): void => {
    if (this.#isCollecting) this.#due = turn;
    else setImmediate(turn);
  };

  /** Runs `work`, and then the turn that it has scheduled. A turn that was scheduled before keeps its place. */
  readonly withTurn = (work: () => void): void => {
    this.#isCollecting = true;
    work();
    this.#isCollecting = false;
    const turn = this.#due;
    this.#due = undefined;
    turn?.();
  };
}

/**
 * Schedules the node's processing turns. A turn normally waits until all sockets have been read, so that it batches
 * requests from many clients. A frame from a peer is already a batch, so its turn runs immediately.
 */
export class EventLoopScheduler {
  #isCollecting = false;
  #pendingTurn: (() => void) | undefined;

  /** The node schedules one turn at a time. */
  readonly schedule = (turn: () => void): void => {
    if (this.#isCollecting) this.#pendingTurn = turn;
    else setImmediate(turn);
  };

  /** Runs `work`, then any turn that it scheduled. A previously scheduled turn keeps its place in the queue. */
  readonly withTurn = (work: () => void): void => {
    this.#isCollecting = true;
    work();
    this.#isCollecting = false;
    const turn = this.#pendingTurn;
    this.#pendingTurn = undefined;
    turn?.();
  };
}

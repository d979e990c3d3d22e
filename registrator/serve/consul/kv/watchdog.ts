/**
 * Fails the requests blocked on a watch when the cluster stops confirming that the watch is current. A failed blocking
 * query is the only way for a lock holder to learn that it may have lost its lock.
 */

/** Outlasts a leader election, and is well below the shortest session TTL of 10 s. */
export const UNCONFIRMED_MS_MAX = 6_000;
/** The heartbeat interval while requests are waiting. */
export const CONFIRM_INTERVAL_MS = 1_000;

export interface GuardedWatch {
  hasWaiters(): boolean;
  failWaiters(): void;
}

export class Watchdog {
  readonly #watch: GuardedWatch;
  #timer: NodeJS.Timeout | undefined;
  #isOverdue = false;

  constructor(watch: GuardedWatch) {
    this.#watch = watch;
  }

  /** True from the time the waiters are failed until the next confirmation. */
  get isOverdue(): boolean {
    return this.#isOverdue;
  }

  /** Must be called when a request starts waiting. */
  arm(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      if (!this.#watch.hasWaiters()) return;
      this.#isOverdue = true;
      this.#watch.failWaiters();
    }, UNCONFIRMED_MS_MAX);
  }

  confirm(): void {
    this.stop();
    this.#isOverdue = false;
    if (this.#watch.hasWaiters()) this.arm();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}

/**
 * Rate-limits renders triggered by service changes, so that a burst of additions shares one reload but a removal is
 * never delayed.
 */

/** Minimum interval before a notification that only adds instances. */
export const ADDITION_INTERVAL_MS = 1_000;

export class ChangeThrottler {
  readonly #notify: (names: readonly string[]) => void;
  /** At most one entry per service. */
  readonly #pending = new Set<string>();
  #isVisible = false;
  #lastNotifiedMs = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  constructor(notify: (names: readonly string[]) => void) {
    this.#notify = notify;
  }

  listPending(): string[] {
    return [...this.#pending];
  }

  /**
   * An urgent change also flushes pending changes. An invisible change triggers no reload, so it does not delay later
   * changes.
   */
  add(names: Iterable<string>, isUrgent: boolean, isVisible = true): void {
    for (const name of names) this.#pending.add(name);
    if (this.#pending.size === 0) return;
    this.#isVisible ||= isVisible;
    const waitMs = this.#lastNotifiedMs + ADDITION_INTERVAL_MS - performance.now();
    if (isUrgent || waitMs <= 0) this.#flush();
    else this.#timer ??= setTimeout(() => this.#flush(), waitMs);
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  #flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isVisible) this.#lastNotifiedMs = performance.now();
    this.#isVisible = false;
    const names = [...this.#pending];
    this.#pending.clear();
    this.#notify(names);
  }
}

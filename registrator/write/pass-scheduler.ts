/** Schedules the reconciler's passes and tracks the callers waiting for a pass. */
import { RosterError } from '../../core/errors.ts';
import { Notifier } from '../../lib/async/notifier.ts';
import { onAbort } from '../../lib/async/wait.ts';

export interface PassTiming {
  /** How long to collect changes before writing them as a batch. */
  coalesceMs: number;
  /**
   * Interval between verification passes while nothing changes. These passes are read-only unless they find a
   * difference.
   */
  verifyMs: number;
}

export class PassScheduler {
  readonly #timing: PassTiming;
  readonly #signal: AbortSignal;
  readonly #waiters: (() => void)[] = [];
  readonly #triggers = new Notifier();
  /** How many callers were already waiting when the current pass began. */
  #coveredWaiterCount = 0;
  #onTrigger: (() => void) | undefined;
  #isDirty = true;

  constructor(timing: PassTiming, signal: AbortSignal) {
    this.#timing = timing;
    this.#signal = signal;
  }

  trigger(): void {
    this.#isDirty = true;
    this.#onTrigger?.();
    this.#triggers.notify();
  }

  /** Resolves when a pass that begins after this call has succeeded. */
  waitForPass(): Promise<void> {
    const passed = new Promise<void>((resolve) => this.#waiters.push(resolve));
    this.trigger();
    return passed;
  }

  /** Waits for a change and its coalescing window, or for the next periodic verification. */
  async next(): Promise<'change' | 'periodic'> {
    await this.#waitUntil(() => this.#isDirty, this.#timing.verifyMs);
    const cause = this.#isDirty ? 'change' : 'periodic';
    // Skip the coalescing delay if a caller is waiting. Changes that arrive during the write still form one batch.
    if (this.#isDirty) await this.#waitUntil(() => this.#waiters.length > 0, this.#timing.coalesceMs);
    this.#isDirty = false;
    this.#coveredWaiterCount = this.#waiters.length;
    return cause;
  }

  /** Runs low-priority reads while idle, and aborts them as soon as there is a change to write. */
  async runWhileIdle(read: (signal: AbortSignal) => Promise<void>): Promise<void> {
    if (this.#isDirty) return;
    const busy = new AbortController();
    this.#onTrigger = () => busy.abort();
    const removeAbortListener = onAbort(this.#signal, this.#onTrigger);
    try {
      await read(busy.signal);
    } catch (error) {
      if (!busy.signal.aborted || !(error instanceof RosterError)) throw error;
    } finally {
      removeAbortListener();
      this.#onTrigger = undefined;
    }
  }

  completePass(): void {
    for (const resolve of this.#waiters.splice(0, this.#coveredWaiterCount)) resolve();
  }

  #waitUntil(isDue: () => boolean, timeoutMs: number): Promise<void> {
    return this.#triggers.waitUntil(isDue, { signal: this.#signal, timeoutMs });
  }
}

/** Delays the next reload for files that remain on disk but that the running service has failed to load. */
import { sleep } from '../../lib/host/wait.ts';
import { createRejection, isBackingOff, type ReloadRejection } from './rejections.ts';
import { HarmfulReloadError } from './reload.ts';

/** Interval for checking whether the service was restarted externally, which ends the hold. */
const RESTART_POLL_MS = 1_000;

export class ReloadHold {
  readonly #onReplaced: () => void;
  #lastRejection: (ReloadRejection & { readonly error: Error }) | undefined;
  #pollController = new AbortController();

  constructor(onReplaced: () => void) {
    this.#onReplaced = onReplaced;
  }

  get endMs(): number | undefined {
    return this.#lastRejection && this.#lastRejection.atMs + this.#lastRejection.backoffMs;
  }

  /** Records a failed reload. Starts a hold if a retry would be harmful, or extends the current hold. */
  recordFailure(contents: string, error: Error, nowMs: number): void {
    // A failed `haproxy -sf` removes the runtime socket, so later attempts cannot detect that HAProxy is running.
    if (!(error instanceof HarmfulReloadError) && this.#lastRejection === undefined) return;
    const earlier = this.#lastRejection?.contents === contents ? this.#lastRejection : undefined;
    this.#lastRejection = { ...createRejection(contents, nowMs, earlier), error };
    if (error instanceof HarmfulReloadError) void this.#endWhenReplaced(error);
  }

  clear(): void {
    this.#lastRejection = undefined;
    this.#pollController.abort();
  }

  /** Returns the last attempt's error if it is too early to retry these files. */
  reason(contents: string, nowMs: number): Error | undefined {
    return isBackingOff(this.#lastRejection, contents, nowMs) ? this.#lastRejection?.error : undefined;
  }

  async #endWhenReplaced({ isReplaced }: HarmfulReloadError): Promise<void> {
    this.#pollController.abort();
    this.#pollController = new AbortController();
    const { signal } = this.#pollController;
    do await sleep(RESTART_POLL_MS, signal);
    while (!signal.aborted && !(await isReplaced()));
    if (signal.aborted) return;
    this.clear();
    this.#onReplaced();
  }
}

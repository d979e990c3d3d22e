/** Delays the next reload for files that remain on disk but that the running service has failed to load. */
import { sleep } from '../../lib/host/wait.ts';
import { createRejection, isBackingOff, type ReloadRejection } from './rejections.ts';
import { HarmfulReloadError } from './reload.ts';

/** Interval for checking whether the service was restarted externally, which ends the hold. */
const WATCH_MS = 1_000;

export class ReloadHold {
  readonly #onReplaced: () => void;
  #last: (ReloadRejection & { readonly error: Error }) | undefined;
  #watch = new AbortController();

  constructor(onReplaced: () => void) {
    this.#onReplaced = onReplaced;
  }

  get endMs(): number | undefined {
    return this.#last && this.#last.atMs + this.#last.pauseMs;
  }

  /** Records a failed reload. Starts a hold if a retry would be harmful, or extends the current hold. */
  fail(contents: string, error: Error, nowMs: number): void {
    // A failed `haproxy -sf` removes the runtime socket, so later attempts cannot detect that HAProxy is running.
    if (!(error instanceof HarmfulReloadError) && this.#last === undefined) return;
    const earlier = this.#last?.contents === contents ? this.#last : undefined;
    this.#last = { ...createRejection(contents, nowMs, earlier), error };
    if (error instanceof HarmfulReloadError) void this.#endWhenReplaced(error);
  }

  clear(): void {
    this.#last = undefined;
    this.#watch.abort();
  }

  /** Returns the last attempt's error if it is too early to retry these files. */
  reason(contents: string, nowMs: number): Error | undefined {
    return isBackingOff(this.#last, contents, nowMs) ? this.#last?.error : undefined;
  }

  async #endWhenReplaced({ isReplaced }: HarmfulReloadError): Promise<void> {
    this.#watch.abort();
    this.#watch = new AbortController();
    const { signal } = this.#watch;
    do await sleep(WATCH_MS, signal);
    while (!signal.aborted && !(await isReplaced()));
    if (signal.aborted) return;
    this.clear();
    this.#onReplaced();
  }
}

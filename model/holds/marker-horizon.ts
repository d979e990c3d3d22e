/** All of a reader's mirrors relist within this time after a restore, and not all of them can detect the restore. */
export const RESET_WINDOW_MS = 15_000;

/**
 * The time of the newest marker that a reader had seen before a restore. A newer marker is not from the backup. The
 * result lags by a window, because the first markers of the new history can arrive before the restore is detected.
 */
export class MarkerHorizon {
  #settledMs = 0;
  #recentMs = 0;
  #windowEndMs = 0;

  resumeFrom(confirmedMs: number): void {
    this.#settledMs = confirmedMs;
  }

  observe(writtenMs: number, nowMs: number): void {
    if (writtenMs <= Math.max(this.#recentMs, this.read(nowMs))) return;
    if (nowMs >= this.#windowEndMs) this.#windowEndMs = nowMs + RESET_WINDOW_MS;
    this.#recentMs = writtenMs;
  }

  read(nowMs: number): number {
    if (nowMs >= this.#windowEndMs) this.#settledMs = Math.max(this.#settledMs, this.#recentMs);
    return this.#settledMs;
  }
}

/**
 * Schedules the slices of a large response. Each slice runs in its own event loop turn, so other requests wait for only
 * one slice at a time. While other requests are being served, slices also pause for PAUSE_MS after every RUN_MS, which
 * frees the CPU for the threads and clients that those requests depend on.
 */
import type { RpcContext } from './context.ts';

// With a third of the time instead of four fifths, a list takes twice as long, for 2 ms less at the p99 of other requests.
export const RUN_MS = 4;
export const PAUSE_MS = 1;
/**
 * How long throttling continues after another request was served. A sequential client sends a request every few
 * milliseconds, so most slices see none complete even though one may arrive during any slice.
 */
const THROTTLE_WINDOW_MS = 50;

export class SlicePause {
  readonly #context: Pick<RpcContext, 'machine' | 'answers'>;
  #lastActivity: number;
  #throttleUntilMs = 0;
  #resumedAtMs = performance.now();

  constructor(context: Pick<RpcContext, 'machine' | 'answers'>) {
    this.#context = context;
    this.#lastActivity = this.#countActivity();
  }

  /** Calls `next` once, in a later turn of the event loop. */
  schedule(next: () => void): void {
    const nowMs = performance.now();
    const activity = this.#countActivity();
    if (activity !== this.#lastActivity) {
      this.#lastActivity = activity;
      this.#throttleUntilMs = nowMs + THROTTLE_WINDOW_MS;
    }
    if (nowMs >= this.#throttleUntilMs || nowMs - this.#resumedAtMs < RUN_MS) {
      setImmediate(next);
      return;
    }
    setTimeout(() => {
      this.#resumedAtMs = performance.now();
      next();
    }, PAUSE_MS);
  }

  /** Increases with every response from this member and every write made through other members. */
  #countActivity(): number {
    return this.#context.answers.count + this.#context.machine.appliedIndex;
  }
}

/** Calls `step` now, and again after a pause each time it returns false. */
export function runInSlices(context: Pick<RpcContext, 'machine' | 'answers'>, step: () => boolean): void {
  const pause = new SlicePause(context);
  const run = (): void => {
    if (!step()) pause.schedule(run);
  };
  run();
}

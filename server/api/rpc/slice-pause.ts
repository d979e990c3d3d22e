/**
 * The pause between two slices of a long response. The next slice follows in the next turn of the event loop, so a
 * request waits for one slice at a time. While other requests are being answered, slices also stop for PAUSE_MS after
 * every RUN_MS, which leaves the processor to the threads and clients that these requests need.
 */
import type { RpcContext } from './context.ts';

export const RUN_MS = 1;
export const PAUSE_MS = 2;
/**
 * How long slices keep pausing after another request was answered. A client that sends one request after the other does
 * so every few milliseconds: most slices see none of them answered, but one may arrive during any slice.
 */
const REMEMBERED_MS = 50;

export class SlicePause {
  readonly #context: Pick<RpcContext, 'machine' | 'answers'>;
  #seen: number;
  #pausesUntilMs = 0;
  #resumedMs = performance.now();

  constructor(context: Pick<RpcContext, 'machine' | 'answers'>) {
    this.#context = context;
    this.#seen = this.#others();
  }

  /** Calls `next` once, in a later turn of the event loop. */
  before(next: () => void): void {
    const nowMs = performance.now();
    const others = this.#others();
    if (others !== this.#seen) {
      this.#seen = others;
      this.#pausesUntilMs = nowMs + REMEMBERED_MS;
    }
    if (nowMs >= this.#pausesUntilMs || nowMs - this.#resumedMs < RUN_MS) {
      setImmediate(next);
      return;
    }
    setTimeout(() => {
      this.#resumedMs = performance.now();
      next();
    }, PAUSE_MS);
  }

  /** Grows with every response of this member and with every write made through other members. */
  #others(): number {
    return this.#context.answers.count + this.#context.machine.appliedIndex;
  }
}

/** Calls `step` now, and again after a pause each time it returns false. */
export function inSlices(context: Pick<RpcContext, 'machine' | 'answers'>, step: () => boolean): void {
  const pause = new SlicePause(context);
  const run = (): void => {
    if (!step()) pause.before(run);
  };
  run();
}

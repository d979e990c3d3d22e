/** Spreads API request handling across event loop iterations so that heavy load cannot delay lease renewal. */
import pLimit from 'p-limit';
import { RequestError } from '../../request-error.ts';

const SLICE_MS = 5;
/** Exceeds the API's connection limit, so only pipelined requests can reach it. */
export const QUEUE_LENGTH_MAX = 10_000;

const overloadedError = () =>
  new RequestError(429, `this agent has reached the limit of ${QUEUE_LENGTH_MAX} queued requests`);

export class Pacer {
  readonly #queue: (() => void)[] = [];
  /** Undefined until the first caller is admitted in this event loop iteration. */
  #sliceEndMs: number | undefined;
  #isAdmitting = false;

  /** Whether the time slice is used up, so that a long job should call {@link waitForTurn} again. */
  get isSliceExhausted(): boolean {
    return performance.now() >= (this.#sliceEndMs ?? 0);
  }

  /** Admits callers one at a time. A caller's work counts toward the time slice until it waits for I/O. */
  waitForTurn(): Promise<void> {
    if (this.#queue.length >= QUEUE_LENGTH_MAX) return Promise.reject(overloadedError());
    return new Promise((resolve) => {
      this.#queue.push(resolve);
      if (!this.#isAdmitting) this.#admit();
    });
  }

  readonly #admit = (): void => {
    this.#isAdmitting = false;
    if (this.#queue.length === 0) return;
    if (this.#sliceEndMs === undefined) {
      this.#sliceEndMs = performance.now() + SLICE_MS;
      setImmediate(this.#endSlice);
    } else if (this.isSliceExhausted) return;
    this.#isAdmitting = true;
    this.#queue.shift()!();
    // A tick scheduled from a microtask runs after all other microtasks, and therefore after the caller's work.
    void Promise.resolve().then(() => process.nextTick(this.#admit));
  };

  readonly #endSlice = (): void => {
    this.#sliceEndMs = undefined;
    this.#admit();
  };
}

/** Runs jobs one after another. */
export class SerialQueue {
  readonly #limit = pLimit(1);

  run<T>(job: () => Promise<T>): Promise<T> {
    const length = this.#limit.activeCount + this.#limit.pendingCount;
    return length >= QUEUE_LENGTH_MAX ? Promise.reject(overloadedError()) : this.#limit(job);
  }
}

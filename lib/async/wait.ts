/** Delays and backoff that an AbortSignal can end early. */
import { setMaxListeners } from 'node:events';

/** About 25 days. `setTimeout` fires immediately for a longer delay. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Exponential backoff, with jitter so that a fleet of clients does not retry in lockstep. */
export class Backoff {
  readonly #initialMs: number;
  readonly #maxMs: number;
  #delayMs: number;

  constructor(initialMs = 50, maxMs = 2_000) {
    this.#initialMs = initialMs;
    this.#maxMs = maxMs;
    this.#delayMs = initialMs;
  }

  /** The delay before the next attempt in whole milliseconds, within the limits. */
  next(): number {
    const delayMs = this.#delayMs;
    this.#delayMs = Math.min(delayMs * 2, this.#maxMs);
    return Math.max(this.#initialMs, Math.round(delayMs * (0.5 + Math.random() / 2)));
  }

  /** Restores the initial delay after a successful attempt. */
  reset(): void {
    this.#delayMs = this.#initialMs;
  }
}

/**
 * Calls `listener` once when `signal` fires, or immediately if it already has. Returns a function that removes the
 * listener.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => {};
  if (signal.aborted) {
    listener();
    return () => {};
  }
  // Many listeners on one signal are not a leak here, because each caller removes its own.
  setMaxListeners(0, signal);
  signal.addEventListener('abort', listener, { once: true });
  return () => signal.removeEventListener('abort', listener);
}

/** Resolves when `signal` fires. */
export function waitForAbort(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => void onAbort(signal, resolve));
}

/** Resolves after `ms`, or as soon as `signal` fires. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => void startTimer(resolve, ms, signal));
}

/** Calls `onEnd` after `ms`, when `signal` fires, or when the returned function is called. */
function startTimer(onEnd: () => void, ms: number, signal: AbortSignal | undefined): () => void {
  if (signal?.aborted) {
    onEnd();
    return () => {};
  }
  const end = (): void => {
    clearTimeout(timer);
    removeAbortListener();
    onEnd();
  };
  let timer: NodeJS.Timeout;
  const wait = (remainingMs: number): void => {
    timer =
      remainingMs > TIMER_MS_MAX
        ? setTimeout(wait, TIMER_MS_MAX, remainingMs - TIMER_MS_MAX)
        : setTimeout(end, remainingMs);
  };
  wait(ms);
  const removeAbortListener = onAbort(signal, end);
  return end;
}

/**
 * Sets a response timeout for a request made in this event loop iteration. A stall of this process cannot trigger it:
 * the timer starts once the request has been flushed, and pending input is read before `onTimeout` runs. Does not keep
 * the process alive. Returns a function that cancels the timeout.
 */
export function setIoTimeout(onTimeout: () => void, ms: number): () => void {
  let timer: NodeJS.Timeout | undefined;
  let isCanceled = false;
  const expire = (): void => {
    if (!isCanceled) onTimeout();
  };
  setImmediate(() => {
    if (!isCanceled) timer = setTimeout(() => setImmediate(expire), ms).unref();
  });
  return () => {
    isCanceled = true;
    clearTimeout(timer);
  };
}

/** Shared, because the default reason captures a stack trace on every abort. */
const FINISHED = new DOMException('This operation was aborted', 'AbortError');

/** Runs `work` with a signal that fires when `signal` does, or when the work finishes. */
export async function withChildSignal<T>(signal: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const inner = new AbortController();
  const removeAbortListener = onAbort(signal, () => inner.abort(signal.reason));
  try {
    return await work(inner.signal);
  } finally {
    removeAbortListener();
    inner.abort(FINISHED);
  }
}

/** Resolves with the result of `work`, or with undefined after `ms` or when `signal` fires. The work continues. */
export async function withTimeout<T>(work: Promise<T>, ms: number, signal?: AbortSignal): Promise<T | undefined> {
  // Uses no child signal, because one is expensive and every connection attempt calls this.
  let endTimer!: () => void;
  const timeout = new Promise<undefined>((resolve) => {
    endTimer = startTimer(() => resolve(undefined), ms, signal);
  });
  try {
    return await Promise.race([work, timeout]);
  } finally {
    endTimer();
  }
}

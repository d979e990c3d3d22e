import { Backoff, sleep } from './wait.ts';

export interface RetryOptions {
  readonly signal: AbortSignal;
  isRetryable(error: unknown): boolean;
  /** Called before each delay. `failures` counts from 1. */
  onRetry?(error: unknown, failures: number): void;
  /** The last attempt starts at most this long after the first. */
  readonly maxElapsedMs?: number;
}

/**
 * Retries `attempt`, which must be idempotent, with backoff until it succeeds. Rejects with the last error if it is not
 * retryable, after `limitMs`, or when `signal` fires.
 */
export async function retry<T>(attempt: () => Promise<T>, options: RetryOptions): Promise<T> {
  const { signal, maxElapsedMs = Number.POSITIVE_INFINITY } = options;
  const deadlineMs = performance.now() + maxElapsedMs;
  const backoff = new Backoff();
  for (let failures = 1; ; failures++) {
    try {
      return await attempt();
    } catch (error) {
      const remainingMs = deadlineMs - performance.now();
      if (signal.aborted || remainingMs <= 0 || !options.isRetryable(error)) throw error;
      options.onRetry?.(error, failures);
      await sleep(Math.min(backoff.next(), remainingMs), signal);
      if (signal.aborted) throw error;
    }
  }
}

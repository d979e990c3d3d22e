/** Retries calls while a store is unreachable or overloaded, so that a member restart does not abort the migration. */

import { isTransient } from '../../../core/errors.ts';
import { retry } from '../../../lib/async/retry.ts';

/** How long to keep retrying an unreachable store. */
const RETRY_TIMEOUT_MS = 60_000;

/** `call` may run more than once. */
export function withRetries<T>(signal: AbortSignal, call: () => Promise<T>, shouldRetry = isTransient): Promise<T> {
  let failingSinceMs = 0;
  let failedAtMs = Number.NEGATIVE_INFINITY;
  const isRetryable = (error: unknown): boolean => {
    const nowMs = performance.now();
    // A call that ran this long must have reached the store since the last failure, so restart the timeout.
    if (nowMs - failedAtMs > RETRY_TIMEOUT_MS) failingSinceMs = nowMs;
    failedAtMs = nowMs;
    return shouldRetry(error) && nowMs - failingSinceMs <= RETRY_TIMEOUT_MS;
  };
  return retry(call, { signal, isRetryable }).catch((error: unknown) => {
    throw signal.aborted ? signal.reason : error;
  });
}

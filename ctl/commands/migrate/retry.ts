/** Repeats calls while a store is unreachable or overloaded, so that restarting a member does not end the migration. */

import { isTransient } from '../../../core/errors.ts';
import { retry } from '../../../lib/host/retry.ts';

/** How long a store may be unreachable. */
const PATIENCE_MS = 60_000;

/** `call` may run several times. */
export function patiently<T>(signal: AbortSignal, call: () => Promise<T>, isPassing = isTransient): Promise<T> {
  let failingSinceMs = 0;
  let failedAtMs = Number.NEGATIVE_INFINITY;
  const isRetryable = (error: unknown): boolean => {
    const nowMs = performance.now();
    // A call that took this long has reached the store in between.
    if (nowMs - failedAtMs > PATIENCE_MS) failingSinceMs = nowMs;
    failedAtMs = nowMs;
    return isPassing(error) && nowMs - failingSinceMs <= PATIENCE_MS;
  };
  return retry(call, { signal, isRetryable }).catch((error: unknown) => {
    throw signal.aborted ? signal.reason : error;
  });
}

/** Retry and timeout helpers for calls that must ride out a store outage until they are aborted. */
import { GrpcStatus, isTransient, otherError, type RosterError } from '../../core/errors.ts';
import { retry } from '../../lib/async/retry.ts';
import { onAbort } from '../../lib/async/wait.ts';
import type { CallOptions } from './api.ts';

/**
 * Retries a call while the store is unreachable or overloaded. The call must be safe to retry. `onUnreachable` receives
 * the error from each failed attempt.
 */
export async function retryTransient<T>(
  signal: AbortSignal,
  call: () => Promise<T>,
  onUnreachable?: (error: RosterError) => void,
): Promise<T> {
  try {
    return await retry(call, {
      signal,
      isRetryable: isTransient,
      onRetry: (error) => onUnreachable?.(error as RosterError),
    });
  } catch (error) {
    throw signal.aborted ? toAbortError(signal) : error;
  }
}

/** Runs `work` with a signal that aborts when the caller's signal does, or after `timeoutMs` if set. */
export async function runWithDeadline<T>(
  { signal, timeoutMs }: CallOptions,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  const onTimeout = () =>
    controller.abort(otherError(GrpcStatus.DEADLINE_EXCEEDED, `no server responded within ${timeoutMs} ms`));
  const timer = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs);
  const removeListener = onAbort(signal, () => controller.abort(signal!.reason));
  try {
    return await work(controller.signal);
  } finally {
    clearTimeout(timer);
    removeListener();
  }
}

/** Returns the error to throw when `signal` aborts a wait. */
export function toAbortError(signal: AbortSignal): Error {
  const reason: unknown = signal.reason;
  return reason instanceof Error ? reason : otherError(GrpcStatus.CANCELLED, 'the wait was canceled');
}

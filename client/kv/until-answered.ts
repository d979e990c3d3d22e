/** Waits that outlast an unreachable store, until a signal ends them. */
import { GrpcStatus, isTransient, otherError, type RosterError } from '../../core/errors.ts';
import { retry } from '../../lib/host/retry.ts';
import { onAbort } from '../../lib/host/wait.ts';
import type { CallOptions } from './api.ts';

/**
 * Repeats a call while the store is unreachable or overloaded. Only for calls that may be repeated. `onUnreachable`
 * gets the reason of each failure.
 */
export async function untilAnswered<T>(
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
    throw signal.aborted ? reasonOf(signal) : error;
  }
}

/** Runs `work` with a signal that fires with that of the caller, or after `timeoutMs`, if given. */
export async function limited<T>(
  { signal, timeoutMs }: CallOptions,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const over = new AbortController();
  const late = () => over.abort(otherError(GrpcStatus.DEADLINE_EXCEEDED, `no server responded within ${timeoutMs} ms`));
  const timer = timeoutMs === undefined ? undefined : setTimeout(late, timeoutMs);
  const forget = onAbort(signal, () => over.abort(signal!.reason));
  try {
    return await work(over.signal);
  } finally {
    clearTimeout(timer);
    forget();
  }
}

/** The error of a wait that `signal` has ended. */
export function reasonOf(signal: AbortSignal): Error {
  const reason: unknown = signal.reason;
  return reason instanceof Error ? reason : otherError(GrpcStatus.CANCELLED, 'the wait was canceled');
}

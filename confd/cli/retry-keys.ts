/**
 * Retries operations after transient failures, such as a store that is not reachable yet or required keys that do not
 * exist yet.
 */

import { isTransient } from '../../core/errors.ts';
import { retry } from '../../lib/async/retry.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { BackendError } from '../keys/backends/backend.ts';
import type { KeySourceFactory } from '../keys/key-source.ts';

/** Thrown when required keys do not exist. */
export class MissingKeysError extends Error {}

function isRetryable(error: unknown): boolean {
  return (
    isTransient(error) || error instanceof MissingKeysError || (error instanceof BackendError && error.isTransient)
  );
}

/** Like {@link retry}, but logs the first failure. */
export function retryUntilAvailable<T>(
  attempt: () => Promise<T>,
  limitMs: number,
  signal: AbortSignal,
  log: Logger,
): Promise<T> {
  const onRetry = (error: unknown, failures: number): void => {
    if (failures === 1) log.warn({ error: toErrorMessage(error) }, 'keys are not available yet; retrying');
  };
  return retry(attempt, { signal, maxElapsedMs: limitMs, isRetryable, onRetry });
}

/** Rejects with a {@link MissingKeysError} unless a key exists at or under each of `keys`. */
export async function requireKeys(
  open: KeySourceFactory,
  keys: readonly string[],
  signal: AbortSignal,
  log: Logger,
): Promise<void> {
  if (keys.length === 0) return;
  const source = open(log, { watch: false });
  try {
    source.setScopes(keys);
    await source.refresh(signal);
    const missing = keys.filter((key) => key !== '' && source.tree.node(key) === undefined);
    if (missing.length > 0) throw new MissingKeysError(`required keys do not exist: ${missing.join(', ')}`);
  } finally {
    await source.close();
  }
}

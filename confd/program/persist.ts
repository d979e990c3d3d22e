/**
 * Retries operations after temporary failures, such as a store that does not answer yet or required keys that do not
 * exist yet.
 */

import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { sleep } from '../../lib/host/wait.ts';
import { BackendError } from '../keys/backends/backend.ts';
import type { OpenKeys } from '../keys/key-source.ts';

/** Delay between two attempts; doubles from the minimum to the maximum. */
const PAUSE_MIN_MS = 100;
const PAUSE_MAX_MS = 2_000;

/** Required keys do not exist. */
export class MissingKeysError extends Error {}

function mayPass(error: unknown): boolean {
  if (error instanceof RosterError) {
    return error.status === GrpcStatus.UNAVAILABLE || error.status === GrpcStatus.DEADLINE_EXCEEDED;
  }
  return error instanceof MissingKeysError || (error instanceof BackendError && error.mayPass);
}

/**
 * Returns the result of the first successful attempt. Rejects with the last error if it is not temporary, after
 * `limitMs`, or when `signal` fires.
 */
export async function persist<T>(
  attempt: () => Promise<T>,
  limitMs: number,
  signal: AbortSignal,
  log: Logger,
): Promise<T> {
  const deadlineMs = performance.now() + limitMs;
  for (let pauseMs = PAUSE_MIN_MS; ; pauseMs = Math.min(pauseMs * 2, PAUSE_MAX_MS)) {
    try {
      return await attempt();
    } catch (error) {
      const leftMs = deadlineMs - performance.now();
      if (signal.aborted || leftMs <= 0 || !mayPass(error)) throw error;
      if (pauseMs === PAUSE_MIN_MS) log.warn({ error: messageOf(error) }, 'keys are not available yet; retrying');
      await sleep(Math.min(pauseMs, leftMs), signal);
    }
  }
}

/** Rejects with a {@link MissingKeysError} unless there is a key at or below each of `keys`. */
export async function requireKeys(
  open: OpenKeys,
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

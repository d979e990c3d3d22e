/** Repeats calls while a store is unreachable, so that restarting a member does not end the migration. */

import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { Backoff, sleep } from '../../lib/host/wait.ts';

/** How long a store may be unreachable. */
const PATIENCE_MS = 60_000;

/** `call` may run several times. */
export async function patiently<T>(signal: AbortSignal, call: () => Promise<T>, isPassing = isUnreachable): Promise<T> {
  const backoff = new Backoff();
  let failingSince: number | undefined;
  for (;;) {
    const startedAt = performance.now();
    try {
      return await call();
    } catch (error) {
      signal.throwIfAborted();
      const now = performance.now();
      // A call that took this long has reached the store in between.
      if (now - startedAt > PATIENCE_MS) failingSince = undefined;
      failingSince ??= now;
      if (!isPassing(error) || now - failingSince > PATIENCE_MS) throw error;
      await sleep(backoff.next(), signal);
    }
  }
}

function isUnreachable(error: unknown): boolean {
  if (!(error instanceof RosterError)) return false;
  return error.status === GrpcStatus.UNAVAILABLE || error.status === GrpcStatus.DEADLINE_EXCEEDED;
}

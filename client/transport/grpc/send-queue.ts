/**
 * Limits the requests that node:http2 has accepted but not yet sent. In Node.js 26, it mistakes several thousand of them
 * for a flood, and closes the connection. Requests that have been sent do not count, so blocking calls delay no others.
 */
import { GrpcStatus } from '../../../core/errors.ts';
import { withTimeout } from '../../../lib/async/wait.ts';
import { GrpcError } from './grpc-error.ts';

export const UNSENT_REQUESTS_MAX = 1_024;

export class SendQueue {
  #unsentCount = 0;
  /** Oldest first. Each call waits no longer than its deadline. */
  readonly #waiters = new Set<() => void>();

  /** Takes a slot if one is free. The caller must `release` it. */
  tryAcquire(): boolean {
    if (this.#waiters.size > 0 || this.#unsentCount >= UNSENT_REQUESTS_MAX) return false;
    this.#unsentCount++;
    return true;
  }

  /** Waits for a slot after `tryAcquire` has failed. Rejects with a GrpcError. `deadline` is in epoch milliseconds. */
  async acquire(deadline: number | undefined, signal: AbortSignal | undefined): Promise<void> {
    let admit!: () => void;
    const admitted = new Promise<void>((resolve) => {
      admit = resolve;
    });
    this.#waiters.add(admit);
    await withTimeout(admitted, Math.max((deadline ?? Number.POSITIVE_INFINITY) - Date.now(), 0), signal);
    if (!this.#waiters.delete(admit)) return;
    if (signal?.aborted) throw new GrpcError(GrpcStatus.CANCELLED, 'the call was canceled');
    throw new GrpcError(GrpcStatus.DEADLINE_EXCEEDED, 'the call timed out while earlier calls were being sent');
  }

  release(): void {
    // Admits in batches, because finding the first entry of a shrinking set is slow.
    if (--this.#unsentCount > UNSENT_REQUESTS_MAX / 2) return;
    for (const admit of this.#waiters) {
      if (this.#unsentCount === UNSENT_REQUESTS_MAX) return;
      this.#unsentCount++;
      this.#waiters.delete(admit);
      admit();
    }
  }
}

/** A step that all of a client's calls wait for. They share each attempt and its backoff, so they cannot add load. */
import { GrpcStatus, isPermanent, otherError, RosterError } from '../../core/errors.ts';
import { Backoff, sleep, withTimeout } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { canceledError } from '../transport/endpoint.ts';

/** Backoff bounds after a rejection, which lasts until an operator acts or a name becomes free. */
const REJECTED_MS_MIN = 500;
const REJECTED_MS_MAX = 10_000;
/** Keeps a caller that retries immediately from spinning. */
const FAILURE_DELAY_MS = 50;

export class SharedAttempt {
  readonly #describe: (cause: RosterError) => string;
  readonly #log: Logger;
  readonly #outageBackoff = new Backoff();
  readonly #rejectionBackoff = new Backoff(REJECTED_MS_MIN, REJECTED_MS_MAX);
  #lastRejection = '';
  #pending: Promise<true> | undefined;
  #failure: { readonly cause: RosterError; readonly untilMs: number } | undefined;

  /** Rejections are logged here, because a reader that is already stale does not log a new reason. */
  constructor(describe: (cause: RosterError) => string, log: Logger) {
    this.#describe = describe;
    this.#log = log;
  }

  /**
   * Starts `work` unless it is running or backing off, and waits until `deadline` (epoch ms). Every failure is reported
   * as an outage, so that readers and writers keep their data and retry.
   */
  async run(work: () => Promise<void>, deadline: number, signal?: AbortSignal): Promise<void> {
    try {
      if (this.#failure !== undefined && performance.now() < this.#failure.untilMs) {
        const { cause } = this.#failure;
        await sleep(FAILURE_DELAY_MS, signal);
        throw cause;
      }
      this.#pending ??= this.#attempt(work).finally(() => {
        this.#pending = undefined;
      });
      if (await withTimeout(this.#pending, Math.max(deadline - Date.now(), 0), signal)) return;
      // Not a timeout of the attempt, which continues. Failing over would cost a busy cluster another handshake.
      throw otherError(GrpcStatus.ABORTED, 'the cluster has not responded yet');
    } catch (cause) {
      if (!(cause instanceof RosterError) || cause.kind === 'cancelled') throw cause;
      throw signal?.aborted
        ? canceledError(signal)
        : otherError(GrpcStatus.UNAVAILABLE, this.#describe(cause), { cause });
    }
  }

  async #attempt(work: () => Promise<void>): Promise<true> {
    try {
      await work();
    } catch (cause) {
      if (isPermanent(cause)) this.#logRejection(this.#describe(cause));
      const backoff = isPermanent(cause) ? this.#rejectionBackoff : this.#outageBackoff;
      if (cause instanceof RosterError) this.#failure = { cause, untilMs: performance.now() + backoff.next() };
      throw cause;
    }
    this.#outageBackoff.reset();
    this.#rejectionBackoff.reset();
    this.#lastRejection = '';
    return true;
  }

  #logRejection(message: string): void {
    if (message !== this.#lastRejection) this.#log.error({}, message);
    this.#lastRejection = message;
  }
}

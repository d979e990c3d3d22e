/** Tracks whether the Kubernetes cache is current, using the same rules as the store's readers. */
import { type Freshness, FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { ApiError } from './api/client.ts';

const READER_NAME = 'kubernetes';

export class ApiFreshness {
  readonly #tracker: FreshnessTracker;

  constructor(log: Logger) {
    this.#tracker = new FreshnessTracker(() => {
      const { state, ...details } = this.read();
      if (state === 'current') log.info({ reader: READER_NAME }, `${READER_NAME} is current again`);
      else log.warn({ reader: READER_NAME, ...details }, `${READER_NAME} is stale; keeping the registered instances`);
    });
  }

  read(): Freshness {
    const { freshness } = this.#tracker;
    if (freshness.state === 'current' || freshness.cause !== 'lagging') return freshness;
    // The tracker's `lagging` cause describes a store member. Here it means that the API server has stopped responding.
    return { ...freshness, cause: 'unreachable', reason: 'the API server is not responding' };
  }

  confirm(path: string): void {
    this.#tracker.confirm(path);
  }

  fail(path: string, error: unknown): void {
    const isRejected = error instanceof ApiError && (error.status === 401 || error.status === 403);
    const status = isRejected ? GrpcStatus.PERMISSION_DENIED : GrpcStatus.UNAVAILABLE;
    this.#tracker.fail(path, error instanceof ApiError ? otherError(status, toErrorMessage(error)) : error);
  }

  close(): void {
    this.#tracker.close();
  }
}

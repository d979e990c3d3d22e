/** Stores heartbeats from services that report their own health. A service with no recent heartbeat is unhealthy. */
import { monotonicMs } from '../lib/host/boot.ts';
import { type Probe, ReportedFailure, type TtlHeartbeat } from './check.ts';

/** Maximum number of services to track. The oldest heartbeat is evicted first. */
export const HEARTBEATS_MAX = 10_000;
export const NO_HEARTBEAT_MESSAGE = 'no heartbeat yet';
export const REPORTED_FAILURE_MESSAGE = 'the service reported a failure';

export class Heartbeats {
  readonly #lastHeartbeats = new Map<string, TtlHeartbeat>();
  /** Keyed by service. */
  readonly #listeners = new Map<string, Set<(failure: string) => void>>();

  /** Records a heartbeat from the service `name/id`. `failure` is the reason if the service is unhealthy. */
  recordHeartbeat(service: string, failure = ''): void {
    this.#record(service, { atMs: monotonicMs(), failure });
    for (const listener of this.#listeners.get(service) ?? []) listener(failure);
  }

  /**
   * Returns a probe that passes if the last heartbeat was healthy and is no older than `ttlMs`. With `initiallyUp`, the
   * service has `ttlMs` from the first run to send its first heartbeat.
   */
  probe(service: string, ttlMs: number, initiallyUp = false): Probe {
    let first: TtlHeartbeat | undefined;
    return {
      text: `heartbeat from ${service} within ${ttlMs} ms`,
      run: async () => {
        if (initiallyUp) first ??= { atMs: monotonicMs(), failure: '' };
        const last = this.#lastHeartbeats.get(service) ?? first;
        if (last === undefined) throw new Error(NO_HEARTBEAT_MESSAGE);
        if (last.failure !== '') throw new ReportedFailure(last.failure);
        if (monotonicMs() - last.atMs > ttlMs) throw new Error(`no heartbeat for ${ttlMs} ms`);
      },
      onNews: (listener) => this.listen(service, listener),
      save: () => ({ heartbeat: this.#lastHeartbeats.get(service) ?? first }),
      restore: ({ heartbeat }) => {
        if (heartbeat !== undefined && !this.#lastHeartbeats.has(service)) this.#record(service, heartbeat);
      },
    };
  }

  #record(service: string, heartbeat: TtlHeartbeat): void {
    this.#lastHeartbeats.delete(service);
    this.#lastHeartbeats.set(service, heartbeat);
    const [oldest] = this.#lastHeartbeats.keys();
    if (this.#lastHeartbeats.size > HEARTBEATS_MAX) this.#lastHeartbeats.delete(oldest!);
  }

  /** Calls `listener` on each heartbeat from the service. Returns an unsubscribe function. */
  listen(service: string, listener: (failure: string) => void): () => void {
    const listeners = this.#listeners.get(service) ?? new Set();
    this.#listeners.set(service, listeners.add(listener));
    return () => {
      listeners.delete(listener);
      if (listeners.size === 0 && this.#listeners.get(service) === listeners) this.#listeners.delete(service);
    };
  }
}

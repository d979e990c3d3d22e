/** Stores the heartbeats of services that report their own health. A service without a recent heartbeat fails. */
import { monotonicMs } from '../lib/host/boot.ts';
import { type Heartbeat, type Probe, ReportedFailure } from './check.ts';

/** Limit on the services whose last heartbeat is kept. The oldest heartbeat is dropped first. */
export const HEARTBEATS_MAX = 10_000;
export const NO_HEARTBEAT = 'no heartbeat yet';
export const REPORTED_FAILURE = 'the service reported a failure';

export class Heartbeats {
  readonly #last = new Map<string, Heartbeat>();
  /** By service. */
  readonly #listeners = new Map<string, Set<(failure: string) => void>>();

  /** Records a heartbeat of the service `name/id`; `failure` is the reason if it is not healthy. */
  beat(service: string, failure = ''): void {
    this.#record(service, { atMs: monotonicMs(), failure });
    for (const listener of this.#listeners.get(service) ?? []) listener(failure);
  }

  /**
   * Returns a probe that passes if the last heartbeat was healthy and is no older than `ttlMs`. With `initiallyUp`, the
   * service has this time from the first run on to send one.
   */
  probe(service: string, ttlMs: number, initiallyUp = false): Probe {
    let first: Heartbeat | undefined;
    return {
      text: `heartbeat from ${service} within ${ttlMs} ms`,
      run: async () => {
        if (initiallyUp) first ??= { atMs: monotonicMs(), failure: '' };
        const last = this.#last.get(service) ?? first;
        if (last === undefined) throw new Error(NO_HEARTBEAT);
        if (last.failure !== '') throw new ReportedFailure(last.failure);
        if (monotonicMs() - last.atMs > ttlMs) throw new Error(`no heartbeat for ${ttlMs} ms`);
      },
      onNews: (listener) => this.listen(service, listener),
      save: () => ({ heartbeat: this.#last.get(service) ?? first }),
      restore: ({ heartbeat }) => {
        if (heartbeat !== undefined && !this.#last.has(service)) this.#record(service, heartbeat);
      },
    };
  }

  #record(service: string, heartbeat: Heartbeat): void {
    this.#last.delete(service);
    this.#last.set(service, heartbeat);
    const [oldest] = this.#last.keys();
    if (this.#last.size > HEARTBEATS_MAX) this.#last.delete(oldest!);
  }

  /** Calls `listener` for each heartbeat of the service, until the returned function is called. */
  listen(service: string, listener: (failure: string) => void): () => void {
    const listeners = this.#listeners.get(service) ?? new Set();
    this.#listeners.set(service, listeners.add(listener));
    return () => {
      listeners.delete(listener);
      if (listeners.size === 0 && this.#listeners.get(service) === listeners) this.#listeners.delete(service);
    };
  }
}

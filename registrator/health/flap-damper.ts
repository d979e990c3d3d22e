/**
 * Delays the readmission of flapping instances, because each change can reload proxies across the fleet. Removals are
 * never delayed, nor is the last instance of a service, tag or zone.
 */

import { sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { listGroups, listServedGroups } from '../../model/holds/groups.ts';
import type { Instance } from '../../model/services/instance.ts';
import type { AgentService } from '../service/service.ts';
import { ChangeCursor, listKeysToUpdate, TrackedMap } from '../service/tracked-map.ts';

/** How long an instance must stay healthy before readmission, by number of recent failures (starting at one). */
export const FLAP_DELAYS_MS: readonly number[] = [0, 2_000, 4_000, 8_000, 16_000, 30_000];
/** Each healthy period of this length cancels one recent failure. */
export const FLAP_DECAY_MS = 60_000;
/** How often to poll the store for healthy peers during a delay. */
export const PEER_POLL_MS = 1_000;

/**
 * Resolves to a service's usable instances across all nodes, or to an empty list if they are unknown. Never rejects.
 */
export type UsableInstanceFinder = (
  name: string,
  signal: AbortSignal,
) => Promise<readonly Pick<Instance, 'id' | 'tags' | 'attrs' | 'weight'>[]>;

interface Delay {
  readonly sinceMs: number;
  readonly ms: number;
  readonly timer: NodeJS.Timeout;
}

interface FlapHistory {
  /** As last reported, without damping. */
  service: AgentService;
  /** When the state of `service` last changed. */
  changedAtMs: number;
  failures: number;
  delay: Delay | undefined;
}

export class FlapDamper {
  readonly #findUsable: UsableInstanceFinder;
  readonly #onChange: () => void;
  readonly #log: Logger;
  /** Keyed by `<name>/<id>`. */
  readonly #histories = new Map<string, FlapHistory>();
  readonly #cursor = new ChangeCursor<AgentService>();
  readonly #dampedServices = new TrackedMap<AgentService>();
  /** Names of the services being polled. */
  readonly #polledServices = new Set<string>();
  readonly #closeController = new AbortController();

  /** `onChange` is called when a delay ends. */
  constructor(findUsable: UsableInstanceFinder, onChange: () => void, log: Logger) {
    this.#findUsable = findUsable;
    this.#onChange = onChange;
    this.#log = log;
  }

  /** Returns the services, marking those with delayed readmission as `failing`. The result is updated in place. */
  apply(services: ReadonlyMap<string, AgentService>): ReadonlyMap<string, AgentService> {
    for (const key of listKeysToUpdate(services, this.#histories, this.#cursor.advance(services))) {
      const service = services.get(key);
      if (service === undefined) this.#forget(key);
      else {
        const { delay } = this.#observe(key, service);
        this.#dampedServices.set(key, delay === undefined ? service : withDelay(service, delay));
      }
    }
    return this.#dampedServices;
  }

  close(): void {
    this.#closeController.abort();
    for (const history of this.#histories.values()) clearTimeout(history.delay?.timer);
  }

  #forget(key: string): void {
    const history = this.#histories.get(key);
    if (history !== undefined) cancelDelay(history);
    this.#histories.delete(key);
    this.#dampedServices.delete(key);
  }

  #observe(key: string, service: AgentService): FlapHistory {
    const history = this.#histories.get(key);
    if (history === undefined || history.service.ip !== service.ip || history.service.port !== service.port) {
      if (history !== undefined) cancelDelay(history);
      const fresh = { service, changedAtMs: performance.now(), failures: 0, delay: undefined };
      this.#histories.set(key, fresh);
      return fresh;
    }
    const previousState = history.service.state;
    history.service = service;
    if (previousState === service.state) return history;
    cancelDelay(history);
    const nowMs = performance.now();
    if (previousState === 'up') {
      const remaining = Math.max(0, history.failures - Math.floor((nowMs - history.changedAtMs) / FLAP_DECAY_MS));
      history.failures = Math.min(remaining + (service.state === 'failing' ? 1 : 0), FLAP_DELAYS_MS.length);
    } else if (previousState === 'failing' && service.state === 'up') this.#startDelay(history);
    history.changedAtMs = nowMs;
    return history;
  }

  #startDelay(history: FlapHistory): void {
    const ms = FLAP_DELAYS_MS[history.failures - 1] ?? 0;
    if (ms === 0 || this.#closeController.signal.aborted) return;
    const { name, id } = history.service;
    const timer = setTimeout(() => this.#readmit(history, 'it stayed healthy'), ms);
    history.delay = { sinceMs: Date.now(), ms, timer };
    this.#log.warn({ name, id, delayMs: ms }, 'instance is flapping; delaying its readmission');
    if (!this.#polledServices.has(name)) void this.#poll(name);
  }

  #readmit(history: FlapHistory, reason: string): void {
    const { name, id } = history.service;
    cancelDelay(history);
    this.#cursor.reset();
    this.#log.info({ name, id, reason }, 'flapping instance readmitted');
    this.#onChange();
  }

  /** Ends a delay as soon as the service, or one of the instance's tags or its zone, has no other usable instance. */
  async #poll(name: string): Promise<void> {
    const { signal } = this.#closeController;
    const findDelayed = (): FlapHistory[] =>
      [...this.#histories.values()].filter(({ service, delay }) => delay !== undefined && service.name === name);
    this.#polledServices.add(name);
    do {
      const usable = await this.#findUsable(name, signal);
      if (signal.aborted) return;
      const delayed = findDelayed();
      // The store may still list an instance whose removal is in flight.
      const ids = new Set(delayed.map(({ service }) => service.id));
      const covered = new Set(usable.filter(({ id }) => !ids.has(id)).flatMap(listServedGroups));
      for (const history of delayed) {
        const groups = listGroups(history.service);
        if (!groups.every((group) => covered.has(group)))
          this.#readmit(history, 'no other healthy instance can replace it');
      }
      if (findDelayed().length > 0) await sleep(PEER_POLL_MS, signal);
    } while (!signal.aborted && findDelayed().length > 0);
    this.#polledServices.delete(name);
  }
}

function cancelDelay(history: FlapHistory): void {
  clearTimeout(history.delay?.timer);
  history.delay = undefined;
}

function withDelay(service: AgentService, { sinceMs, ms }: Delay): AgentService {
  const output = `the instance is flapping; it is readmitted once its checks have passed for ${ms / 1_000} s`;
  return {
    ...service,
    state: 'failing',
    failures: [{ check: 'flap damping', sinceMs, output }],
    delayedUntil: new Date(sinceMs + ms).toISOString(),
    // The Consul API derives the instance's own check from this state.
    ...(service.host === undefined ? {} : { host: { ...service.host, state: 'failing' } }),
  };
}

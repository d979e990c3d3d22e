/** Reports services that went up, moved or went down, after the store has acknowledged the change. */
import type { Logger } from '../../lib/log/log.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import type { LayoutEntry } from '../layouts/entries.ts';
import type { AgentService, ServiceChange } from '../service/service.ts';
import { type PreviousValues, pickChanged } from '../service/tracked-map.ts';
import type { StoredPair } from './plan.ts';

export class ChangeAnnouncer {
  readonly #log: Logger;
  readonly #onChange: ((change: ServiceChange) => void) | undefined;
  readonly #announcedEntries = new Map<string, { service: AgentService; value: string }>();

  constructor(log: Logger, onChange: ((change: ServiceChange) => void) | undefined) {
    this.#log = log;
    this.#onChange = onChange;
  }

  /** Reports the differences between the keys known to be in the store and the keys announced so far. */
  compare(
    entries: ReadonlyMap<string, LayoutEntry>,
    stored: ReadonlyMap<string, StoredPair>,
    changes?: PreviousValues<LayoutEntry>,
  ): void {
    for (const [key, { service, value }] of pickChanged(this.#announcedEntries, changes)) {
      if (entries.has(key) || stored.has(key)) continue;
      this.#announcedEntries.delete(key);
      this.#announce({ kind: 'down', service, key, value }, 'service down');
    }
    for (const [key, { value, service, told }] of pickChanged(entries, changes)) {
      const pair = stored.get(key);
      const known = this.#announcedEntries.get(key);
      const previousValue = known?.value;
      if (!told || pair === undefined || pair.yielded || pair.value !== value || previousValue === value) continue;
      this.#announcedEntries.set(key, { service, value });
      const text = describeChange(service, known?.service);
      if (previousValue === undefined) this.#announce({ kind: 'up', service, key, value }, text);
      else this.#announce({ kind: 'moved', service, key, value, previous: previousValue }, text);
    }
  }

  #announce(change: ServiceChange, text: string): void {
    const { service, value } = change;
    this.#log.info({ name: service.name, id: service.id, value, origin: service.origin }, text);
    this.#onChange?.(change);
  }
}

/** The message includes the state because the `json` layout also stores services that are not up. */
function describeChange(service: AgentService, before: AgentService | undefined): string {
  const { state } = service;
  if (state !== before?.state) return state === 'maintenance' ? 'service in maintenance' : `service ${state}`;
  return formatEndpoint(service) === formatEndpoint(before) ? 'service changed' : 'service moved';
}

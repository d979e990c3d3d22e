/** Keeps the result of {@link buildEntries} up to date by rebuilding only the entries of changed services. */
import type { AgentService, ServiceSet } from '../service/service.ts';
import { ChangeCursor, listKeysToUpdate, TrackedMap } from '../service/tracked-map.ts';
import { buildEntries, type EncodeErrorHandler, type LayoutEntry, listEntries } from './entries.ts';
import type { Layout } from './layout.ts';

export class EntryIndex {
  readonly #services: ServiceSet;
  readonly #onFault: EncodeErrorHandler;
  readonly #cursor = new ChangeCursor<AgentService>();
  readonly #entries = new TrackedMap<LayoutEntry>();
  /** Keyed by `<name>/<id>`. */
  readonly #entriesByService = new Map<string, readonly LayoutEntry[]>();
  #layouts: readonly Layout[] | undefined;

  constructor(services: ServiceSet, onFault: EncodeErrorHandler) {
    this.#services = services;
    this.#onFault = onFault;
  }

  /**
   * The next call may modify the result. If one of a service's entries changes, all of them do, so the changed keys
   * always cover whole services.
   */
  update(layouts: readonly Layout[]): ReadonlyMap<string, LayoutEntry> {
    if (layouts !== this.#layouts) this.#cursor.reset();
    this.#layouts = layouts;
    if (this.#applyChanges(layouts)) return this.#entries;
    // The order of the services decides which of them gets a shared key.
    this.#cursor.reset();
    this.#entries.clear();
    this.#entriesByService.clear();
    return buildEntries(this.#services.services().values(), layouts, this.#onFault);
  }

  /** Returns false if two entries have the same key. */
  #applyChanges(layouts: readonly Layout[]): boolean {
    const services = this.#services.liveServices();
    const vacated = new Set<string>();
    const added: LayoutEntry[] = [];
    for (const name of listKeysToUpdate(services, this.#entriesByService, this.#cursor.advance(services))) {
      const [service, previous] = [services.get(name), this.#entriesByService.get(name)];
      const entries = service && listEntries(service, layouts, this.#onFault);
      if (entries === previous) continue;
      for (const { key } of previous ?? []) vacated.add(key);
      added.push(...(entries ?? []));
      if (entries === undefined) this.#entriesByService.delete(name);
      else this.#entriesByService.set(name, entries);
    }
    for (const entry of added) {
      if (!vacated.delete(entry.key) && this.#entries.has(entry.key)) return false;
      this.#entries.set(entry.key, entry);
    }
    for (const key of vacated) this.#entries.delete(key);
    return true;
  }
}

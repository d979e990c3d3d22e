/** Follows only the services that clients ask for, each in a {@link Catalog} of its own. */
import { createHash } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { HoldOptions } from '../../client/catalog/catalog-reader.ts';
import { catalogFile, loadCatalog } from '../../client/catalog/catalog-storage.ts';
import type { HoldStatus } from '../../client/catalog/report.ts';
import type { Freshness, FreshnessTracker } from '../../client/mirror/freshness.ts';
import { trackFreshness } from '../../client/mirror/report.ts';
import { SetIndex } from '../../core/util/set-index.ts';
import type { Logger } from '../../lib/host/log.ts';
import type { InstanceFilter } from '../../model/holds/instance-list.ts';
import { Catalog, type CatalogRoot, type CatalogStore, findRequiredRoot, type Listed } from './catalog.ts';
import type { ServiceLookup } from './service-lookup.ts';

/** Each takes four watches. */
export const WATCHED_SERVICES_MAX = 500;
/** Limit on the answers that wait for a first list. */
export const WAITING_MAX = 1_000;
export const UNUSED_MS_MAX = 24 * 3_600_000;
/** For a name without instances, which is often a typo or comes from a resolver's search list. */
export const UNUSED_EMPTY_MS_MAX = 60_000;
/** Stays below the timeout of DNS clients, together with the wait for the first probes. */
const FIRST_LIST_MS = 1_000;
const SWEEP_INTERVAL_MS = 10_000;
/** Limit on the warnings about denied names in one sweep interval. */
export const DENIAL_WARNINGS_MAX = 5;
const FULL = `cannot watch more than ${WATCHED_SERVICES_MAX} services on demand; use --catalog full`;

export interface OnDemandOptions {
  readonly hold?: Omit<HoldOptions, 'storage'>;
  /** Gets one file for each watched service. */
  readonly directory?: string | undefined;
}

interface Watched {
  readonly catalog: Catalog;
  readonly file: string | undefined;
  /** Undefined once the first answers no longer wait. */
  starting: Promise<void> | undefined;
  usedMs: number;
}

export class OnDemandCatalog implements ServiceLookup {
  readonly root: string;
  readonly isPartial = true;
  readonly #client: CatalogStore;
  readonly #roots: readonly CatalogRoot[];
  readonly #log: Logger;
  readonly #options: OnDemandOptions;
  readonly #tracker: FreshnessTracker;
  readonly #watched = new Map<string, Watched>();
  readonly #subscribers = new SetIndex<() => void>();
  readonly #closing = new Set<Promise<void>>();
  readonly #timer = setInterval(() => this.#sweep(), SWEEP_INTERVAL_MS).unref();
  readonly #restoring: Promise<void> | undefined;
  #denialWarnings = 0;
  #revision = 0;
  #waiting = 0;
  #isFull = false;
  #isClosed = false;

  constructor(client: CatalogStore, roots: readonly CatalogRoot[], log: Logger, options: OnDemandOptions = {}) {
    this.root = findRequiredRoot(roots);
    this.#client = client;
    this.#roots = roots;
    this.#log = log;
    this.#options = options;
    this.#tracker = trackFreshness('services', log);
    if (options.directory !== undefined) this.#restoring = this.#watchSaved(options.directory);
  }

  get revision(): number {
    return this.#revision;
  }

  /** Undefined while no permitted service is watched. */
  get freshness(): Freshness | undefined {
    return [...this.#watched.values()].some(({ catalog }) => !catalog.isDenied) ? this.#tracker.freshness : undefined;
  }

  get warning(): string | undefined {
    return this.#isFull ? FULL : undefined;
  }

  get holds(): HoldStatus[] {
    return [...this.#watched.values()].flatMap(({ catalog }) => catalog.holds);
  }

  knows(name: string): boolean {
    return !isServiceName(name) || (this.#watched.get(name)?.catalog.knows() ?? false);
  }

  hidesDetails(name: string): boolean {
    return this.#watched.get(name)?.catalog.hidesDetails(name) ?? false;
  }

  demand(name: string): Promise<void> | undefined {
    const starting = this.#use(name)?.starting;
    if (starting === undefined || this.#waiting >= WAITING_MAX) return undefined;
    this.#waiting++;
    return starting.finally(() => this.#waiting--);
  }

  subscribe(name: string, listener: () => void): () => void {
    this.#subscribers.add(name, listener);
    this.#use(name);
    return () => this.#subscribers.delete(name, listener);
  }

  named(name: string, filter?: InstanceFilter): Listed[] {
    return this.#use(name)?.catalog.named(name, filter) ?? [];
  }

  guarded(name: string, filter: InstanceFilter): Listed[] {
    return this.#use(name)?.catalog.guarded(name, filter) ?? [];
  }

  *at(hex: string): Iterable<Listed> {
    for (const { catalog } of this.#watched.values()) if (!catalog.isDenied) yield* catalog.at(hex);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#timer);
    this.#tracker.close();
    await this.#restoring;
    await Promise.all([...Array.from(this.#watched.values(), ({ catalog }) => catalog.close()), ...this.#closing]);
  }

  /** A saved service that is not watched would be outdated by the time an outage needs it. */
  async #watchSaved(directory: string): Promise<void> {
    for (const entry of await readdir(directory).catch(() => [])) {
      if (this.#isClosed) return;
      if (!entry.endsWith('.json')) continue;
      const file = join(directory, entry);
      const saved = await loadCatalog(catalogFile(file), this.#log);
      for (const { name } of saved?.lists ?? []) this.#use(name);
      // A file without instances does not name its service.
      if (saved?.lists.length === 0) await rm(file).catch(() => {});
    }
  }

  #warnDenied(service: string, prefix: string): void {
    if (++this.#denialWarnings > DENIAL_WARNINGS_MAX) return;
    const reason = `permission denied: the user needs read permission on ${prefix}`;
    this.#log.warn({ service, reason }, 'cannot watch the requested service');
  }

  #use(name: string): Watched | undefined {
    const watched = this.#watched.get(name) ?? this.#watch(name);
    if (watched !== undefined) watched.usedMs = performance.now();
    return watched;
  }

  #watch(service: string): Watched | undefined {
    if (this.#isClosed || !isServiceName(service) || !this.#makeRoom(service)) return undefined;
    const { directory, hold } = this.#options;
    const file = directory && join(directory, `${createHash('sha256').update(service).digest('hex')}.json`);
    const catalog = new Catalog(this.#client, this.#roots, this.#log, {
      hold: { ...hold, storage: file === undefined ? undefined : catalogFile(file) },
      only: { service, tracker: this.#tracker, onDenied: (prefix) => this.#warnDenied(service, prefix) },
    });
    catalog.subscribe(service, () => {
      this.#revision = Math.max(this.#revision, catalog.revision);
      for (const listener of this.#subscribers.get(service)) listener();
    });
    catalog.start();
    const starting = catalog.after(0, FIRST_LIST_MS).then(async () => {
      await catalog.demand();
      watched.starting = undefined;
    });
    const watched: Watched = { catalog, file, starting, usedMs: 0 };
    this.#watched.set(service, watched);
    return watched;
  }

  /** A flood of unknown names displaces only other unknown names. */
  #makeRoom(service: string): boolean {
    if (this.#watched.size < WATCHED_SERVICES_MAX) return true;
    for (const [name, watched] of this.#watched) {
      if (watched.starting !== undefined || !watched.catalog.isEmpty || this.#subscribers.get(name).size > 0) continue;
      this.#drop(name, watched);
      return true;
    }
    if (!this.#isFull) this.#log.warn({ service }, FULL);
    this.#isFull = true;
    return false;
  }

  #sweep(): void {
    this.#denialWarnings = 0;
    // Also starts to watch those for which there was no room.
    for (const name of this.#subscribers.keys()) this.#use(name);
    // A service that is dropped during an outage could not be listed again.
    const limitMs = this.freshness?.state === 'current' ? UNUSED_MS_MAX : Number.POSITIVE_INFINITY;
    for (const [name, watched] of this.#watched) {
      const { isEmpty, isDenied } = watched.catalog;
      if (performance.now() - watched.usedMs < (isEmpty || isDenied ? UNUSED_EMPTY_MS_MAX : limitMs)) continue;
      this.#drop(name, watched);
      this.#isFull = false;
    }
  }

  #drop(name: string, { catalog, file }: Watched): void {
    this.#watched.delete(name);
    const closing = catalog.close().then(async () => {
      if (file !== undefined && !this.#watched.has(name)) await rm(file).catch(() => {});
      this.#closing.delete(closing);
    });
    this.#closing.add(closing);
  }
}

/** Anything else would select keys of another shape. */
const isServiceName = (name: string): boolean => name !== '' && !name.includes('/');

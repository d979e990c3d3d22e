/** Watches only the services that clients request, each in its own {@link Catalog}. */
import { createHash } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { HoldOptions } from '../../client/catalog/catalog-reader.ts';
import { createCatalogFileStorage, loadCatalog } from '../../client/catalog/catalog-storage.ts';
import type { HoldStatus } from '../../client/catalog/report.ts';
import type { Freshness, FreshnessTracker } from '../../client/mirror/freshness.ts';
import { trackFreshness } from '../../client/mirror/report.ts';
import { SetIndex } from '../../core/util/set-index.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { InstanceFilter } from '../../model/holds/instance-list.ts';
import { Catalog, type CatalogRoot, type CatalogStore, findRequiredRoot, type ListedInstance } from './catalog.ts';
import type { ServiceLookup } from './service-lookup.ts';

/** Each service uses four watches. */
export const WATCHED_SERVICES_MAX = 500;
/** Maximum number of requests waiting for an initial sync. */
export const WAITING_REQUESTS_MAX = 1_000;
export const IDLE_MS_MAX = 24 * 3_600_000;
/** Idle timeout for a name with no instances, which is often a typo or an entry from a resolver's search list. */
export const UNUSED_EMPTY_MS_MAX = 60_000;
/** This wait plus the wait for the first probes must stay below DNS client timeouts. */
const INITIAL_SYNC_TIMEOUT_MS = 1_000;
const SWEEP_INTERVAL_MS = 10_000;
/** Maximum number of permission warnings per sweep interval. */
export const DENIAL_WARNINGS_MAX = 5;
const WATCH_LIMIT_MESSAGE = `cannot watch more than ${WATCHED_SERVICES_MAX} services on demand; use --catalog full`;

export interface OnDemandOptions {
  readonly hold?: Omit<HoldOptions, 'storage'>;
  /** Directory in which to save one file per watched service. */
  readonly directory?: string | undefined;
}

interface WatchedService {
  readonly catalog: Catalog;
  readonly file: string | undefined;
  /** Set while requests still wait for the initial sync. */
  initialSync: Promise<void> | undefined;
  lastUsedMs: number;
}

export class OnDemandCatalog implements ServiceLookup {
  readonly root: string;
  readonly isPartial = true;
  readonly #client: CatalogStore;
  readonly #roots: readonly CatalogRoot[];
  readonly #log: Logger;
  readonly #options: OnDemandOptions;
  readonly #tracker: FreshnessTracker;
  readonly #watchedServices = new Map<string, WatchedService>();
  readonly #subscribers = new SetIndex<() => void>();
  readonly #pendingCloses = new Set<Promise<void>>();
  readonly #timer = setInterval(() => this.#sweep(), SWEEP_INTERVAL_MS).unref();
  readonly #pendingRestore: Promise<void> | undefined;
  #denialWarningCount = 0;
  #revision = 0;
  #waitingRequests = 0;
  #isFull = false;
  #isClosed = false;

  constructor(client: CatalogStore, roots: readonly CatalogRoot[], log: Logger, options: OnDemandOptions = {}) {
    this.root = findRequiredRoot(roots);
    this.#client = client;
    this.#roots = roots;
    this.#log = log;
    this.#options = options;
    this.#tracker = trackFreshness('services', log);
    if (options.directory !== undefined) this.#pendingRestore = this.#watchSavedServices(options.directory);
  }

  get revision(): number {
    return this.#revision;
  }

  /** Undefined while no permitted service is watched. */
  get freshness(): Freshness | undefined {
    return [...this.#watchedServices.values()].some(({ catalog }) => !catalog.isDenied)
      ? this.#tracker.freshness
      : undefined;
  }

  get warning(): string | undefined {
    const { length: denied } = [...this.#watchedServices.values()].filter(({ catalog }) => catalog.isDenied);
    const warnings = [
      this.#isFull && WATCH_LIMIT_MESSAGE,
      denied > 0 && `requested services that the agent has no permission to read: ${denied}; see the agent's log`,
    ];
    return warnings.filter(Boolean).join('. ') || undefined;
  }

  get holds(): HoldStatus[] {
    return [...this.#watchedServices.values()].flatMap(({ catalog }) => catalog.holds);
  }

  isKnown(name: string): boolean {
    return !isServiceName(name) || (this.#watchedServices.get(name)?.catalog.isKnown() ?? false);
  }

  hidesDetails(name: string): boolean {
    return this.#watchedServices.get(name)?.catalog.hidesDetails(name) ?? false;
  }

  ensureLoaded(name: string): Promise<void> | undefined {
    const starting = this.#touchService(name)?.initialSync;
    if (starting === undefined || this.#waitingRequests >= WAITING_REQUESTS_MAX) return undefined;
    this.#waitingRequests++;
    return starting.finally(() => this.#waitingRequests--);
  }

  subscribe(name: string, listener: () => void): () => void {
    this.#subscribers.add(name, listener);
    this.#touchService(name);
    return () => this.#subscribers.delete(name, listener);
  }

  listByName(name: string, filter?: InstanceFilter): ListedInstance[] {
    return this.#touchService(name)?.catalog.listByName(name, filter) ?? [];
  }

  listGuarded(name: string, filter: InstanceFilter): ListedInstance[] {
    return this.#touchService(name)?.catalog.listGuarded(name, filter) ?? [];
  }

  *at(hex: string): Iterable<ListedInstance> {
    for (const { catalog } of this.#watchedServices.values()) if (!catalog.isDenied) yield* catalog.at(hex);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#timer);
    this.#tracker.close();
    await this.#pendingRestore;
    await Promise.all([
      ...Array.from(this.#watchedServices.values(), ({ catalog }) => catalog.close()),
      ...this.#pendingCloses,
    ]);
  }

  /**
   * Resumes watching the saved services. Otherwise, they would be outdated by the time they are needed in an outage.
   */
  async #watchSavedServices(directory: string): Promise<void> {
    for (const entry of await readdir(directory).catch(() => [])) {
      if (this.#isClosed) return;
      if (!entry.endsWith('.json')) continue;
      const file = join(directory, entry);
      const saved = await loadCatalog(createCatalogFileStorage(file), this.#log);
      for (const { name } of saved?.lists ?? []) this.#touchService(name);
      // A file with no instances does not identify its service.
      if (saved?.lists.length === 0) await rm(file).catch(() => {});
    }
  }

  #warnDenied(service: string, prefix: string): void {
    if (++this.#denialWarningCount > DENIAL_WARNINGS_MAX) return;
    const reason = `permission denied: the user needs read permission on ${prefix}`;
    this.#log.warn({ service, reason }, 'cannot watch the requested service');
  }

  #touchService(name: string): WatchedService | undefined {
    const watched = this.#watchedServices.get(name) ?? this.#watch(name);
    if (watched !== undefined) watched.lastUsedMs = performance.now();
    return watched;
  }

  #watch(service: string): WatchedService | undefined {
    if (this.#isClosed || !isServiceName(service) || !this.#evictIfFull(service)) return undefined;
    const { directory, hold } = this.#options;
    const file = directory && join(directory, `${createHash('sha256').update(service).digest('hex')}.json`);
    const catalog = new Catalog(this.#client, this.#roots, this.#log, {
      hold: { ...hold, storage: file === undefined ? undefined : createCatalogFileStorage(file) },
      only: { service, tracker: this.#tracker, onDenied: (prefix) => this.#warnDenied(service, prefix) },
    });
    catalog.subscribe(service, () => {
      this.#revision = Math.max(this.#revision, catalog.revision);
      for (const listener of this.#subscribers.get(service)) listener();
    });
    catalog.start();
    const starting = catalog.waitPastRevision(0, INITIAL_SYNC_TIMEOUT_MS).then(async () => {
      await catalog.ensureLoaded();
      watched.initialSync = undefined;
    });
    const watched: WatchedService = { catalog, file, initialSync: starting, lastUsedMs: 0 };
    this.#watchedServices.set(service, watched);
    return watched;
  }

  /** Evicts only empty services, so that a flood of unknown names cannot displace real ones. */
  #evictIfFull(service: string): boolean {
    if (this.#watchedServices.size < WATCHED_SERVICES_MAX) return true;
    for (const [name, watched] of this.#watchedServices) {
      if (watched.initialSync !== undefined || !watched.catalog.isEmpty || this.#subscribers.get(name).size > 0)
        continue;
      this.#drop(name, watched);
      return true;
    }
    if (!this.#isFull) this.#log.warn({ service }, WATCH_LIMIT_MESSAGE);
    this.#isFull = true;
    return false;
  }

  #sweep(): void {
    this.#denialWarningCount = 0;
    // Also retries subscribed services that previously exceeded the watch limit.
    for (const name of this.#subscribers.keys()) this.#touchService(name);
    // Keep services during an outage, because they could not be fetched again.
    const limitMs = this.freshness?.state === 'current' ? IDLE_MS_MAX : Number.POSITIVE_INFINITY;
    for (const [name, watched] of this.#watchedServices) {
      const { isEmpty, isDenied } = watched.catalog;
      if (performance.now() - watched.lastUsedMs < (isEmpty || isDenied ? UNUSED_EMPTY_MS_MAX : limitMs)) continue;
      this.#drop(name, watched);
      this.#isFull = false;
    }
  }

  #drop(name: string, { catalog, file }: WatchedService): void {
    this.#watchedServices.delete(name);
    const closing = catalog.close().then(async () => {
      if (file !== undefined && !this.#watchedServices.has(name)) await rm(file).catch(() => {});
      this.#pendingCloses.delete(closing);
    });
    this.#pendingCloses.add(closing);
  }
}

/** An empty name, or one that contains a slash, would match unrelated keys. */
const isServiceName = (name: string): boolean => name !== '' && !name.includes('/');

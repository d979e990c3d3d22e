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
import type { Logger } from '../../lib/host/log.ts';
import type { InstanceFilter } from '../../model/holds/instance-list.ts';
import { Catalog, type CatalogRoot, type CatalogStore, findRequiredRoot, type ListedInstance } from './catalog.ts';
import type { ServiceLookup } from './service-lookup.ts';

/** Each service uses four watches. */
export const WATCHED_SERVICES_MAX = 500;
/** Maximum number of requests waiting for an initial sync. */
export const WAITING_MAX = 1_000;
export const UNUSED_MS_MAX = 24 * 3_600_000;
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
  readonly #watched = new Map<string, WatchedService>();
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
    return this.#isFull ? WATCH_LIMIT_MESSAGE : undefined;
  }

  get holds(): HoldStatus[] {
    return [...this.#watched.values()].flatMap(({ catalog }) => catalog.holds);
  }

  isKnown(name: string): boolean {
    return !isServiceName(name) || (this.#watched.get(name)?.catalog.isKnown() ?? false);
  }

  hidesDetails(name: string): boolean {
    return this.#watched.get(name)?.catalog.hidesDetails(name) ?? false;
  }

  ensureLoaded(name: string): Promise<void> | undefined {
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

  listByName(name: string, filter?: InstanceFilter): ListedInstance[] {
    return this.#use(name)?.catalog.listByName(name, filter) ?? [];
  }

  listGuarded(name: string, filter: InstanceFilter): ListedInstance[] {
    return this.#use(name)?.catalog.listGuarded(name, filter) ?? [];
  }

  *at(hex: string): Iterable<ListedInstance> {
    for (const { catalog } of this.#watched.values()) if (!catalog.isDenied) yield* catalog.at(hex);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#timer);
    this.#tracker.close();
    await this.#restoring;
    await Promise.all([...Array.from(this.#watched.values(), ({ catalog }) => catalog.close()), ...this.#closing]);
  }

  /**
   * Resumes watching the saved services. Otherwise, they would be outdated by the time they are needed in an outage.
   */
  async #watchSaved(directory: string): Promise<void> {
    for (const entry of await readdir(directory).catch(() => [])) {
      if (this.#isClosed) return;
      if (!entry.endsWith('.json')) continue;
      const file = join(directory, entry);
      const saved = await loadCatalog(createCatalogFileStorage(file), this.#log);
      for (const { name } of saved?.lists ?? []) this.#use(name);
      // A file with no instances does not identify its service.
      if (saved?.lists.length === 0) await rm(file).catch(() => {});
    }
  }

  #warnDenied(service: string, prefix: string): void {
    if (++this.#denialWarnings > DENIAL_WARNINGS_MAX) return;
    const reason = `permission denied: the user needs read permission on ${prefix}`;
    this.#log.warn({ service, reason }, 'cannot watch the requested service');
  }

  #use(name: string): WatchedService | undefined {
    const watched = this.#watched.get(name) ?? this.#watch(name);
    if (watched !== undefined) watched.usedMs = performance.now();
    return watched;
  }

  #watch(service: string): WatchedService | undefined {
    if (this.#isClosed || !isServiceName(service) || !this.#makeRoom(service)) return undefined;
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
      watched.starting = undefined;
    });
    const watched: WatchedService = { catalog, file, starting, usedMs: 0 };
    this.#watched.set(service, watched);
    return watched;
  }

  /** Evicts only empty services, so that a flood of unknown names cannot displace real ones. */
  #makeRoom(service: string): boolean {
    if (this.#watched.size < WATCHED_SERVICES_MAX) return true;
    for (const [name, watched] of this.#watched) {
      if (watched.starting !== undefined || !watched.catalog.isEmpty || this.#subscribers.get(name).size > 0) continue;
      this.#drop(name, watched);
      return true;
    }
    if (!this.#isFull) this.#log.warn({ service }, WATCH_LIMIT_MESSAGE);
    this.#isFull = true;
    return false;
  }

  #sweep(): void {
    this.#denialWarnings = 0;
    // Also retries subscribed services that previously exceeded the watch limit.
    for (const name of this.#subscribers.keys()) this.#use(name);
    // Keep services during an outage, because they could not be fetched again.
    const limitMs = this.freshness?.state === 'current' ? UNUSED_MS_MAX : Number.POSITIVE_INFINITY;
    for (const [name, watched] of this.#watched) {
      const { isEmpty, isDenied } = watched.catalog;
      if (performance.now() - watched.usedMs < (isEmpty || isDenied ? UNUSED_EMPTY_MS_MAX : limitMs)) continue;
      this.#drop(name, watched);
      this.#isFull = false;
    }
  }

  #drop(name: string, { catalog, file }: WatchedService): void {
    this.#watched.delete(name);
    const closing = catalog.close().then(async () => {
      if (file !== undefined && !this.#watched.has(name)) await rm(file).catch(() => {});
      this.#closing.delete(closing);
    });
    this.#closing.add(closing);
  }
}

/** An empty name, or one that contains a slash, would match unrelated keys. */
const isServiceName = (name: string): boolean => name !== '' && !name.includes('/');

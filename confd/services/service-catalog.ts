/** Provides the instances for `service` and `services`. Starts watching a service when a template first requests it. */
import { hostname } from 'node:os';
import { CatalogFeed, type FeedDeps, formatDirectory, LAYOUT_ROOTS } from '../../client/catalog/catalog-feed.ts';
import { CatalogReader, type HoldOptions } from '../../client/catalog/catalog-reader.ts';
import type { HoldStatus } from '../../client/catalog/report.ts';
import type { Freshness, FreshnessTracker } from '../../client/mirror/freshness.ts';
import { type MirrorClient, readAndConfirm } from '../../client/mirror/mirror.ts';
import { trackFreshness } from '../../client/mirror/report.ts';
import { SkippedKeys } from '../../client/mirror/skipped-keys.ts';
import type { RosterError } from '../../core/errors.ts';
import { Notifier } from '../../lib/async/notifier.ts';
import { GoCallError } from '../../lib/go-template/errors.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { InstanceChange, SettleResult } from '../../model/holds/catalog-state.ts';
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import type { InstanceFilter, InstanceList } from '../../model/holds/instance-list.ts';
import type { CatalogInstance, TrackedInstance } from '../../model/holds/tracked-instance.ts';
import { declaresRoutes } from '../../model/routes/claims.ts';
import { isUsable } from '../../model/services/catalog.ts';
import type { InstanceRecord } from '../../model/services/layout.ts';
import { RouteCatalog, type RouteCatalogOptions } from '../routes/route-catalog.ts';
import { ChangeThrottler } from './change-pacer.ts';
import { collectTags, compareById, getListIndex, type ListIndex } from './list-index.ts';
import { findNameVariants, isVariant } from './name-variants.ts';
import { NodeCatalog } from './node-catalog.ts';
import { UntaggedWarning } from './untagged-warning.ts';

/** Maximum number of individually watched services. */
export const WATCHED_SERVICES_MAX = 10_000;

/** Interval between searches for case variants of services that have no instances. */
const VARIANTS_INTERVAL_MS = 5_000;

const LAYOUTS = [{ root: LAYOUT_ROOTS.address }, { root: LAYOUT_ROOTS.json, isOptional: true }];

export interface ServiceOrigin {
  readonly client: MirrorClient;
  readonly hold?: HoldOptions | undefined;
  /** The node that `node` returns without an argument. Default: the hostname. */
  readonly nodeName?: string | undefined;
  readonly routing?: RouteCatalogOptions | undefined;
}

interface CatalogListener {
  /** Called immediately for each change. */
  onImmediateChange(name: string): void;
  /** Called when templates must be re-rendered. {@link ALL_SERVICES} represents the names and tags of all services. */
  onChange(names: readonly string[]): void;
  /** Called when the route probe has a new result. */
  onProbe?(): void;
  /** Called with the dependency keys of the node data that has changed. */
  onNodeChange?(keys: readonly string[]): void;
}

export class ServiceCatalog {
  readonly nodes: NodeCatalog;
  readonly nodeName: string;
  readonly routes: RouteCatalog;
  readonly #log: Logger;
  readonly #listener: CatalogListener;
  readonly #tracker: FreshnessTracker;
  readonly #reader: CatalogReader;
  readonly #feedDeps: FeedDeps;
  readonly #throttler: ChangeThrottler;
  readonly #untaggedWarning: UntaggedWarning;
  readonly #activity = new Notifier();
  readonly #requestedServices = new Set<string>();
  readonly #feeds = new Map<string, CatalogFeed>();
  /** Feeds that templates can use, with the access level last reported to the templates. */
  readonly #readyFeeds = new Map<CatalogFeed, string>();
  readonly #verifyingFeeds = new Set<CatalogFeed>();
  /**
   * Services that have had an `address` record, which shows that an empty list is not caused by a denied `json` layout.
   */
  readonly #servicesWithAddresses = new Set<string>();
  /** The sorted tags of each service, as JSON. */
  readonly #summaries = new Map<string, string>();
  /** Records lost in a restore or rebuild. */
  readonly #lostRecords = new WeakSet<InstanceRecord>();
  /** Case variants seen in the store, keyed by requested name. Retained because their instances can be held. */
  readonly #variants = new Map<string, ReadonlySet<string>>();
  readonly #stop = new AbortController();
  #variantsTimer: NodeJS.Timeout | undefined;
  #loading: Promise<unknown> | undefined;
  #failure: RosterError | undefined;
  #failFast = false;
  #hasWarned = false;

  constructor(
    { client, hold = {}, nodeName = hostname(), routing = {} }: ServiceOrigin,
    log: Logger,
    listener: CatalogListener,
  ) {
    this.nodeName = nodeName;
    this.#log = log;
    this.#listener = listener;
    const tracker = trackFreshness('catalog', log);
    this.#tracker = tracker;
    const onChange = (settled: SettleResult): void => this.#publish(settled);
    this.#reader = new CatalogReader(hold, { client, tracker, log, mergesLayouts: true, onChange });
    void this.#reader.markRequested();
    this.#throttler = new ChangeThrottler((names) => listener.onChange(names));
    this.routes = new RouteCatalog(this, routing, log, {
      onChange: () => this.#throttler.add([ALL_SERVICES], true),
      onProbe: () => listener.onProbe?.(),
      onLoad: (error) => (error === undefined ? this.#notifyIfDone() : onError(error)),
    });
    this.#untaggedWarning = new UntaggedWarning((name) => this.listRecords(name), log);
    const onError = (error: RosterError): void => {
      if (this.#failFast && !this.#isLoaded) this.#failure = error;
      this.#notifyIfDone();
    };
    this.nodes = new NodeCatalog({
      reader: this.#reader,
      mirrorOptions: { tracker, onError, signal: this.#stop.signal },
      log,
      onLoaded: () => this.#notifyIfDone(),
      onChange: (keys) => listener.onNodeChange?.(keys),
    });
    this.#feedDeps = {
      mirrorOptions: { tracker, onError, isGrouped: true },
      reader: this.#reader,
      skippedKeys: new SkippedKeys((skipped) => log.warn(skipped, 'invalid service record skipped')),
      isSoleSource: (feed, name) => (this.#feeds.get(name) ?? this.#feeds.get(ALL_SERVICES)) === feed,
      onUpdate: (feed) => this.#update(feed),
      // The templates that request the service report it.
      onDenied: () => {},
      onLost: (tracked) => {
        // Otherwise, a saved instance without a marker would count as removed while the renderer was stopped.
        this.#reader.state.confirm(tracked);
        for (const record of tracked.records) this.#lostRecords.add(record);
      },
    };
  }

  /** Undefined while no template uses services. */
  get freshness(): Freshness | undefined {
    return this.#feeds.size === 0 && !this.nodes.isWatching ? undefined : this.#tracker.freshness;
  }

  get hasCurrentRoutes(): boolean {
    return this.isReady(ALL_SERVICES) && this.hasDetails(ALL_SERVICES) && this.freshness?.state === 'current';
  }

  get holds(): HoldStatus[] {
    return this.#reader.holds;
  }

  /** Why a service could not be loaded. Set only after {@link stopRetrying}. */
  get failure(): RosterError | undefined {
    return this.#failure;
  }

  /** Makes {@link load} stop at the first error. Used for one-time runs. */
  stopRetrying(): void {
    this.#failFast = true;
  }

  /** Returns false if the service has to be loaded first. Throws if a template must not use it. */
  request(name: string): boolean {
    const feed = this.#findFeed(name);
    if (feed === undefined || !this.#readyFeeds.has(feed)) {
      if (this.#failure !== undefined) throw new GoCallError(`cannot read the services: ${this.#failure.message}`);
      if (feed === undefined && this.#feeds.size + this.#requestedServices.size >= WATCHED_SERVICES_MAX) {
        throw new GoCallError(`templates are limited to ${WATCHED_SERVICES_MAX} services`);
      }
      if (feed === undefined) this.#requestedServices.add(name);
      return false;
    }
    if (feed.isDenied)
      throw createPermissionError(formatDirectory(LAYOUT_ROOTS.address, name), 'cannot list the instances');
    const isSeen = name === ALL_SERVICES ? this.#servicesWithAddresses.size > 0 : this.#servicesWithAddresses.has(name);
    if (isSeen || this.hasDetails(name)) return true;
    throw createPermissionError(formatDirectory(LAYOUT_ROOTS.json, name), 'cannot confirm that there are no instances');
  }

  /** Returns false if the node records have to be loaded first. */
  requestNodes(): boolean {
    if (this.nodes.isReady) return true;
    if (this.#failure !== undefined) throw new GoCallError(`cannot read the nodes: ${this.#failure.message}`);
    this.nodes.request();
    return false;
  }

  /** Called when a template filters the service by tag or attribute. Throws if any are unknown. */
  checkFilter(name: string): void {
    if (this.#hidesDetails(name))
      throw createPermissionError(formatDirectory(LAYOUT_ROOTS.json, name), 'cannot filter the instances');
    if (!this.#stop.signal.aborted) this.#untaggedWarning.check(name, this.#failFast);
  }

  /** Returns the error for a template that reads the service's tags or attributes, if any are unknown. */
  findDetailsError(name: string): GoCallError | undefined {
    if (!this.#hidesDetails(name)) return undefined;
    return createPermissionError(formatDirectory(LAYOUT_ROOTS.json, name), 'cannot read the tags and attributes');
  }

  /** Throws if the routes are unknown. Treating them as absent would take every site down. */
  checkRoutes(): void {
    if (this.routes.isLoading && this.#failure !== undefined)
      throw new GoCallError(`cannot read the owners of the routes: ${this.#failure.message}`);
    if (!this.hasDetails(ALL_SERVICES))
      throw createPermissionError(formatDirectory(LAYOUT_ROOTS.json, ALL_SERVICES), 'cannot read the routes');
  }

  hasDetails(name: string): boolean {
    return this.#findFeed(name)?.includes(LAYOUT_ROOTS.json) ?? false;
  }

  isReady(name: string): boolean {
    const feed = this.#findFeed(name);
    return feed !== undefined && this.#readyFeeds.has(feed);
  }

  isLeased({ name, id }: CatalogInstance): boolean {
    return (this.#findList(name)?.instances.get(id)?.record.lease ?? '0') !== '0';
  }

  /** Returns the latest store revision reflected in these services' lists, or 0 if there is none. */
  revisionOf(names: Iterable<string>): number {
    return Math.max(0, ...[...names].map((name) => this.#findFeed(name)?.revision ?? 0));
  }

  /** Returns the services with a change that templates have not been notified of. */
  listPending(): string[] {
    return this.#throttler.listPending();
  }

  /** Resolves when all requested services are loaded, or when `signal` fires. */
  async load(signal: AbortSignal): Promise<void> {
    this.#loading ??= this.#reader.load(() => true).then(() => this.#publish(this.#reader.settle()));
    await Promise.all([this.#loading, this.routes.load()]);
    if (this.#stop.signal.aborted) return;
    for (const name of this.#requestedServices) {
      if (this.#feeds.has(name)) continue;
      const feed = new CatalogFeed(name, LAYOUTS, this.#feedDeps);
      this.#feeds.set(name, feed);
      void feed.watch();
    }
    this.#requestedServices.clear();
    this.nodes.load();
    while (!this.#isDone && !signal.aborted) await this.#activity.next({ signal });
  }

  /** Returns the registered instances in any state, followed by the held instances that backfill the filtered list. */
  select(name: string, filter?: InstanceFilter): CatalogInstance[] {
    const list = this.#findList(name);
    if (list === undefined) return [];
    if (!list.hasMissing) return list.select(filter);
    // Without a marker, only the guard keeps a restore from emptying the list.
    const lost = list.selectGuarded(filter).filter(({ id, held }) => held && this.#isLost(list, id));
    return [...new Set([...list.select(filter), ...lost])];
  }

  /** Like {@link select}, but sorted by ID. */
  selectSorted(name: string, filter?: InstanceFilter): readonly CatalogInstance[] {
    const { registered } = this.findIndex(name) ?? {};
    if (registered === undefined) return this.select(name, filter).sort(compareById);
    return filter === undefined ? registered : registered.filter(filter);
  }

  /** Undefined if the service has no instances, or some are missing, so that its list depends on the filter. */
  findIndex(name: string): ListIndex | undefined {
    const list = this.#findList(name);
    return list === undefined || list.hasMissing || list.instances.size === 0 ? undefined : getListIndex(list);
  }

  /** Returns the missing instances that any filter could select. */
  listHeld(name: string): CatalogInstance[] {
    const list = this.#findList(name);
    if (list === undefined || !list.hasMissing) return [];
    const held = new Set<TrackedInstance>(list.held.filter(({ isHidden }) => !isHidden));
    const isKept = (id: string, tracked: TrackedInstance): boolean =>
      held.has(tracked) || (tracked.isUndecided && this.#isLost(list, id));
    return [...list.instances].filter(([id, tracked]) => isKept(id, tracked)).map(([, { view }]) => view);
  }

  /** Returns the raw store records, before merging. */
  listRecords(name: string): InstanceRecord[] {
    return [...(this.#findList(name)?.instances.values() ?? [])].flatMap(({ records }) => records);
  }

  /** Whether the service has a record in the store or a held instance. */
  hasInstances(name: string): boolean {
    for (const { records } of this.#findList(name)?.instances.values() ?? []) if (records.length > 0) return true;
    return this.listHeld(name).length > 0;
  }

  names(): string[] {
    return this.#reader.state.getLists().map(({ name }) => name);
  }

  /** Returns the services whose names differ from `name` only in case. */
  listVariants(name: string): string[] {
    return [
      ...new Set([...(this.#variants.get(name) ?? []), ...this.names().filter((other) => isVariant(name, other))]),
    ];
  }

  /** Drops the services that no template has read. */
  retain(used: ReadonlySet<string>): void {
    if (!this.#isLoaded || this.#requestedServices.size > 0) return;
    const all = this.#feeds.get(ALL_SERVICES);
    // The all-services feed skips services that have their own feed, so the feeds must be closed together.
    if (all !== undefined && [...used].some((name) => this.#findFeed(name) === all)) return;
    for (const [name, feed] of this.#feeds) {
      if (used.has(name)) continue;
      this.#feeds.delete(name);
      this.#readyFeeds.delete(feed);
      this.#variants.delete(name);
      feed.close();
    }
    const { state } = this.#reader;
    for (const list of state.getLists()) {
      if (!used.has(list.name)) for (const tracked of list.instances.values()) state.release(list, tracked);
    }
    this.#publish(this.#reader.settle());
    for (const name of this.#servicesWithAddresses) if (!used.has(name)) this.#servicesWithAddresses.delete(name);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    clearTimeout(this.#variantsTimer);
    this.#throttler.close();
    this.nodes.close();
    this.#untaggedWarning.close();
    this.#tracker.close();
    await this.#loading;
    for (const feed of this.#feeds.values()) feed.close();
    await Promise.all([this.#reader.close(), this.routes.close()]);
  }

  get #isLoaded(): boolean {
    return this.#readyFeeds.size === this.#feeds.size && !this.nodes.isLoading && !this.routes.isLoading;
  }

  get #isDone(): boolean {
    return this.#isLoaded || this.#failure !== undefined;
  }

  /** Every template can be waiting, so waking them for each feed would take quadratic time. */
  #notifyIfDone(): void {
    if (this.#isDone) this.#activity.notify();
  }

  #findFeed(name: string): CatalogFeed | undefined {
    const all = this.#feeds.get(ALL_SERVICES);
    // A user may be allowed to read one service although the whole prefix is denied.
    const isComplete = all?.includes(LAYOUT_ROOTS.address) && all.includes(LAYOUT_ROOTS.json);
    return this.#feeds.get(name) ?? (isComplete ? all : undefined);
  }

  #findList(name: string): InstanceList | undefined {
    return name === ALL_SERVICES ? undefined : this.#reader.state.getLists(name)[0];
  }

  #hidesDetails(name: string): boolean {
    const list = this.#findList(name);
    return !this.hasDetails(name) || (list !== undefined && this.#findFeed(name)!.hidesDetails(list));
  }

  #isLost(list: InstanceList, id: string): boolean {
    const tracked = list.instances.get(id);
    return tracked !== undefined && this.#lostRecords.has(tracked.record);
  }

  #update(feed: CatalogFeed): void {
    this.#publish(this.#reader.settle());
    if (!feed.isDenied && !feed.includes(LAYOUT_ROOTS.json)) this.#warnPermissionDenied(feed);
    const reportedAccess = this.#readyFeeds.get(feed);
    if (reportedAccess === undefined) void this.#verify(feed);
    else if (reportedAccess !== describeAccess(feed)) {
      this.#markReady(feed);
      this.#throttler.add([feed.name], true);
    }
  }

  /** A saved instance that is missing from the first list may have been removed, or may be dead by now. */
  async #verify(feed: CatalogFeed): Promise<void> {
    if (this.#verifyingFeeds.has(feed)) return;
    this.#verifyingFeeds.add(feed);
    await this.#reader.waitForVerification(this.#reader.state.getLists(feed.name));
    await this.#loadVariants(feed);
    this.#verifyingFeeds.delete(feed);
    this.#markReady(feed);
    this.#notifyIfDone();
  }

  #markReady(feed: CatalogFeed): void {
    this.#readyFeeds.set(feed, describeAccess(feed));
    for (const name of feed.name === ALL_SERVICES ? this.names() : [feed.name]) this.#listener.onImmediateChange(name);
  }

  /** The first render must not show a service as empty until its case variants are known. */
  async #loadVariants(feed: CatalogFeed): Promise<void> {
    if (!this.#needsVariants(feed.name)) return;
    const options = { ...this.#feedDeps.mirrorOptions, signal: this.#stop.signal, source: feed };
    await readAndConfirm(options, () => this.#findVariants(feed.name));
    this.#tracker.forget(feed);
  }

  #needsVariants(name: string): boolean {
    return name !== ALL_SERVICES && this.#feeds.has(name) && this.select(name).length === 0;
  }

  /** Returns whether a new variant was found. */
  async #findVariants(name: string): Promise<boolean> {
    const found = await findNameVariants(this.#reader.client, name, this.#stop.signal);
    const known = this.#variants.get(name) ?? new Set();
    if (!this.#feeds.has(name) || found.every((other) => known.has(other))) return false;
    this.#variants.set(name, new Set([...known, ...found]));
    return true;
  }

  /** Called when a template finds no instances under a name. Keeps searching until some appear. */
  watchVariants(): void {
    if (this.#stop.signal.aborted || this.#failFast) return;
    this.#variantsTimer ??= setTimeout(() => void this.#searchVariants(), VARIANTS_INTERVAL_MS);
  }

  async #searchVariants(): Promise<void> {
    const isEmpty = (name: string): boolean =>
      this.#needsVariants(name) && this.listVariants(name).every((other) => this.select(other).length === 0);
    for (const name of [...this.#feeds.keys()].filter(isEmpty)) {
      // Ignore errors: the feeds already report an unreachable store, and the next search retries.
      if (await this.#findVariants(name).catch(() => false)) this.#throttler.add([name], true);
    }
    this.#variantsTimer = undefined;
    if ([...this.#feeds.keys()].some(isEmpty)) this.watchVariants();
  }

  #publish({ lists, changes }: SettleResult): void {
    if (this.#stop.signal.aborted) return;
    const names = new Set<string>();
    let isUrgent = changes.some(isRemoval);
    for (const list of lists) {
      const { name, instances } = list;
      this.routes.invalidate(name);
      this.#listener.onImmediateChange(name);
      const serving = [...instances.values()].filter(({ isServing }) => isServing).length;
      if (!this.hasDetails(name) && [...instances.values()].some(hasAddressRecord))
        this.#servicesWithAddresses.add(name);
      if (this.#updateSummary(list) && this.isReady(ALL_SERVICES)) names.add(ALL_SERVICES);
      if (!this.isReady(name)) continue;
      names.add(name);
      // The first instance ends an outage, and any instance can displace a held instance.
      isUrgent ||= list.held.length > 0 || (serving === 1 && changes.some(([, after]) => after?.name === name));
    }
    this.#throttler.add(names, isUrgent, changes.length > 0);
  }

  /** Returns whether the list's entry in `services` has changed. */
  #updateSummary(list: InstanceList): boolean {
    const instances = this.selectSorted(list.name);
    const tags = this.findIndex(list.name)?.tags ?? collectTags(instances);
    const isRouted = instances.some(declaresRoutes);
    const entry = [tags, instances.every(({ held }) => held), this.#hidesDetails(list.name), isRouted];
    const summary = instances.length === 0 ? undefined : JSON.stringify(entry);
    if (summary === this.#summaries.get(list.name)) return false;
    if (summary === undefined) this.#summaries.delete(list.name);
    else this.#summaries.set(list.name, summary);
    return true;
  }

  #warnPermissionDenied({ name }: CatalogFeed): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const reason = `permission denied: the user needs read permission on ${formatDirectory(LAYOUT_ROOTS.json, name)}`;
    this.#log.warn({ reason }, 'templates see only healthy instances, without their tags, weights or attributes');
  }
}

const describeAccess = (feed: CatalogFeed): string =>
  [feed.isRevoked, ...LAYOUTS.map(({ root }) => feed.includes(root))].join();

const hasAddressRecord = ({ lastRecords }: TrackedInstance): boolean =>
  lastRecords.some(({ layout }) => layout === 'address');

export const createPermissionError = (directory: string, problem: string): GoCallError =>
  new GoCallError(`${problem}: permission denied; grant read permission on ${directory}`);

/**
 * Whether a template may have to drop the instance. A JSON document that arrives after the address record is not a
 * removal.
 */
function isRemoval([before, after]: InstanceChange): boolean {
  if (before === undefined) return false;
  // A template that fails open lists unhealthy instances.
  if (!isUsable(before)) return before.state === 'failing' && after?.state !== 'up' && after?.state !== 'failing';
  if (after === undefined || !isUsable(after) || after.held || after.weight < before.weight) return true;
  const losesTag = before.tags.some((tag) => !after.tags.includes(tag));
  const losesAttribute = Object.entries(before.attrs).some(([name, value]) => after.attrs[name] !== value);
  const changesRoutes = before.routes !== undefined && before.routes.join() !== after.routes?.join();
  return before.ip !== after.ip || before.port !== after.port || losesTag || losesAttribute || changesRoutes;
}

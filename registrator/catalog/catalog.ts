/**
 * Mirrors the instances of all nodes from the store, and adds held instances. While the store is unavailable, the
 * catalog is stale and keeps its last known state.
 */

import { CatalogFeed } from '../../client/catalog/catalog-feed.ts';
import { CatalogReader, type HoldOptions } from '../../client/catalog/catalog-reader.ts';
import type { HoldStatus } from '../../client/catalog/report.ts';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import type { Freshness, FreshnessTracker } from '../../client/mirror/freshness.ts';
import type { MirrorClient } from '../../client/mirror/mirror.ts';
import { trackFreshness } from '../../client/mirror/report.ts';
import { SkippedKeys } from '../../client/mirror/skipped-keys.ts';
import { SetIndex } from '../../core/util/set-index.ts';
import { Notifier } from '../../lib/async/notifier.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { SettleResult } from '../../model/holds/catalog-state.ts';
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import type { InstanceFilter, InstanceList } from '../../model/holds/instance-list.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import type { Layout } from '../layouts/layout.ts';
import { dnsLabel } from '../layouts/layouts.ts';
import { addressToHex } from './address-hex.ts';
import type { ServiceLookup } from './service-lookup.ts';
import { SparseIndex } from './sparse-index.ts';

export type ListedInstance = CatalogInstance;

/** Called once per batch of changes. `revision` does not advance if only a hold changed. */
type CatalogListener = (settled: SettleResult, revision: number) => void;

export type CatalogStore = MirrorClient & Partial<Pick<KeyCalls, 'requestProgress'>>;
export type CatalogRoot = Pick<Layout, 'root' | 'isImplicit'>;

/** How long to wait for the store before serving the saved catalog, which may be outdated. */
const SAVED_CATALOG_DELAY_MS = 500;

export interface CatalogOptions {
  readonly hold?: HoldOptions;
  /** Watch a single service and report freshness to `tracker`, which the caller must close. */
  readonly only?: {
    readonly service: string;
    readonly tracker: FreshnessTracker;
    /**
     * Called whenever the store denies access to the service. The service is then treated as unknown rather than stale.
     */
    readonly onDenied: (prefix: string) => void;
  };
}

export const DETAILS_DENIED_MESSAGE =
  "cannot read tags and metadata: the agent's user needs read permission on the json layout (/catalog/)";

export const findRequiredRoot = (roots: readonly CatalogRoot[]): string =>
  roots.find(({ isImplicit }) => !isImplicit)!.root;

export class Catalog implements ServiceLookup {
  readonly #client: CatalogStore;
  readonly root: string;
  readonly #roots: readonly CatalogRoot[];
  readonly #log: Logger;
  readonly tracker: FreshnessTracker;
  readonly #reader: CatalogReader;
  readonly #feed: CatalogFeed;
  readonly #stop = new AbortController();
  /** Instance lists, keyed by the service name's {@link dnsLabel}. */
  readonly #listsByLabel = new SetIndex<InstanceList>();
  /** Names of services with listed instances, keyed by lowercase name. */
  readonly #namesByLowercase = new SetIndex<string>();
  /** Instances, keyed by address ({@link addressToHex}). */
  readonly #instancesByAddress = new SparseIndex<ListedInstance>();
  #runLoop: Promise<void> | undefined;
  #revision = 0;
  #isListed = false;
  readonly #listeners: CatalogListener[] = [];
  readonly #subscribers = new SetIndex<() => void>();
  readonly #progressNotifier = new Notifier();

  /** Each root must belong to an `address` or `json` layout. Instances from all roots are merged. */
  constructor(
    client: CatalogStore,
    roots: string | readonly CatalogRoot[],
    log: Logger,
    { hold = {}, only }: CatalogOptions = {},
  ) {
    this.#client = client;
    this.#roots = typeof roots === 'string' ? [{ root: roots }] : roots;
    this.root = findRequiredRoot(this.#roots);
    this.#log = log;
    this.tracker = only?.tracker ?? trackFreshness('catalog', log);
    this.#reader = new CatalogReader(hold, {
      client,
      tracker: this.tracker,
      log,
      mergesLayouts: true,
      onChange: (settled) => this.#publish(settled),
    });
    const layouts = this.#roots.map(({ root, isImplicit = false }) => ({ root, isOptional: isImplicit }));
    this.#feed = new CatalogFeed(only?.service ?? ALL_SERVICES, layouts, {
      reader: this.#reader,
      skippedKeys: new SkippedKeys((skipped) => log.warn(skipped, 'invalid service record skipped')),
      mirrorOptions: { tracker: this.tracker },
      onUpdate: () => this.#update(),
      reportsProgress: true,
      onDenied: only?.onDenied,
    });
  }

  /** Undefined before {@link start}. */
  get freshness(): Freshness | undefined {
    return this.#runLoop && this.tracker.freshness;
  }

  /** Why the store refuses to serve the catalog, such as a missing permission. Undefined during an outage. */
  get rejection(): string | undefined {
    const { freshness } = this;
    if (freshness?.state !== 'stale' || freshness.cause !== 'rejected') return undefined;
    return `the agent cannot read ${this.root}: ${freshness.reason}`;
  }

  get holds(): HoldStatus[] {
    return this.#reader.holds;
  }

  get isPartial(): boolean {
    return this.#feed.name !== ALL_SERVICES;
  }

  get isDenied(): boolean {
    return this.#feed.isDenied;
  }

  get isEmpty(): boolean {
    return this.#reader.state.getLists(this.#feed.name).length === 0;
  }

  get revision(): number {
    return this.#revision;
  }

  isKnown(): boolean {
    return this.#revision > 0 && !this.isDenied;
  }

  /** If `name` is omitted, checks every service. */
  hidesDetails(name?: string): boolean {
    if (this.#reader.deniedDirectories.size === 0) return false;
    const lists = name === undefined ? this.#reader.state.getLists() : this.#findLists(name);
    return lists.some((list) => this.#feed.hidesDetails(list));
  }

  subscribe(name: string, listener: () => void): () => void {
    this.#subscribers.add(name, listener);
    return () => this.#subscribers.delete(name, listener);
  }

  /** Calls `listener` for each change after the initial sync. */
  onChange(listener: CatalogListener): void {
    this.#listeners.push(listener);
  }

  /** Starts watching the store. Subsequent calls have no effect. */
  start(): void {
    this.#runLoop ??= this.#run();
  }

  /**
   * Resolves when {@link revision} exceeds the given revision, after `timeoutMs`, on close, or when `signal` aborts.
   */
  waitPastRevision(revision: number, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    return this.#progressNotifier.waitUntil(() => this.#revision > revision || this.#stop.signal.aborted, {
      signal,
      timeoutMs,
    });
  }

  /** Resolves after the initial sync, or when the catalog is closed. */
  waitForInitialSync(): Promise<void> {
    return this.#progressNotifier.waitUntil(() => this.#revision > 0, { signal: this.#stop.signal });
  }

  /**
   * Like {@link waitPastRevision}, for a revision that a client obtained from another agent. That revision may not have
   * changed any service, so this requests a progress notification.
   */
  async waitForRevision(revision: number, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#revision >= revision) return;
    this.requestProgress();
    await this.waitPastRevision(revision - 1, timeoutMs, signal);
  }

  /** Requests the store's current revision. */
  requestProgress(): void {
    this.#client.requestProgress?.();
  }

  /**
   * Must be called when a client queries a service, or all services. If it returns a promise, await it before
   * responding.
   */
  ensureLoaded(name?: string): Promise<void> | undefined {
    return this.#reader.markRequested(name === undefined ? undefined : this.#findLists(name));
  }

  async close(): Promise<void> {
    this.#stop.abort();
    if (!this.isPartial) this.tracker.close();
    this.#progressNotifier.notify();
    await Promise.all([this.#reader.close(), this.#runLoop]);
  }

  /**
   * Held instances are selected separately for each filter, so callers must pass `filter` instead of filtering the
   * result.
   */
  listAll(filter?: InstanceFilter): ListedInstance[] {
    return this.#reader.state.getLists().flatMap((list) => list.select(filter));
  }

  /** Includes services whose missing instances are not listed. */
  listNames(): string[] {
    return this.#reader.state.getLists().map(({ name }) => name);
  }

  listByName(name: string, filter?: InstanceFilter): ListedInstance[] {
    return this.#findLists(name).flatMap((list) => list.select(filter));
  }

  /** Returns the listed service names that match `name` case-insensitively. */
  findNamesIgnoringCase(name: string): ReadonlySet<string> {
    return this.#namesByLowercase.get(name.toLowerCase());
  }

  instancesOf(name: string, filter?: InstanceFilter): ListedInstance[] {
    return this.#reader.state.findList({ prefix: this.root, name })?.select(filter) ?? [];
  }

  listGuarded(name: string, filter: InstanceFilter): ListedInstance[] {
    return this.#reader.state.getLists(name).flatMap((list) => list.selectGuarded(filter));
  }

  at(hex: string): Iterable<ListedInstance> {
    return this.#instancesByAddress.get(hex);
  }

  /** Whether a process keeps the instance registered with a lease, or did so until the lease expired. */
  isLeased({ name, id }: ListedInstance): boolean {
    return this.#reader.state.getLists(name).some((list) => (list.instances.get(id)?.record.lease ?? '0') !== '0');
  }

  #findLists(name: string): InstanceList[] {
    return [...this.#listsByLabel.get(dnsLabel(name))];
  }

  async #run(): Promise<void> {
    const saved = await this.#reader.load(({ prefix }) => this.#roots.some(({ root }) => root === prefix));
    await Promise.all([this.#feed.watch(this.#stop.signal), saved && this.#serveSavedCatalog(saved)]);
  }

  async #serveSavedCatalog(revision: number): Promise<void> {
    await this.waitPastRevision(0, SAVED_CATALOG_DELAY_MS);
    if (this.#revision > 0 || this.isDenied || this.#stop.signal.aborted) return;
    this.#log.warn(
      { confirmedAt: this.tracker.freshness.confirmedAt },
      'serving the saved catalog until the store responds',
    );
    this.#advanceRevision(revision);
  }

  #update(): void {
    // Notify subscribers when the service becomes readable again, even if it has not changed.
    if (this.isDenied) this.#isListed = false;
    else this.#advanceRevision(this.#feed.revision);
  }

  #advanceRevision(revision: number): void {
    this.#revision = revision;
    this.#publish(this.#reader.settle());
    this.#isListed = true;
    this.#progressNotifier.notify();
  }

  #publish(settled: SettleResult): void {
    for (const list of settled.lists) {
      if (hasPublishedInstances(list)) this.#namesByLowercase.add(list.name.toLowerCase(), list.name);
      else this.#namesByLowercase.delete(list.name.toLowerCase(), list.name);
      if (list.instances.size > 0) this.#listsByLabel.add(dnsLabel(list.name), list);
      else this.#listsByLabel.delete(dnsLabel(list.name), list);
    }
    for (const [before, after] of settled.changes) {
      if (before !== undefined) this.#instancesByAddress.delete(addressToHex(before.ip), before);
      if (after !== undefined) this.#instancesByAddress.add(addressToHex(after.ip), after);
    }
    const changed = this.#isListed ? settled.lists.map(({ name }) => name) : this.#subscribers.keys();
    if (this.isKnown()) for (const name of changed) for (const listener of this.#subscribers.get(name)) listener();
    if (!this.#isListed || settled.lists.length === 0) return;
    for (const listener of this.#listeners) listener(settled, this.#revision);
  }
}

function hasPublishedInstances({ instances }: InstanceList): boolean {
  for (const { publishedView } of instances.values()) if (publishedView !== undefined) return true;
  return false;
}

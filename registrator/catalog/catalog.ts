/**
 * The instances of all nodes, mirrored from the store, and those that are held. While the store is unavailable, the
 * catalog is stale and stays as it was.
 */
import { CatalogReader, GUARD_MS, type HoldOptions } from '../../client/holds/catalog-reader.ts';
import { DENIED_RETRY_MS } from '../../client/holds/record-mirrors.ts';
import type { HoldStatus } from '../../client/holds/report.ts';
import { prefixRange } from '../../client/key.ts';
import type { KeyCalls } from '../../client/key-calls.ts';
import type { Freshness, FreshnessTracker } from '../../client/mirror/freshness.ts';
import { type MirrorClient, mirror, type TailOptions } from '../../client/mirror/mirror.ts';
import { trackFreshness } from '../../client/mirror/report.ts';
import { SkippedKeys } from '../../client/skipped-keys.ts';
import type { Logger } from '../../lib/host/log.ts';
import { onAbort, sleep } from '../../lib/host/wait.ts';
import type { Settled } from '../../model/holds/catalog-state.ts';
import type { InstanceFilter, InstanceList } from '../../model/holds/instance-list.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { addressHex } from '../dns/address-hex.ts';
import { dnsLabel, type Layout } from '../write/layouts.ts';
import { SetIndex } from './set-index.ts';

export type Listed = CatalogInstance;

/** Called with the changes of one batch. `revision` stays the same if only a hold has changed. */
export type CatalogListener = (settled: Settled, revision: number) => void;

export type CatalogStore = MirrorClient & Partial<Pick<KeyCalls, 'requestProgress'>>;
export type CatalogRoot = Pick<Layout, 'root' | 'isImplicit'>;

/** Longest wait in {@link Catalog.listed} before it looks again, in milliseconds. */
const LISTED_CHECK_MS = 60_000;
/** The saved catalog can be old, so the store gets this long to answer first. */
const SAVED_DELAY_MS = 500;

export class Catalog {
  readonly #client: CatalogStore;
  /** The prefix whose read permission a caller needs. */
  readonly root: string;
  readonly #roots: readonly CatalogRoot[];
  readonly #log: Logger;
  readonly tracker: FreshnessTracker;
  readonly #reader: CatalogReader;
  readonly #stop = new AbortController();
  /** By the name as a {@link dnsLabel}. */
  readonly #byLabel = new SetIndex<InstanceList>();
  /** The names of the services with listed instances, by their lowercase form. */
  readonly #spellings = new SetIndex<string>();
  /** By address as {@link addressHex}. */
  readonly #byAddress = new SetIndex<Listed>();
  readonly #skipped = new SkippedKeys((skipped) => this.#log.warn(skipped, 'invalid service record skipped'));
  /** By root, once it has been listed or denied. */
  readonly #revisions = new Map<string, number>();
  #running: Promise<void> | undefined;
  #revision = 0;
  #isListed = false;
  readonly #listeners: CatalogListener[] = [];
  readonly #waiting = new Set<() => void>();

  /** The roots belong to `address` or `json` layouts, whose instances are merged. */
  constructor(
    client: CatalogStore,
    roots: string | readonly CatalogRoot[],
    log: Logger,
    { hold = {} }: { hold?: HoldOptions } = {},
  ) {
    this.#client = client;
    this.#roots = typeof roots === 'string' ? [{ root: roots }] : roots;
    this.root = this.#roots.find(({ isImplicit }) => !isImplicit)!.root;
    this.#log = log;
    this.tracker = trackFreshness('catalog', log);
    this.#reader = new CatalogReader(hold, {
      client,
      tracker: this.tracker,
      log,
      mergesLayouts: true,
      guardMs: Math.min(GUARD_MS, hold.maxMs ?? GUARD_MS),
      onChange: (settled) => this.#publish(settled),
    });
  }

  /** Undefined before {@link start}. */
  get freshness(): Freshness | undefined {
    return this.#running && this.tracker.freshness;
  }

  get holds(): HoldStatus[] {
    return this.#reader.holds;
  }

  /** The revision of the store that the copy shows; 0 before the first list. */
  get revision(): number {
    return this.#revision;
  }

  /** Calls `listener` for each change after the first list. */
  onChange(listener: CatalogListener): void {
    this.#listeners.push(listener);
  }

  /** Starts to follow the store. Further calls have no effect. */
  start(): void {
    this.#running ??= this.#run();
  }

  /** Resolves when {@link revision} is above the given one, after `timeoutMs`, or when `signal` fires. */
  async after(revision: number, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#revision > revision) return;
    const limit = new AbortController();
    const end = (): void => {
      if (this.#revision > revision || this.#stop.signal.aborted) limit.abort();
    };
    this.#waiting.add(end);
    const forget = onAbort(signal, () => limit.abort());
    await sleep(timeoutMs, limit.signal);
    this.#waiting.delete(end);
    forget();
  }

  /** Resolves after the first list, or when the copy is closed. */
  async listed(): Promise<void> {
    while (this.#revision === 0 && !this.#stop.signal.aborted) await this.after(0, LISTED_CHECK_MS, this.#stop.signal);
  }

  /** Like {@link after}, for a revision that a client knows from another agent: it may have changed no service. */
  async reach(revision: number, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    if (this.#revision >= revision) return;
    this.requestProgress();
    await this.after(revision - 1, timeoutMs, signal);
  }

  /** Asks the store for its current revision. */
  requestProgress(): void {
    this.#client.requestProgress?.();
  }

  /** Must be called when a client asks for a service, or for all. The answer waits for the promise, if there is one. */
  demand(name?: string): Promise<void> | undefined {
    return this.#reader.demand(name === undefined ? undefined : this.#listsNamed(name));
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.tracker.close();
    for (const end of this.#waiting) end();
    await Promise.all([this.#reader.close(), this.#running]);
  }

  /** Held instances fill the list of each filter separately, so a caller that filters must do it here. */
  all(filter?: InstanceFilter): Listed[] {
    return this.#reader.state.lists().flatMap((list) => list.select(filter));
  }

  /** Returns the services with this name, which is compared as DNS does. */
  named(name: string, filter?: InstanceFilter): Listed[] {
    return this.#listsNamed(name).flatMap((list) => list.select(filter));
  }

  /** Returns the names of the listed services that differ from this one at most in case. */
  spellingsOf(name: string): ReadonlySet<string> {
    return this.#spellings.get(name.toLowerCase());
  }

  instancesOf(name: string, filter?: InstanceFilter): Listed[] {
    return this.#reader.state.findList({ prefix: this.root, name })?.select(filter) ?? [];
  }

  /** Returns the usable instances of a service, with the guard for those that have no marker. */
  guarded(name: string, filter: InstanceFilter): Listed[] {
    return this.#reader.state.lists(name).flatMap((list) => list.guarded(filter));
  }

  /** Returns the services at this address, which is given as {@link addressHex}. */
  at(hex: string): Iterable<Listed> {
    return this.#byAddress.get(hex);
  }

  /** Whether a process keeps the instance registered, or did until it expired. */
  isLeased({ name, id }: Listed): boolean {
    return this.#reader.state.lists(name).some((list) => (list.instances.get(id)?.record.lease ?? '0') !== '0');
  }

  #listsNamed(name: string): InstanceList[] {
    return [...this.#byLabel.get(dnsLabel(name))];
  }

  async #run(): Promise<void> {
    const saved = await this.#reader.load(({ prefix }) => this.#roots.some(({ root }) => root === prefix));
    await Promise.all([...this.#roots.map((root) => this.#follow(root)), saved && this.#serveSaved(saved)]);
  }

  async #serveSaved(revision: number): Promise<void> {
    await this.after(0, SAVED_DELAY_MS, this.#stop.signal);
    if (this.#revision > 0 || this.#stop.signal.aborted) return;
    this.#log.warn(
      { confirmedAt: this.tracker.freshness.confirmedAt },
      'serving the saved catalog until the store responds',
    );
    this.#advance(revision);
  }

  async #follow({ root, isImplicit }: CatalogRoot): Promise<void> {
    const onDenied = (): number => {
      this.#reader.deleteAll(root);
      this.#noteRevision(root, 0);
      return DENIED_RETRY_MS;
    };
    const options: TailOptions = {
      signal: this.#stop.signal,
      tracker: this.tracker,
      source: root,
      ...(isImplicit && { onDenied }),
    };
    for await (const update of mirror(this.#client, prefixRange(root), options)) {
      if (update.kind !== 'progress') this.#reader.apply(root, root, update, this.#skipped);
      const known = update.kind === 'progress' ? (this.#revisions.get(root) ?? 0) : 0;
      this.#noteRevision(root, Math.max(update.revision, known));
    }
  }

  #noteRevision(root: string, revision: number): void {
    this.#revisions.set(root, revision);
    const newest = Math.max(...this.#revisions.values());
    if (this.#revisions.size === this.#roots.length && newest > 0) this.#advance(newest);
  }

  #advance(revision: number): void {
    this.#revision = revision;
    this.#publish(this.#reader.settle());
    this.#isListed = true;
    for (const end of this.#waiting) end();
  }

  #publish(settled: Settled): void {
    for (const list of settled.lists) {
      if (hasListed(list)) this.#spellings.add(list.name.toLowerCase(), list.name);
      else this.#spellings.delete(list.name.toLowerCase(), list.name);
      if (list.instances.size > 0) this.#byLabel.add(dnsLabel(list.name), list);
      else this.#byLabel.delete(dnsLabel(list.name), list);
    }
    for (const [before, after] of settled.changes) {
      if (before !== undefined) this.#byAddress.delete(addressHex(before.ip), before);
      if (after !== undefined) this.#byAddress.add(addressHex(after.ip), after);
    }
    if (!this.#isListed || settled.lists.length === 0) return;
    for (const listener of this.#listeners) listener(settled, this.#revision);
  }
}

function hasListed({ instances }: InstanceList): boolean {
  for (const { published } of instances.values()) if (published !== undefined) return true;
  return false;
}

/**
 * The renderer's key tree, fed by one mirror per range. All keys in a snapshot are at the same store revision, even
 * though the range watches advance independently.
 */

import type { HoldOptions } from '../../client/catalog/catalog-reader.ts';
import { describeHolds, type HoldStatus } from '../../client/catalog/report.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import { isDenial } from '../../client/kv/denial.ts';
import { readAll } from '../../client/kv/pages.ts';
import { listSmallRanges, SMALL_RANGES_MAX } from '../../client/kv/small-ranges.ts';
import type { Freshness, FreshnessTracker } from '../../client/mirror/freshness.ts';
import {
  type ListCause,
  type MirrorClient,
  mirror,
  type RangeList,
  readAndConfirm,
} from '../../client/mirror/mirror.ts';
import { describeStaleReaders, trackFreshness } from '../../client/mirror/report.ts';
import { Checkpoint } from '../../client/watch/checkpoint.ts';
import { isTransient, RosterError } from '../../core/errors.ts';
import { type ByteString, byteStringToUtf8, fromByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { type Event, EventType, type KeyValue } from '../../core/wire/messages.ts';
import { Notifier } from '../../lib/async/notifier.ts';
import type { Logger } from '../../lib/log/log.ts';
import { decodeValue } from '../../lib/text/byte-text.ts';
import { append } from '../../model/grouping.ts';
import { isReportKey } from '../../model/records/system-keys.ts';
import { describeDeletion } from '../../model/releases/deletion.ts';
import type { Values } from '../../model/releases/values.ts';
import { DeletedPrefixes } from './deleted-prefixes.ts';
import { HeldKeys } from './held-keys.ts';
import type { ChangeListener, KeyRequest, KeySource, KeySourceOptions, RewriteListener } from './key-source.ts';
import { isCleanKey, KeyTree, type TreeChange } from './key-tree.ts';
import { findDirectoryScopes, probeRange } from './narrow-scopes.ts';
import { RetainedKeys } from './retained-keys.ts';
import {
  coversKey,
  findRangesForScope,
  mergeScopes,
  type ScopeRange,
  scopeToRange,
  singleKeyToRange,
  toKeyRange,
} from './scope.ts';
import { BackingKeys, type ValueOverlay } from './stored-keys.ts';

/** Maximum number of ranges listed concurrently. */
const CONCURRENT_LISTS_MAX = 16;
/** Above this many keys, a warning reports the memory cost. The store's quota is the only hard limit. */
const KEY_COUNT_WARNING_THRESHOLD = 500_000;
/** Maximum number of checks on whether idle ranges are up to date, after which they are relisted. */
export const IDLE_PROBES_MAX = 8;
/** How long a lagging range may wait for its events before it is checked again. */
export const IDLE_PROBE_DELAY_MS = 50;

const KEY_COUNT_HINT = 'each key uses about 1 KB of memory; list more specific prefixes in `keys` to load fewer';

type ListingClient = MirrorClient & Pick<EtcdClient, 'txn'>;

interface MirrorRange extends ScopeRange {
  /** The tree includes all changes to the range up to this revision. */
  frontier: number;
  /** Revision of the last write to the range. The range's content is unchanged from here to `frontier`. */
  lastWrite: number;
  /** Number of keys in the range, including those outside the scopes. */
  count: number;
  /** Undefined until the range is loaded. */
  checkpoint: Checkpoint | undefined;
  /** Whether the key count warning has been logged. */
  toldMany: boolean;
  readonly stop: AbortController;
}

function createUnloadedRange(range: ScopeRange): MirrorRange {
  const stop = new AbortController();
  return { ...range, frontier: 0, lastWrite: 0, count: 0, checkpoint: undefined, toldMany: false, stop };
}

const isLoaded = (range: MirrorRange): boolean => range.checkpoint !== undefined;
const formatRangeId = ({ start, scopes, singleKeys }: ScopeRange): string =>
  JSON.stringify([start, scopes, singleKeys]);

/** Decodes the key, or returns undefined if it is not valid UTF-8. */
function decodeKey(key: ByteString): string | undefined {
  const text = byteStringToUtf8(key);
  return !text.includes('\ufffd') || utf8ToByteString(text) === key ? text : undefined;
}

export interface MirrorOptions extends KeySourceOptions {
  /** Log a warning for any range with more keys than this. */
  readonly keyWarningThreshold?: number;
  readonly hold?: HoldOptions | undefined;
  readonly keepsDeletedPrefixes?: boolean;
}

export class Mirror implements KeySource {
  readonly tree = new KeyTree();
  readonly #storedKeys = new BackingKeys(this.tree);
  readonly #client: ListingClient;
  readonly #log: Logger;
  readonly tracker: FreshnessTracker;
  readonly #retainedKeys: RetainedKeys;
  readonly #heldKeys: HeldKeys;
  readonly deletedPrefixes: DeletedPrefixes | undefined;
  readonly watching: boolean;
  readonly #infersScopes: boolean;
  readonly #keyWarningThreshold: number;
  readonly #listeners = new Set<ChangeListener>();
  readonly #rewriteListeners = new Set<RewriteListener>();
  readonly #activity = new Notifier();
  readonly #stopped = new AbortController();
  readonly #backgroundTasks = new Set<Promise<void>>();
  /** In key order. */
  #ranges: MirrorRange[] = [];
  #scopes: readonly string[] = [];
  #singleKeys: readonly string[] = [];
  readonly #directoryScopes = new Set<string>();
  #pendingProbes = 0;
  /** Whether the tree may have saved instances outside all scopes, for templates that have yet to request them. */
  #hasUnrequestedKeys: boolean;

  constructor(client: ListingClient, log: Logger, options: MirrorOptions) {
    this.#keyWarningThreshold = options.keyWarningThreshold ?? KEY_COUNT_WARNING_THRESHOLD;
    this.#client = client;
    this.#log = log;
    this.tracker = trackFreshness('renderer', log);
    const keys = {
      scopes: () => [...this.#scopes, ...this.#singleKeys],
      under: (scope: string) => this.#storedKeys.keysUnder(scope),
      release: (released: readonly string[]) => this.#release(released),
    };
    this.#retainedKeys = new RetainedKeys(keys);
    const onChange = (changes: readonly TreeChange[]): void => this.#publish(changes, this.#findNewestRevision());
    const { tracker, tree } = this;
    this.#heldKeys = new HeldKeys(options.hold ?? {}, {
      client,
      tracker,
      log,
      tree,
      stored: this.#storedKeys,
      onChange,
    });
    this.watching = options.watch;
    this.#infersScopes = options.infersScopes ?? false;
    this.#hasUnrequestedKeys = this.#infersScopes;
    if (!options.keepsDeletedPrefixes) return;
    this.deletedPrefixes = new DeletedPrefixes({
      client,
      tracker,
      log,
      stored: this.#storedKeys,
      watching: this.watching,
      findRanges: (scopes) => this.#findRanges(scopes),
      reach: (revision, signal) => this.#catchUp(revision, signal),
      fill: (range, values) => this.#fill(range, values),
      release: (deleted) => onChange(deleted.flatMap((key) => this.#delete(key) ?? [])),
    });
    this.#spawn(this.deletedPrefixes.run(this.#stopped.signal));
  }

  get holds(): HoldStatus[] {
    return this.#heldKeys.holds;
  }

  get freshness(): Freshness | undefined {
    const { freshness, isActive } = this.tracker;
    // Even a template without keys waits for the release records, which share the tracker.
    const isBlocked = isActive && freshness.state === 'stale';
    return isBlocked || this.#ranges.length + this.#pendingProbes > 0 ? freshness : undefined;
  }

  get retainedKeys(): number {
    return this.#retainedKeys.size;
  }

  get trouble(): string | undefined {
    const { size } = this.#retainedKeys;
    const count = `${size} ${size === 1 ? 'key' : 'keys'}`;
    const retained = `the rendered files still use ${count} lost when the cluster was restored or rebuilt`;
    const problem = describeStaleReaders({ renderer: this.freshness }) ?? (size > 0 ? retained : undefined);
    const deletions = this.deletedPrefixes?.deletions.map(describeDeletion) ?? [];
    return [problem, ...deletions, describeHolds(this.holds)].filter(Boolean).join('. ') || undefined;
  }

  /** `listener` is called synchronously with all the changes from each revision that modifies the tree. */
  onChange(listener: ChangeListener): void {
    this.#listeners.add(listener);
  }

  onRewrite(listener: RewriteListener): void {
    this.#rewriteListeners.add(listener);
  }

  withStoredKeys(stored: KeyTree): KeyTree {
    return stored;
  }

  /** Sets the scopes to load. Unchanged ranges stay loaded; keys outside all scopes are dropped. */
  setScopes(scopes: Iterable<string>, singleKeys: readonly string[] = []): void {
    const previous = new Map(this.#ranges.map((range) => [formatRangeId(range), range]));
    this.#scopes = [...new Set(scopes)];
    this.#singleKeys = singleKeys;
    // Inferred scopes come and go, so this set would otherwise grow without limit.
    const requested = new Set(this.#scopes);
    for (const scope of this.#directoryScopes) if (!requested.has(scope)) this.#directoryScopes.delete(scope);
    this.#ranges = mergeScopes(this.#scopes, this.#directoryScopes, singleKeys).map(
      (range) => previous.get(formatRangeId(range)) ?? createUnloadedRange(range),
    );
    // Ranges that are kept are deleted from the map, leaving only the removed ones.
    const added = this.#ranges.filter((range) => !previous.delete(formatRangeId(range)));
    const removed = [...previous.values()];
    for (const range of removed) {
      range.stop.abort();
      this.tracker.forget(range);
    }
    this.#dropUncovered(removed.flatMap((range) => this.#listStoredKeys(range)));
    if (removed.length > 0) this.deletedPrefixes?.recheck();
    if (this.watching && added.length > 0) this.#spawn(this.#load(added));
  }

  dropUnrequested(): void {
    if (this.#hasUnrequestedKeys) this.#dropUncovered(this.#storedKeys.keysUnder(''));
    this.#hasUnrequestedKeys = false;
  }

  /** In watch mode, waits for an unreachable store. */
  async findRefusal({ path, isDirectory }: KeyRequest, signal: AbortSignal): Promise<Error | undefined> {
    const range = isDirectory ? scopeToRange(path, true) : singleKeyToRange(path);
    const probe = () => probeRange(this.#client, range, signal);
    const options = { signal, tracker: this.tracker, source: range, isFatal: () => true };
    this.#pendingProbes++;
    try {
      await (this.watching ? readAndConfirm(options, probe) : probe());
      signal.throwIfAborted();
      return undefined;
    } catch (error) {
      if (error instanceof RosterError && !isTransient(error)) return error;
      throw error;
    } finally {
      this.#pendingProbes--;
      this.tracker.forget(range);
    }
  }

  async load(path: string, signal: AbortSignal): Promise<void> {
    while (!this.#findRanges([path]).every(isLoaded)) {
      signal.throwIfAborted();
      await this.#awaitRanges(signal);
    }
  }

  /** Relists all ranges at one revision. Rejects if the store is unreachable. */
  async refresh(signal: AbortSignal): Promise<void> {
    try {
      await this.#list(this.#ranges, signal);
      // The confirmation never expires, because a failure of the next poll is reported anyway.
      this.tracker.confirm(this, Number.POSITIVE_INFINITY);
    } catch (error) {
      if (!signal.aborted) this.tracker.fail(this, error);
      throw error;
    }
  }

  revisionOf(scopes: readonly string[]): number | undefined {
    const ranges = this.#findRanges(scopes);
    const newest = Math.max(0, ...ranges.map((range) => range.lastWrite));
    if (ranges.some((range) => !isLoaded(range) || range.frontier < newest)) return undefined;
    if (this.deletedPrefixes?.isPending(ranges)) return undefined;
    return ranges.length === 0 ? 0 : Math.min(...ranges.map((range) => range.frontier));
  }

  /**
   * Calls `use` with the tree once all keys in `scopes` are loaded and at the same store revision. Rejects when
   * `signal` aborts, or if the store is unreachable while the ranges are at different revisions.
   */
  async snapshot<T>(
    scopes: readonly string[],
    signal: AbortSignal,
    use: (tree: KeyTree, revision: number) => T,
  ): Promise<T> {
    for (let fences = 0; ;) {
      signal.throwIfAborted();
      const revision = this.revisionOf(scopes);
      if (revision !== undefined) return use(this.tree, revision);
      const ranges = this.#findRanges(scopes);
      if (!ranges.every(isLoaded)) {
        await this.#awaitRanges(signal);
        continue;
      }
      if (this.deletedPrefixes?.isPending(ranges)) {
        await this.deletedPrefixes.settle(signal);
        continue;
      }
      const newest = Math.max(...ranges.map((range) => range.lastWrite));
      const behind = ranges.filter((range) => range.frontier < newest);
      if (fences++ < IDLE_PROBES_MAX) await this.#probeIdleRanges(behind, signal);
      else await this.#list(ranges, signal);
    }
  }

  /** Resolves when the tree includes all store changes up to `revision`. Rejects if the store is unreachable. */
  async reach(revision: number, signal: AbortSignal): Promise<void> {
    await this.#catchUp(revision, signal);
    await this.deletedPrefixes?.settle(signal);
  }

  async #catchUp(revision: number, signal: AbortSignal): Promise<void> {
    for (let fences = 0; ;) {
      signal.throwIfAborted();
      const behind = this.#ranges.filter((range) => range.frontier < revision);
      if (behind.length === 0) return;
      // Usually the events are already in flight.
      if (this.watching) await this.#activity.next({ signal, timeoutMs: IDLE_PROBE_DELAY_MS });
      if (this.watching && !behind.every(isLoaded)) continue;
      if (this.watching && fences++ < IDLE_PROBES_MAX) await this.#probeIdleRanges(behind, signal);
      else await this.#list(behind, signal);
    }
  }

  /** Atomically replaces or removes the overlay for the keys under `prefix`. */
  setOverlay(prefix: string, overlay: ValueOverlay | undefined): void {
    this.#publish(this.#storedKeys.replace(prefix, overlay), this.#findNewestRevision());
  }

  /** Stops all watches. Resolves when all background work has finished. */
  async close(): Promise<void> {
    this.#stopped.abort();
    for (const range of this.#ranges) range.stop.abort();
    await Promise.all([...this.#backgroundTasks, this.#heldKeys.close()]);
    this.tracker.close();
    this.#retainedKeys.close();
  }

  async #awaitRanges(signal: AbortSignal): Promise<void> {
    if (this.watching || !this.#infersScopes) await this.#activity.next({ signal });
    else
      await this.#list(
        this.#ranges.filter((range) => !isLoaded(range)),
        signal,
      );
  }

  #listStoredKeys(range: ScopeRange): string[] {
    // A directory's range excludes the key with the same name, which may have its own range.
    const isInRange = (key: string): boolean => !range.scopes.includes(key) || utf8ToByteString(key) >= range.start;
    return [
      ...range.scopes.flatMap((scope) => this.#storedKeys.keysUnder(scope)).filter(isInRange),
      ...range.singleKeys.filter((key) => this.#storedKeys.has(key)),
    ];
  }

  #dropUncovered(keys: readonly string[]): void {
    const dropped = keys.flatMap((key) => {
      if (this.#findRange(key) !== undefined) return [];
      this.#heldKeys.forget(key);
      return this.#delete(key) ?? [];
    });
    this.#publish(dropped, 0);
  }

  #findNewestRevision(): number {
    return Math.max(0, ...this.#ranges.map(({ frontier }) => frontier));
  }

  #release(keys: readonly string[]): void {
    if (keys.length > 0)
      this.#log.info(
        { keys: keys.length },
        'dropping cached keys that were lost when the cluster was restored or rebuilt',
      );
    const byRange = new Map<MirrorRange, string[]>();
    for (const key of keys) append(byRange, this.#findRange(key)!, key);
    const changes = [...byRange].flatMap(([range, lost]) => this.#deleteOrDefer(range, lost));
    this.#publish(changes, this.#findNewestRevision());
  }

  #spawn(work: Promise<void>): void {
    const tracked = work.finally(() => this.#backgroundTasks.delete(tracked));
    this.#backgroundTasks.add(tracked);
  }

  #findRange(key: string): MirrorRange | undefined {
    return findRangesForScope(this.#ranges, key).find((range) => coversKey(range, key));
  }

  #findRanges(scopes: readonly string[]): MirrorRange[] {
    return [...new Set(scopes.flatMap((scope) => findRangesForScope(this.#ranges, scope)))];
  }

  /** Lists new ranges at one revision, retrying until it succeeds, and then watches each of them. */
  async #load(ranges: readonly MirrorRange[]): Promise<void> {
    const { signal } = this.#stopped;
    const requested = (): MirrorRange[] => ranges.filter((range) => !range.stop.signal.aborted);
    await readAndConfirm({ signal, tracker: this.tracker, source: ranges }, () => this.#list(requested(), signal));
    for (const range of requested()) {
      this.tracker.confirm(range);
      this.#spawn(this.#watch(range));
    }
    this.tracker.forget(ranges);
  }

  async #watch(range: MirrorRange): Promise<void> {
    const { signal } = range.stop;
    const options = { signal, tracker: this.tracker, source: range, from: range.checkpoint, isGrouped: true };
    for await (const update of mirror(this.#client, toKeyRange(range), options)) {
      if (signal.aborted) return;
      if (update.kind === 'events') this.#applyEvents(range, update.events, update.revision);
      else if (update.kind === 'progress') this.#advance(range, update.revision);
      else {
        if (update.cause === 'gap')
          this.#log.info({}, 'the watch revision has been compacted; reloaded all watched keys');
        range.checkpoint = update.checkpoint;
        // A concurrent list may have returned a newer revision.
        if (update.cause !== 'reset' && range.frontier > update.revision) continue;
        this.#publish(
          [...this.#replaceRangeKeys(range, update, update.cause), ...this.#heldKeys.settle()],
          update.revision,
        );
        this.#activity.notify();
      }
    }
  }

  #applyEvents(range: MirrorRange, events: readonly Event[], revision: number): void {
    // A concurrent list already included this revision.
    if (revision <= range.frontier) return;
    const changes: TreeChange[] = [];
    const deletedKeys: string[] = [];
    for (const { type, kv } of events) {
      if (kv === undefined) continue;
      const deleted = type === EventType.values.DELETE;
      if (deleted) range.count--;
      else if (kv.create_revision === kv.mod_revision) range.count++;
      const key = this.#toTreeKey(range, kv.key);
      if (key === undefined) continue;
      if (deleted) this.#heldKeys.delete(key);
      else this.#heldKeys.put(key, kv);
      if (deleted) deletedKeys.push(key);
      const change = deleted ? undefined : this.#set(range, key, kv);
      if (change !== undefined) changes.push(change);
    }
    const deletions = this.#deleteOrDefer(range, deletedKeys);
    range.lastWrite = revision;
    this.#advance(range, revision);
    const published = [...changes, ...deletions, ...this.#heldKeys.settle()];
    this.#publish(published, revision);
    const changed = new Set(published.map(({ key }) => key));
    const written = events.flatMap(({ kv }) => (kv === undefined ? [] : byteStringToUtf8(kv.key)));
    const rewritten = written.filter((key) => !changed.has(key) && !isReportKey(key));
    if (rewritten.length > 0) this.#publishRewrites(rewritten);
  }

  #set(range: MirrorRange, key: string, { value, lease }: KeyValue): TreeChange | undefined {
    this.deletedPrefixes?.notePut(range, key);
    this.#retainedKeys.confirm(key, lease !== 0n);
    return this.#storedKeys.set(key, decodeValue(value));
  }

  #fill(range: ScopeRange, values: Values): string[] {
    const added: string[] = [];
    const changes: TreeChange[] = [];
    for (const [raw, value] of values) {
      const key = this.#toTreeKey(range, raw);
      // The range may have been dropped during the lookup.
      if (key === undefined || this.#findRange(key) !== range || this.#storedKeys.has(key)) continue;
      added.push(key);
      const change = this.#storedKeys.set(key, decodeValue(fromByteString(value)));
      if (change !== undefined) changes.push(change);
    }
    this.#publish(changes, this.#findNewestRevision());
    return added;
  }

  /** Instances and other leased keys are expected to disappear, so they are never deferred. */
  #deleteOrDefer(range: MirrorRange, keys: readonly string[]): TreeChange[] {
    const isEphemeral = (key: string): boolean => this.#retainedKeys.isLeased(key) || this.#heldKeys.isTracked(key);
    const permanent = keys.filter((key) => !isEphemeral(key));
    const changes = keys.filter(isEphemeral).flatMap((key) => this.#delete(key) ?? []);
    const due = this.deletedPrefixes?.defer(range, permanent) ?? permanent;
    return changes.concat(due.flatMap((key) => this.#delete(key) ?? []));
  }

  #delete(key: string): TreeChange | undefined {
    this.deletedPrefixes?.forget(key);
    this.#retainedKeys.forget(key);
    return this.#storedKeys.delete(key);
  }

  #advance(range: MirrorRange, revision: number): void {
    range.frontier = Math.max(range.frontier, revision);
    this.#activity.notify();
  }

  /** Decodes the key, or returns undefined if it does not belong in the tree. */
  #toTreeKey(range: ScopeRange, raw: ByteString): string | undefined {
    const key = decodeKey(raw);
    // Otherwise, a template that reads every key would be re-rendered endlessly by its own status reports.
    if (key !== undefined && isReportKey(key)) return undefined;
    if (key === undefined || !isCleanKey(key)) {
      this.#log.debug({ key: key ?? raw }, 'ignoring a key that is not valid UTF-8 or not a normalized path');
      return undefined;
    }
    return coversKey(range, key) ? key : undefined;
  }

  #publish(changes: readonly TreeChange[], revision: number): void {
    if (changes.length > 0) for (const listener of this.#listeners) listener(changes, revision);
  }

  #publishRewrites(keys: readonly string[] | undefined): void {
    for (const listener of this.#rewriteListeners) listener(keys);
  }

  /**
   * Lists the ranges, narrowing any that the user cannot read in full. In watch mode, the narrowed ranges are loaded
   * separately.
   */
  async #list(ranges: readonly MirrorRange[], signal: AbortSignal): Promise<void> {
    // A concurrent list may narrow the same scopes.
    const narrowed = new Set(this.#directoryScopes);
    try {
      await this.#listAtOneRevision(ranges, signal);
    } catch (error) {
      if (!isDenial(error)) throw error;
      const scopes = await findDirectoryScopes(
        this.#client,
        ranges.flatMap((range) => range.scopes),
        signal,
      );
      if (scopes.every((scope) => narrowed.has(scope))) throw error;
      for (const scope of scopes) this.#directoryScopes.add(scope);
      this.setScopes(this.#scopes, this.#singleKeys);
      await this.#list(this.watching ? ranges.filter(({ stop }) => !stop.signal.aborted) : this.#ranges, signal);
    }
  }

  /** Lists `ranges` at one revision and updates the tree. Publishes only actual changes. */
  async #listAtOneRevision(ranges: readonly MirrorRange[], signal: AbortSignal): Promise<void> {
    await this.#heldKeys.load((key) => this.#hasUnrequestedKeys || this.#findRange(key) !== undefined);
    const lists: { range: MirrorRange; list: RangeList; isReset: boolean }[] = [];
    let revision = 0;
    while (lists.length < ranges.length) {
      // The first list pins the revision for the rest.
      const next = ranges.slice(lists.length, lists.length + (revision === 0 ? 1 : SMALL_RANGES_MAX));
      const small = await listSmallRanges(this.#client, next.map(toKeyRange), revision, { signal });
      for (let first = 0; first < next.length; first += CONCURRENT_LISTS_MAX) {
        const group = next.slice(first, first + CONCURRENT_LISTS_MAX);
        const listing = group.map((range, at) => this.#listRange(range, small[first + at], revision, signal));
        lists.push(...(await Promise.all(listing)));
      }
      revision = lists[0]?.list.revision ?? 0;
    }
    const changes = lists.flatMap(({ range, list, isReset }) => {
      // The range may have been dropped, or its watch may be ahead of the list.
      if (range.stop.signal.aborted || (!isReset && range.frontier > revision)) return [];
      const found = this.#replaceRangeKeys(range, list, isReset ? 'reset' : 'start');
      // A running watch keeps its own checkpoint up to date.
      if (!this.watching || !isLoaded(range)) range.checkpoint = new Checkpoint(this.#client, toKeyRange(range), list);
      return found;
    });
    this.#publish([...changes, ...this.#heldKeys.settle()], revision);
    this.#activity.notify();
  }

  async #listRange(
    range: MirrorRange,
    listed: RangeList | undefined,
    revision: number,
    signal: AbortSignal,
  ): Promise<{ range: MirrorRange; list: RangeList; isReset: boolean }> {
    const { frontier, count, checkpoint } = range;
    const list = listed ?? (await readAll(this.#client, toKeyRange(range), { revision, signal }));
    const isSuspect = list.revision < frontier || list.kvs.length < count;
    return { range, list, isReset: isSuspect && (await checkpoint?.findReset(signal)) !== undefined };
  }

  /** Replaces a range's keys with those in the list, and returns the changes to the tree. */
  #replaceRangeKeys(range: MirrorRange, { kvs, revision }: RangeList, cause: ListCause): TreeChange[] {
    const changes: TreeChange[] = [];
    const seen = new Map<string, KeyValue>();
    let isReset = cause === 'reset';
    for (const kv of kvs) {
      const key = this.#toTreeKey(range, kv.key);
      if (key === undefined) continue;
      seen.set(key, kv);
      const change = this.#set(range, key, kv);
      if (change === undefined) continue;
      changes.push(change);
      // An old write that is missing from the tree must come from a different history, even if the revision was bumped.
      isReset ||= kv.mod_revision <= range.frontier;
    }
    const isMissing = (key: string): boolean => !seen.has(key) && !this.tree.node(key)?.isHeld;
    const missing = this.#listStoredKeys(range).filter(isMissing);
    const unmarked = missing.filter((key) => !this.#heldKeys.isMarked(key));
    if (isReset) this.#retainedKeys.retainAfterReset(unmarked);
    else if (cause === 'gap') this.#retainedKeys.retainAfterGap(unmarked);
    const isNewHistory = this.#heldKeys.beginList(revision, !isLoaded(range), isReset);
    for (const [key, kv] of seen) this.#heldKeys.put(key, kv, isNewHistory);
    for (const key of missing) this.#heldKeys.delete(key);
    for (const key of missing) if (this.#retainedKeys.has(key)) this.deletedPrefixes?.forget(key);
    const deleted = missing.filter((key) => !this.#retainedKeys.has(key));
    for (const change of this.#deleteOrDefer(range, deleted)) changes.push(change);
    this.deletedPrefixes?.noteList(range, !isLoaded(range));
    if (seen.size > this.#keyWarningThreshold && !range.toldMany) {
      range.toldMany = true;
      const prefixes = range.scopes.map((scope) => scope || '/').join(', ');
      this.#log.warn(
        { keys: seen.size },
        `more than ${this.#keyWarningThreshold} keys under ${prefixes}: ${KEY_COUNT_HINT}`,
      );
    }
    range.count = kvs.length;
    range.frontier = revision;
    // A list does not show deletions, so the last write may have been at any revision up to this one.
    range.lastWrite = revision;
    if (this.watching && isLoaded(range)) this.#publishRewrites(undefined);
    return changes;
  }

  /** Checks whether anything has been written to idle ranges. Those without writes advance to the current revision. */
  async #probeIdleRanges(ranges: readonly MirrorRange[], signal: AbortSignal): Promise<void> {
    let revision = 0;
    for (const range of ranges) {
      const { frontier, count } = range;
      const response = await this.#client.range(
        { ...toKeyRange(range), revision, min_mod_revision: frontier + 1, keys_only: true, limit: 1 },
        { signal },
      );
      revision ||= response.header?.revision ?? 0;
      // Any later write either leaves a key with a newer mod_revision or reduces the key count.
      const unchanged = response.kvs.length === 0 && response.count === count;
      if (unchanged && range.frontier === frontier) this.#advance(range, revision);
      else if (!unchanged && range.frontier < revision) {
        await this.#activity.next({ signal, timeoutMs: IDLE_PROBE_DELAY_MS });
      }
    }
  }
}

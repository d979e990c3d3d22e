/**
 * A local copy of the watched keys: lists them at one revision and applies the watch events after it. All keys of a
 * snapshot are at the same revision of the store. The client handles lost connections.
 */
import type { EtcdClient } from '../../client/api.ts';
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { type ByteString, byteStringToUtf8, fromByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { type Event, EventType, type KeyValue } from '../../core/wire/messages.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { Backoff, sleep } from '../../lib/host/wait.ts';
import { isReport } from '../../model/prefixes.ts';
import { valueText } from '../../lib/text/byte-text.ts';
import { Activity } from './activity.ts';
import type { ChangeListener, KeySource } from './key-source.ts';
import { type Change, isCleanKey, KeyTree } from './key-tree.ts';
import { inScope, mergeScopes, rangesWith, type ScopeRange } from './scope.ts';
import { StoreContact } from './store-contact.ts';
import { StoredKeys, type Values } from './stored-keys.ts';

/** Keys per page of a list. Reduced if a page is too large for one message. */
export const LIST_PAGE_KEYS = 1_000;
/** Limit on the ranges that are listed concurrently. */
const LISTS_AT_ONCE = 16;
/** With more keys, a warning says what they cost. The quota of the store is the only limit. */
const MANY_KEYS = 500_000;
/** Delay before a failed list or watch is retried; doubles from the minimum to the maximum. */
export const RETRY_MIN_MS = 100;
export const RETRY_MAX_MS = 5_000;
/** Limit on checks whether quiet ranges are up to date. After that, they are listed again. */
export const FENCES_MAX = 8;
/** Time for a range that is behind to receive its events, before it is checked again. */
export const FENCE_PAUSE_MS = 50;

const MANY_KEYS_ADVICE = 'each takes about 1 KB of memory; request fewer in `keys` if the templates do not need them';

interface MirrorRange extends ScopeRange {
  /** The tree includes all changes of the range up to this revision. */
  frontier: number;
  /** Revision of the last write to the range. From here to `frontier`, the content of the range is the same. */
  lastWrite: number;
  /** Number of keys in the range, including those outside the scopes. */
  count: number;
  loaded: boolean;
  /** Whether the log has said that there are many keys. */
  toldMany: boolean;
  readonly stop: AbortController;
}

function unloaded({ start, end, scopes }: ScopeRange): MirrorRange {
  const stop = new AbortController();
  return { start, end, scopes, frontier: 0, lastWrite: 0, count: 0, loaded: false, toldMany: false, stop };
}

const nameOf = ({ scopes }: ScopeRange): string => JSON.stringify(scopes);

/** Returns the key as text, or undefined if it is not UTF-8. */
function keyText(key: ByteString): string | undefined {
  const text = byteStringToUtf8(key);
  return !text.includes('\ufffd') || utf8ToByteString(text) === key ? text : undefined;
}

export class Mirror implements KeySource {
  readonly tree = new KeyTree();
  readonly #stored = new StoredKeys(this.tree);
  readonly #client: EtcdClient;
  readonly #log: Logger;
  readonly #contact: StoreContact;
  readonly watching: boolean;
  readonly #manyKeys: number;
  readonly #listeners = new Set<ChangeListener>();
  readonly #activity = new Activity();
  readonly #stopped = new AbortController();
  readonly #work = new Set<Promise<void>>();
  /** In key order. */
  #ranges: MirrorRange[] = [];

  /**
   * With `watch`, ranges are loaded and followed automatically. Otherwise, {@link refresh} lists them. A range with more
   * than `manyKeys` is worth a warning.
   */
  constructor(client: EtcdClient, log: Logger, options: { watch: boolean; manyKeys?: number }) {
    this.#manyKeys = options.manyKeys ?? MANY_KEYS;
    this.#client = client;
    this.#log = log;
    this.#contact = new StoreContact(log);
    this.watching = options.watch;
  }

  get trouble(): string | undefined {
    return this.#contact.trouble;
  }

  /** `listener` is called synchronously after each revision that changed something, with all of its changes. */
  onChange(listener: ChangeListener): void {
    this.#listeners.add(listener);
  }

  /** Sets the scopes to load. Unchanged ranges stay loaded; keys outside all scopes are dropped. */
  setScopes(scopes: Iterable<string>): void {
    const before = new Map(this.#ranges.map((range) => [nameOf(range), range]));
    this.#ranges = mergeScopes(scopes).map((range) => before.get(nameOf(range)) ?? unloaded(range));
    // Ranges that are kept leave the map.
    const added = this.#ranges.filter((range) => !before.delete(nameOf(range)));
    const gone = [...before.values()];
    for (const range of gone) range.stop.abort();
    const dropped: Change[] = [];
    for (const scope of gone.flatMap((range) => range.scopes)) {
      for (const key of this.#stored.under(scope)) {
        if (this.#rangeOf(key) !== undefined) continue;
        const change = this.#stored.delete(key);
        if (change !== undefined) dropped.push(change);
      }
    }
    this.#publish(dropped, 0);
    if (this.watching && added.length > 0) this.#spawn(this.#load(added));
  }

  /** Lists all ranges again at one revision. Rejects if the store does not answer. */
  async refresh(signal: AbortSignal): Promise<void> {
    await this.#list(this.#ranges, signal);
  }

  revisionOf(scopes: readonly string[]): number | undefined {
    const ranges = this.#rangesOf(scopes);
    const newest = Math.max(0, ...ranges.map((range) => range.lastWrite));
    if (ranges.some((range) => !range.loaded || range.frontier < newest)) return undefined;
    return ranges.length === 0 ? 0 : Math.min(...ranges.map((range) => range.frontier));
  }

  /**
   * Calls `use` with the tree when all keys of `scopes` are loaded and show the same revision of the store. Rejects
   * when `signal` fires, or if the store does not answer while ranges show different revisions.
   */
  async snapshot<T>(
    scopes: readonly string[],
    signal: AbortSignal,
    use: (tree: KeyTree, revision: number) => T,
  ): Promise<T> {
    for (let fences = 0; ; ) {
      signal.throwIfAborted();
      const revision = this.revisionOf(scopes);
      if (revision !== undefined) return use(this.tree, revision);
      const ranges = this.#rangesOf(scopes);
      if (ranges.some((range) => !range.loaded)) {
        await this.#activity.next(signal);
        continue;
      }
      const newest = Math.max(...ranges.map((range) => range.lastWrite));
      const behind = ranges.filter((range) => range.frontier < newest);
      if (fences++ < FENCES_MAX) await this.#fence(behind, signal);
      else await this.#list(ranges, signal);
    }
  }

  /** Resolves when the tree includes all changes of the store up to `revision`. Rejects if the store does not answer. */
  async reach(revision: number, signal: AbortSignal): Promise<void> {
    for (let fences = 0; ; ) {
      signal.throwIfAborted();
      const behind = this.#ranges.filter((range) => range.frontier < revision);
      if (behind.length === 0) return;
      // Most often, the events are on their way.
      if (this.watching) await Promise.race([this.#activity.next(signal), sleep(FENCE_PAUSE_MS, signal)]);
      if (this.watching && behind.some((range) => !range.loaded)) continue;
      if (this.watching && fences++ < FENCES_MAX) await this.#fence(behind, signal);
      else await this.#list(behind, signal);
    }
  }

  /** Shows `values` in place of all keys below `prefix`, or the keys again without them. All at once. */
  replace(prefix: string, values: Values | undefined): void {
    this.#publish(this.#stored.replace(prefix, values), Math.max(0, ...this.#ranges.map(({ frontier }) => frontier)));
  }

  /** Stops all watches. Resolves when all background work has ended. */
  async close(): Promise<void> {
    this.#stopped.abort();
    for (const range of this.#ranges) range.stop.abort();
    await Promise.all(this.#work);
    this.#contact.close();
  }

  #spawn(work: Promise<void>): void {
    const tracked = work.finally(() => this.#work.delete(tracked));
    this.#work.add(tracked);
  }

  #rangeOf(key: string): MirrorRange | undefined {
    return rangesWith(this.#ranges, key).find((range) => range.scopes.some((scope) => inScope(scope, key)));
  }

  #rangesOf(scopes: readonly string[]): MirrorRange[] {
    return [...new Set(scopes.flatMap((scope) => rangesWith(this.#ranges, scope)))];
  }

  /** Lists new ranges at one revision, retrying until it succeeds, and then follows each of them. */
  async #load(ranges: MirrorRange[]): Promise<void> {
    const signal = this.#stopped.signal;
    const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
    while (!signal.aborted) {
      const live = ranges.filter((range) => !range.stop.signal.aborted);
      if (live.length === 0) return;
      try {
        await this.#list(live, signal);
        for (const range of live) this.#spawn(this.#follow(range));
        return;
      } catch (error) {
        if (signal.aborted) return;
        const retryMs = backoff.next();
        this.#log.warn({ error: messageOf(error), retryMs }, 'cannot list the keys; retrying');
        await sleep(retryMs, signal);
      }
    }
  }

  async #follow(range: MirrorRange): Promise<void> {
    const signal = range.stop.signal;
    const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
    let listed = true;
    while (!signal.aborted) {
      try {
        if (!listed) await this.#list([range], signal);
        listed = false;
        const watch = this.#client.watch(fromByteString(range.start), {
          rangeEnd: fromByteString(range.end),
          start_revision: range.frontier + 1,
          progress_notify: true,
          signal,
          onCreated: () => this.#contact.answered(),
          onUnreachable: (error) => this.#contact.lost(error),
        });
        for await (const item of watch) {
          if (signal.aborted) return;
          backoff.reset();
          if (item.kind === 'events') this.#applyEvents(range, item.events, item.revision);
          else if (item.kind === 'progress') this.#advance(range, item.revision);
          else
            this.#log.info(
              { compactRevision: item.compactRevision },
              'the store has compacted the revisions that the watch needs; listing the keys again',
            );
        }
      } catch (error) {
        if (signal.aborted) return;
        this.#log.warn({ error: messageOf(error) }, 'watch failed; listing the keys again');
      }
      await sleep(backoff.next(), signal);
    }
  }

  #applyEvents(range: MirrorRange, events: readonly Event[], revision: number): void {
    // A list made in the meantime already includes this revision.
    if (revision <= range.frontier) return;
    const changes: Change[] = [];
    for (const { type, kv } of events) {
      if (kv === undefined) continue;
      const deleted = type === EventType.values.DELETE;
      if (deleted) range.count--;
      else if (kv.create_revision === kv.mod_revision) range.count++;
      const key = this.#keyIn(range, kv.key);
      if (key === undefined) continue;
      const change = deleted ? this.#stored.delete(key) : this.#stored.set(key, valueText(kv.value));
      if (change !== undefined) changes.push(change);
    }
    range.lastWrite = revision;
    this.#advance(range, revision);
    this.#publish(changes, revision);
  }

  #advance(range: MirrorRange, revision: number): void {
    range.frontier = Math.max(range.frontier, revision);
    this.#activity.tell();
  }

  /** Returns the key as text, or undefined if it does not belong in the tree. */
  #keyIn(range: MirrorRange, raw: ByteString): string | undefined {
    const key = keyText(raw);
    // A template that reads every key would otherwise change the state that is published about it, without end.
    if (key !== undefined && isReport(key)) return undefined;
    if (key === undefined || !isCleanKey(key)) {
      this.#log.debug({ key: key ?? raw }, 'ignoring a key that is not UTF-8 or not a clean path');
      return undefined;
    }
    return range.scopes.some((scope) => inScope(scope, key)) ? key : undefined;
  }

  #publish(changes: readonly Change[], revision: number): void {
    if (changes.length > 0) for (const listener of this.#listeners) listener(changes, revision);
  }

  /** Lists `ranges` at one revision and updates the tree. Publishes only real differences. */
  async #list(ranges: readonly MirrorRange[], signal: AbortSignal): Promise<void> {
    let revision = 0;
    const lists: KeyValue[][] = [];
    while (lists.length < ranges.length) {
      // The first list chooses the revision for the others.
      const next = ranges.slice(lists.length, lists.length + (revision === 0 ? 1 : LISTS_AT_ONCE));
      for (const list of await Promise.all(next.map((range) => this.#pages(range, revision, signal)))) {
        revision = list.revision;
        lists.push(list.kvs);
      }
    }
    const changes: Change[] = [];
    ranges.forEach((range, index) => {
      // The watch may be ahead of the list, or the range may have been dropped.
      if (range.stop.signal.aborted || (range.loaded && range.frontier > revision)) return;
      this.#replace(range, lists[index]!, revision, changes);
    });
    this.#publish(changes, revision);
    this.#activity.tell();
  }

  #replace(range: MirrorRange, kvs: readonly KeyValue[], revision: number, changes: Change[]): void {
    const seen = new Set<string>();
    for (const kv of kvs) {
      const key = this.#keyIn(range, kv.key);
      if (key === undefined) continue;
      seen.add(key);
      const change = this.#stored.set(key, valueText(kv.value));
      if (change !== undefined) changes.push(change);
    }
    for (const scope of range.scopes) {
      for (const key of this.#stored.under(scope)) {
        const change = seen.has(key) ? undefined : this.#stored.delete(key);
        if (change !== undefined) changes.push(change);
      }
    }
    if (seen.size > this.#manyKeys && !range.toldMany) {
      range.toldMany = true;
      const below = range.scopes.map((scope) => scope || '/').join(', ');
      this.#log.warn({ keys: seen.size }, `more than ${this.#manyKeys} keys below ${below}: ${MANY_KEYS_ADVICE}`);
    }
    range.count = kvs.length;
    range.frontier = revision;
    // A list does not show deletions, so the last write may have been at any revision up to this one.
    range.lastWrite = revision;
    range.loaded = true;
  }

  async #pages(
    range: ScopeRange,
    atRevision: number,
    signal: AbortSignal,
  ): Promise<{ kvs: KeyValue[]; revision: number }> {
    const kvs: KeyValue[] = [];
    let limit = LIST_PAGE_KEYS;
    let revision = atRevision;
    let key = range.start;
    for (;;) {
      try {
        const page = await this.#client.range({ key, range_end: range.end, limit, revision }, { signal });
        this.#contact.answered();
        if (revision === 0) revision = page.header?.revision ?? 0;
        for (const kv of page.kvs) kvs.push(kv);
        const last = page.kvs.at(-1);
        if (!page.more || last === undefined) return { kvs, revision };
        key = `${last.key}\0`;
      } catch (error) {
        if (error instanceof RosterError && error.kind === 'unreachable' && !signal.aborted) this.#contact.lost(error);
        const tooLarge = error instanceof RosterError && error.status === GrpcStatus.RESOURCE_EXHAUSTED;
        if (!tooLarge || limit === 1) throw error;
        limit = Math.ceil(limit / 4);
      }
    }
  }

  /** Asks the store whether anything was written to quiet ranges. If not, they advance to the current revision. */
  async #fence(ranges: readonly MirrorRange[], signal: AbortSignal): Promise<void> {
    let revision = 0;
    for (const range of ranges) {
      const { frontier, count } = range;
      const answer = await this.#client.range(
        { key: range.start, range_end: range.end, revision, min_mod_revision: frontier + 1, keys_only: true, limit: 1 },
        { signal },
      );
      revision ||= answer.header?.revision ?? 0;
      // Every later write leaves a key with a newer mod_revision, or one key fewer.
      const unchanged = answer.kvs.length === 0 && answer.count === count;
      if (unchanged && range.frontier === frontier) this.#advance(range, revision);
      else if (!unchanged && range.frontier < revision) {
        await Promise.race([this.#activity.next(signal), sleep(FENCE_PAUSE_MS, signal)]);
      }
    }
  }
}

/**
 * Keeps the last values of a deleted prefix (model/releases/deletion.ts) in the mirror. A deletion that empties a
 * directory is deferred, and its range is not rendered, until a lookup shows whether it emptied a released prefix.
 * Other changes cause no requests. A range that is loaded after the deletion gets the values of the stable release.
 */
import type { FreshnessTracker } from '../../client/mirror/freshness.ts';
import { type MirrorClient, readAndConfirm, waitForChange } from '../../client/mirror/mirror.ts';
import { Notifier } from '../../lib/async/notifier.ts';
import type { Logger } from '../../lib/log/log.ts';
import { type Deletion, describeDeletion } from '../../model/releases/deletion.ts';
import type { Values } from '../../model/releases/values.ts';
import { DeletionLookup, type DeletionLookupResult, type LookupClient } from './deletion-lookup.ts';
import { overlapsScope } from './release-records.ts';
import { coversKey, type ScopeRange } from './scope.ts';
import type { BackingKeys } from './stored-keys.ts';

/** Implemented by mirror.ts. */
export interface DeletionHost {
  readonly client: MirrorClient & LookupClient;
  readonly tracker: FreshnessTracker;
  readonly log: Logger;
  readonly stored: BackingKeys;
  readonly watching: boolean;
  findRanges(scopes: readonly string[]): ScopeRange[];
  reach(revision: number, signal: AbortSignal): Promise<void>;
  /** Adds the values that the range covers and the tree lacks, and returns their keys. */
  fill(range: ScopeRange, values: Values): string[];
  /** Applies deferred deletions. */
  release(keys: readonly string[]): void;
}

const listPaths = ({ scopes, singleKeys }: ScopeRange): string[] => [...scopes, ...singleKeys];
const toPath = (prefix: string): string => prefix.slice(0, -1);

export class DeletedPrefixes {
  readonly #host: DeletionHost;
  readonly #lookup: DeletionLookup;
  readonly #listeners = new Set<() => void>();
  readonly #checked = new Notifier();
  /** Keys that the store has deleted, and ranges that await a check, each with the first check that covers it. */
  readonly #deferredKeys = new Map<string, number>();
  readonly #pendingRanges = new Map<ScopeRange, number>();
  /** Ranges that have not been checked since their first list, and so may have no last values. */
  readonly #newRanges = new Set<ScopeRange>();
  #nextCheck = 0;
  /** Aborted to request a check. */
  #idle = new AbortController();
  #deletions: readonly Deletion[] = [];

  constructor(host: DeletionHost) {
    this.#host = host;
    this.#lookup = new DeletionLookup(host.client);
  }

  get deletions(): readonly Deletion[] {
    return this.#deletions;
  }

  onChange(listener: () => void): void {
    this.#listeners.add(listener);
  }

  isPending(ranges: readonly ScopeRange[]): boolean {
    return this.#pendingRanges.size > 0 && ranges.some((range) => this.#pendingRanges.has(range));
  }

  /** Resolves when the checks requested so far are complete, or when `signal` aborts. */
  settle(signal: AbortSignal): Promise<void> {
    const last = this.#nextCheck;
    return this.#checked.waitUntil(() => [...this.#pendingRanges.values()].every((check) => check > last), { signal });
  }

  /** Takes the keys that one revision deleted from a range, and returns those that can be deleted at once. */
  defer(range: ScopeRange, keys: readonly string[]): string[] {
    const added = keys.filter((key) => !this.#deferredKeys.has(key));
    for (const key of added) this.#deferredKeys.set(key, this.#nextCheck);
    const toDirectory = (key: string): string => key.slice(0, key.lastIndexOf('/'));
    const emptied = new Set([...new Set(added.map(toDirectory))].filter((path) => !this.#hasLiveKey(range, path)));
    if (emptied.size > 0) this.#request(range);
    return added.filter((key) => !emptied.has(toDirectory(key)));
  }

  /** Call when the store has the key again. */
  notePut(range: ScopeRange, key: string): void {
    this.forget(key);
    if (this.#deletions.some(({ prefix }) => key.startsWith(prefix))) this.#request(range);
  }

  /** A list cannot show that a prefix was deleted before the first one, or that an empty release has followed. */
  noteList(range: ScopeRange, isFirst: boolean): void {
    if (isFirst) {
      this.#newRanges.add(range);
      this.#request(range);
    } else this.recheck();
  }

  /** Call when the key is removed from the tree. */
  forget(key: string): void {
    this.#deferredKeys.delete(key);
  }

  recheck(): void {
    if (this.#deletions.length > 0) this.#idle.abort();
  }

  async run(stopped: AbortSignal): Promise<void> {
    const { client, tracker, watching } = this.#host;
    for (let lists: DeletionLookupResult['lists'] = []; !stopped.aborted;) {
      const signal = AbortSignal.any([stopped, this.#idle.signal]);
      await waitForChange(client, watching ? lists : [], { signal, tracker, source: this });
      this.#idle = new AbortController();
      lists = (await readAndConfirm({ signal: stopped, tracker, source: this }, () => this.#check(stopped))) ?? [];
      if (!watching || lists.length === 0) tracker.forget(this);
    }
  }

  #request(range: ScopeRange): void {
    this.#pendingRanges.set(range, this.#nextCheck);
    this.#idle.abort();
  }

  /** Only keys in the same range count, because another range may not have received the deletion yet. */
  #hasLiveKey(range: ScopeRange, directory: string): boolean {
    return this.#host.stored.hasKeyUnder(directory, (key) => !this.#deferredKeys.has(key) && coversKey(range, key));
  }

  async #check(signal: AbortSignal): Promise<DeletionLookupResult['lists']> {
    const current = this.#nextCheck++;
    const newRanges = [...this.#newRanges];
    const affected = this.#host.findRanges(this.#deletions.map(({ prefix }) => toPath(prefix)));
    const ranges = [...new Set([...this.#pendingRanges.keys(), ...affected])];
    const isSuspect = (prefix: string): boolean =>
      ranges.some(
        (range) =>
          listPaths(range).some((path) => overlapsScope(prefix, path)) && !this.#hasLiveKey(range, toPath(prefix)),
      );
    const { deletions, stableValues, intact, lists, revision } = await this.#lookup.find(
      ranges.flatMap(listPaths),
      isSuspect,
      signal,
    );
    const listReleased = (): string[] =>
      [...this.#deferredKeys]
        .filter(([key, check]) => check <= current && !deletions.some(({ prefix }) => key.startsWith(prefix)))
        .map(([key]) => key);
    // The keys may have been written again, and those events must arrive first.
    if (listReleased().some((key) => intact.some((prefix) => key.startsWith(prefix))))
      await this.#host.reach(revision, signal);
    for (const range of newRanges) this.#fill(range, stableValues, current);
    for (const [range, check] of this.#pendingRanges) if (check <= current) this.#pendingRanges.delete(range);
    this.#host.release(listReleased());
    this.#setDeletions(deletions);
    this.#checked.notify();
    return lists;
  }

  /** The added keys count as deferred deletions, so they are dropped in the same way as last values. */
  #fill(range: ScopeRange, stableValues: DeletionLookupResult['stableValues'], check: number): void {
    this.#newRanges.delete(range);
    for (const [prefix, values] of stableValues) {
      if (this.#hasLiveKey(range, toPath(prefix))) continue;
      for (const key of this.#host.fill(range, values)) this.#deferredKeys.set(key, check);
    }
  }

  #setDeletions(deletions: readonly Deletion[]): void {
    const listMissing = (from: readonly Deletion[], others: readonly Deletion[]): Deletion[] =>
      from.filter(({ prefix }) => !others.some((other) => other.prefix === prefix));
    const [added, ended] = [listMissing(deletions, this.#deletions), listMissing(this.#deletions, deletions)];
    const { log } = this.#host;
    this.#deletions = deletions;
    for (const deletion of added) log.warn(deletion, `ignoring a deleted prefix: ${describeDeletion(deletion)}`);
    for (const { prefix } of ended) log.info({ prefix }, 'no longer ignoring the prefix');
    if (added.length + ended.length > 0) for (const listener of this.#listeners) listener();
  }
}

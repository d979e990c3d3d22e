/**
 * The instances of all nodes, mirrored from the store. While the store is unavailable, the catalog is stale and stays as
 * it was.
 */
import { isDeepStrictEqual } from 'node:util';
import { prefixRange } from '../../client/key.ts';
import type { KeyCalls } from '../../client/key-calls.ts';
import type { Freshness, FreshnessTracker } from '../../client/mirror/freshness.ts';
import { type MirrorClient, mirror } from '../../client/mirror/mirror.ts';
import { trackFreshness } from '../../client/mirror/report.ts';
import { SkippedKeys } from '../../client/skipped-keys.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import type { Logger } from '../../lib/host/log.ts';
import { onAbort, sleep } from '../../lib/host/wait.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import type { Instance } from '../../model/services/instance.ts';
import { readInstance } from '../../model/services/layout.ts';
import { addressHex } from '../dns/address-hex.ts';
import { dnsLabel } from '../write/layouts.ts';

/** A service with the revisions of the store that created and last changed its key. */
export interface Listed extends Instance {
  readonly created: number;
  readonly modified: number;
}

/** Called after a change of one service. `before` or `after` is undefined if the service came or left. */
export type CatalogListener = (before: Listed | undefined, after: Listed | undefined, revision: number) => void;

export type CatalogStore = MirrorClient & Partial<Pick<KeyCalls, 'requestProgress'>>;

/** Longest wait in {@link Catalog.listed} before it looks again, in milliseconds. */
const LISTED_CHECK_MS = 60_000;

export class Catalog {
  readonly #client: CatalogStore;
  /** The prefix of the keys. */
  readonly root: string;
  readonly #log: Logger;
  readonly #tracker: FreshnessTracker;
  readonly #stop = new AbortController();
  readonly #byKey = new Map<string, Listed>();
  /** By the name as a {@link dnsLabel}. */
  readonly #byLabel = new Map<string, Set<Listed>>();
  /** By address as {@link addressHex}. */
  readonly #byAddress = new Map<string, Set<Listed>>();
  readonly #skipped = new SkippedKeys((skipped) => this.#log.warn(skipped, 'invalid service record skipped'));
  #running: Promise<void> | undefined;
  #revision = 0;
  #firstRevision = 0;
  readonly #listeners: CatalogListener[] = [];
  readonly #waiting = new Set<() => void>();

  /** `root` belongs to a layout that {@link readInstance} can read. */
  constructor(client: CatalogStore, root: string, log: Logger) {
    this.#client = client;
    this.root = root;
    this.#log = log;
    this.#tracker = trackFreshness('catalog', log);
  }

  /** Undefined before {@link start}. */
  get freshness(): Freshness | undefined {
    return this.#running && this.#tracker.freshness;
  }

  /** The revision of the store that the copy shows; 0 before the first list. */
  get revision(): number {
    return this.#revision;
  }

  /** The revision of the first list; 0 before it. */
  get firstRevision(): number {
    return this.#firstRevision;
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
    this.#client.requestProgress?.();
    await this.after(revision - 1, timeoutMs, signal);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#tracker.close();
    for (const end of this.#waiting) end();
    await this.#running;
  }

  all(): Iterable<Listed> {
    return this.#byKey.values();
  }

  /** Returns the services with this name, which is compared as DNS does. */
  named(name: string): Iterable<Listed> {
    return this.#byLabel.get(dnsLabel(name)) ?? [];
  }

  /** Returns the services at this address, which is given as {@link addressHex}. */
  at(hex: string): Iterable<Listed> {
    return this.#byAddress.get(hex) ?? [];
  }

  async #run(): Promise<void> {
    const options = { signal: this.#stop.signal, tracker: this.#tracker };
    for await (const update of mirror(this.#client, prefixRange(this.root), options)) {
      const { revision } = update;
      if (update.kind === 'list') this.#replace(update.kvs, revision);
      else if (update.kind === 'events') {
        for (const { type, kv } of update.events) this.#apply(kv, type === EventType.values.DELETE, revision);
        this.#advance(revision);
      } else if (revision > this.#revision) this.#advance(revision);
    }
  }

  #replace(kvs: readonly KeyValue[], revision: number): void {
    const listed = new Set(kvs.map(({ key }) => byteStringToUtf8(key)));
    for (const key of this.#byKey.keys()) if (!listed.has(key)) this.#set(key, undefined, revision);
    this.#skipped.retain(listed);
    for (const kv of kvs) this.#apply(kv, false, revision);
    if (this.#firstRevision === 0) this.#firstRevision = revision;
    this.#advance(revision);
  }

  #advance(revision: number): void {
    this.#revision = revision;
    this.#skipped.flush();
    for (const end of this.#waiting) end();
  }

  #apply(kv: KeyValue, deleted: boolean, revision: number): void {
    const key = byteStringToUtf8(kv.key);
    const read = deleted
      ? undefined
      : readInstance(key.slice(this.root.length), Buffer.from(kv.value).toString('utf8'));
    this.#skipped.set(key, read instanceof InvalidRecord ? read.reason : undefined);
    const revisions = { created: kv.create_revision, modified: kv.mod_revision };
    this.#set(
      key,
      read === undefined || read instanceof InvalidRecord ? undefined : { ...read.instance, ...revisions },
      revision,
    );
  }

  #set(key: string, instance: Listed | undefined, revision: number): void {
    const before = this.#byKey.get(key);
    if (before !== undefined) {
      take(this.#byLabel, dnsLabel(before.name), before);
      take(this.#byAddress, addressHex(before.ip), before);
      this.#byKey.delete(key);
    }
    if (instance !== undefined) {
      this.#byKey.set(key, instance);
      put(this.#byLabel, dnsLabel(instance.name), instance);
      put(this.#byAddress, addressHex(instance.ip), instance);
    }
    // Most services are unchanged when the list is read again.
    if (this.#firstRevision === 0 || isDeepStrictEqual(before, instance)) return;
    for (const listener of this.#listeners) listener(before, instance, revision);
  }
}

function put(index: Map<string, Set<Listed>>, key: string, instance: Listed): void {
  const found = index.get(key);
  if (found === undefined) index.set(key, new Set([instance]));
  else found.add(instance);
}

function take(index: Map<string, Set<Listed>>, key: string, instance: Listed): void {
  const found = index.get(key);
  found?.delete(instance);
  if (found?.size === 0) index.delete(key);
}

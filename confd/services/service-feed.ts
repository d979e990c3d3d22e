/** Feeds both layouts of one service, or of all, into the renderer's catalog. */
import { type CatalogReader, toStoredValue } from '../../client/holds/catalog-reader.ts';
import { DENIED_RETRY_MS } from '../../client/denial.ts';
import { prefixRange } from '../../client/key.ts';
import type { FreshnessTracker } from '../../client/mirror/freshness.ts';
import { type MirrorClient, type MirrorUpdate, mirror, readConfirmed } from '../../client/mirror/mirror.ts';
import type { SkippedKeys } from '../../client/skipped-keys.ts';
import type { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import { type InstanceKey, splitInstanceKey } from '../../model/holds/catalog-state.ts';
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import type { TrackedInstance } from '../../model/holds/tracked-instance.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { DEFAULT_PREFIXES, type InstanceLayout } from '../../model/services/layout.ts';

export interface FeedParts {
  readonly client: MirrorClient;
  readonly reader: CatalogReader;
  readonly tracker: FreshnessTracker;
  readonly skipped: SkippedKeys;
  /** Whether this feed, and no other, supplies the service. */
  supplies(feed: ServiceFeed, name: string): boolean;
  /** Called after each batch of keys, and when the access to a layout has changed. */
  onUpdate(feed: ServiceFeed): void;
  onError(error: RosterError): void;
  /** Called for each instance that is missing from the first list after a restore or rebuild. */
  onLost(tracked: TrackedInstance): void;
}

const rootOf = (layout: InstanceLayout): string => `${DEFAULT_PREFIXES[layout]}/`;
const addressKeyOf = ({ name, id }: Omit<InstanceKey, 'prefix'>): string => `${rootOf('address')}${name}/${id}`;

export const formatDirectory = (layout: InstanceLayout, name: string): string =>
  name === ALL_SERVICES ? rootOf(layout) : `${rootOf(layout)}${name}/`;

export class ServiceFeed {
  readonly name: string;
  /** A layout is missing until the store has answered. */
  readonly access: Partial<Record<InstanceLayout, 'listed' | 'denied'>> = {};
  readonly #parts: FeedParts;
  readonly #stop = new AbortController();
  readonly #work = new Set<Promise<void>>();
  /**
   * By `address` key: the revision that deleted the instance's unusable `json` record. The `address` watch can be behind,
   * so until it gets there, its record may be one that the drain or failure has already deleted.
   */
  readonly #withdrawn = new Map<string, number>();
  /** Such records, while the store is asked whether they still exist. */
  readonly #doubted = new Map<string, object>();
  #addressRevision = 0;
  /** By layout: the revision of the latest list or change. */
  readonly #revisions = { address: 0, json: 0 };

  constructor(name: string, parts: FeedParts) {
    this.name = name;
    this.#parts = parts;
    this.#spawn(this.#follow('json'));
  }

  get isAnswered(): boolean {
    return this.access.address !== undefined && this.access.json !== undefined;
  }

  get revision(): number {
    return Math.max(this.#revisions.address, this.#revisions.json);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#work);
  }

  #spawn(work: Promise<void>): void {
    const tracked = work.finally(() => this.#work.delete(tracked));
    this.#work.add(tracked);
  }

  async #follow(layout: InstanceLayout): Promise<void> {
    const { client, tracker, onError } = this.#parts;
    const { signal } = this.#stop;
    const source = prefixRange(formatDirectory(layout, this.name));
    const onDenied = (): number => {
      // Saved records of this layout would never be updated.
      if (!signal.aborted) for (const [key] of this.#recordsOf(layout)) this.#parts.reader.state.delete(key);
      this.#noteAccess(layout, 'denied');
      return DENIED_RETRY_MS;
    };
    for await (const update of mirror(client, source, {
      signal,
      tracker,
      source,
      onDenied,
      onError,
      isGrouped: true,
    })) {
      if (signal.aborted) break;
      if (update.kind === 'list') this.#replace(layout, update);
      else if (update.kind === 'events') {
        for (const { type, kv } of update.events) this.#apply(layout, kv, type === EventType.values.DELETE);
      }
      if (layout === 'address') this.#advanceAddress(update.revision);
      if (update.kind === 'progress') continue;
      this.#revisions[layout] = update.revision;
      this.#noteAccess(layout, 'listed');
    }
    tracker.forget(source);
  }

  #noteAccess(layout: InstanceLayout, access: 'listed' | 'denied'): void {
    if (this.#stop.signal.aborted) return;
    const isFirst = this.access[layout] === undefined;
    this.access[layout] = access;
    // An earlier list of addresses could show an instance whose drain the list of documents no longer does.
    if (isFirst && layout === 'json') this.#spawn(this.#follow('address'));
    this.#parts.onUpdate(this);
  }

  #advanceAddress(revision: number): void {
    this.#addressRevision = revision;
    for (const [key, deletedAt] of this.#withdrawn) if (deletedAt <= revision) this.#withdrawn.delete(key);
  }

  #replace(layout: InstanceLayout, { kvs, revision, cause }: Extract<MirrorUpdate, { kind: 'list' }>): void {
    const { reader, skipped, onLost } = this.#parts;
    const isReset = reader.beginList(revision, cause === 'start', cause === 'reset');
    if (isReset) this.#withdrawn.clear();
    if (layout === 'address') this.#doubted.clear();
    const listed = new Set(kvs.map(({ key }) => byteStringToUtf8(key)));
    for (const kv of kvs) this.#apply(layout, kv, false, isReset);
    for (const [key, tracked] of this.#recordsOf(layout)) {
      if (listed.has(`${key.prefix}${key.name}/${key.id}`)) continue;
      if (isReset) onLost(tracked);
      this.#delete(layout, key, revision);
    }
    const directory = formatDirectory(layout, this.name);
    skipped.retain({ has: (key) => listed.has(key) || !key.startsWith(directory) });
  }

  #recordsOf(layout: InstanceLayout): [InstanceKey, TrackedInstance][] {
    const prefix = rootOf(layout);
    const lists = this.#parts.reader.state.lists(this.name).filter(({ name }) => this.#parts.supplies(this, name));
    return lists.flatMap(({ name, instances }) =>
      [...instances]
        .filter(([, { records }]) => records.some((record) => record.prefix === prefix))
        .map(([id, tracked]): [InstanceKey, TrackedInstance] => [{ prefix, name, id }, tracked]),
    );
  }

  #apply(layout: InstanceLayout, kv: KeyValue, isDeleted: boolean, isReset = false): void {
    const { reader, skipped, supplies } = this.#parts;
    const text = byteStringToUtf8(kv.key);
    const key = splitInstanceKey(text);
    if (key?.prefix !== rootOf(layout) || key.name === '') {
      skipped.set(text, isDeleted ? undefined : 'the key must be <prefix>/<name>/<id>');
      return;
    }
    if (!supplies(this, key.name)) return;
    this.#doubted.delete(text);
    if (isDeleted) {
      skipped.set(text, undefined);
      this.#delete(layout, key, kv.mod_revision);
    } else if (kv.mod_revision <= (this.#withdrawn.get(text) ?? 0)) this.#spawn(this.#verify(text, kv.mod_revision));
    else skipped.set(text, reader.put(key, toStoredValue(kv), isReset)?.reason);
  }

  #delete(layout: InstanceLayout, key: InstanceKey, revision: number): void {
    const { state } = this.#parts.reader;
    const records = state.findList(key)?.instances.get(key.id)?.records ?? [];
    state.delete(key);
    const wasUnusable = records.some(({ prefix, instance }) => prefix === key.prefix && !isUsable(instance));
    if (layout !== 'json' || !wasUnusable || this.#addressRevision >= revision) return;
    this.#withdrawn.set(addressKeyOf(key), revision);
    const address = records.find(({ prefix }) => prefix === rootOf('address'));
    if (address === undefined) return;
    state.delete({ ...key, prefix: address.prefix });
    this.#spawn(this.#verify(addressKeyOf(key), address.modified));
  }

  /** Lists an `address` record if the store still has it. A newer one arrives through the watch. */
  async #verify(text: string, modified: number): Promise<void> {
    const { client, tracker, reader, supplies } = this.#parts;
    const { signal } = this.#stop;
    const source = {};
    this.#doubted.set(text, source);
    const answer = await readConfirmed({ signal, tracker, source }, () =>
      client.range({ key: prefixRange(text).key }, { signal }),
    );
    tracker.forget(source);
    if (signal.aborted || this.#doubted.get(text) !== source) return;
    this.#doubted.delete(text);
    const [kv] = answer?.kvs ?? [];
    const key = splitInstanceKey(text);
    if (key === undefined || kv?.mod_revision !== modified || !supplies(this, key.name)) return;
    reader.put(key, toStoredValue(kv));
    this.#parts.onUpdate(this);
  }
}

/**
 * Feeds the layouts of one service, or of all services, into a {@link CatalogReader}, using one list and one watch per
 * layout.
 *
 * Any watch can lag, and the watches do not wait for each other because that would delay removals. Instead, a deletion
 * in one layout leaves a tombstone until the other layouts reach its revision. Until then, their older records cannot
 * resurrect the instance unless a read confirms that they still exist in the store.
 */
import type { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import { onAbort, withChildSignal } from '../../lib/async/wait.ts';
import { type InstanceKey, parseRegistration, splitInstanceKey } from '../../model/holds/catalog-state.ts';
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import type { InstanceList } from '../../model/holds/instance-list.ts';
import type { StoredRegistration, TrackedInstance } from '../../model/holds/tracked-instance.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { DEFAULT_PREFIXES } from '../../model/services/layout.ts';
import { DENIED_RETRY_MS, isDenial } from '../kv/denial.ts';
import { prefixRange } from '../kv/key.ts';
import { type MirrorUpdate, mirror, readAndConfirm, type TailOptions } from '../mirror/mirror.ts';
import type { SkippedKeys } from '../mirror/skipped-keys.ts';
import { type CatalogReader, formatKey, toStoredValue } from './catalog-reader.ts';

/**
 * - `pending`: the store has not responded yet. Outputs must not show the service as empty.
 * - `denied`: the layout has never been readable. If it is optional, outputs work without it and its saved records are
 *   dropped. If it is required, the service is unknown.
 * - `revoked`: the layout used to be readable. The reader is stale and keeps each record until the instance changes in
 *   another layout.
 */
type Access = 'pending' | 'listed' | 'denied' | 'revoked';

export interface FeedLayout {
  /** The layout's prefix, with a trailing slash. */
  readonly root: string;
  readonly isOptional?: boolean;
}

interface LayoutState extends FeedLayout {
  access: Access;
  /** The watch has delivered all changes up to this revision. */
  revision: number;
  /** The revision of the layout's latest update. */
  updated: number;
  /**
   * Maps each key to the revision at which another layout deleted the instance, oldest first. An entry is removed once
   * this layout reaches that revision.
   */
  readonly tombstones: Map<string, number>;
  /** In-flight reads that check whether a record is outdated, by key. */
  readonly rereads: Map<string, AbortController>;
}

export interface FeedDeps {
  readonly reader: CatalogReader;
  readonly skippedKeys: SkippedKeys;
  readonly mirrorOptions: Pick<TailOptions, 'tracker' | 'onError' | 'onConfirmed' | 'isGrouped'>;
  /**
   * Called after each batch of keys and each denial, once {@link CatalogFeed.hasResponded} is true. The callback must
   * settle the reader.
   */
  onUpdate(feed: CatalogFeed): void | Promise<void>;
  /** Whether a progress notification counts as an update. */
  readonly reportsProgress?: boolean;
  /**
   * Called whenever access to a required layout is denied. If omitted, that layout stays pending and the reader is
   * stale.
   */
  readonly onDenied?: ((directory: string) => void) | undefined;
  /** When feeds overlap, returns whether `feed` is the sole source for the service. */
  isSoleSource?(feed: CatalogFeed, name: string): boolean;
  /** Called for each instance that is missing from the first list after a restore or rebuild. */
  onLost?(tracked: TrackedInstance): void;
}

const PENDING_RETRY_MS = 3_000;

export const LAYOUT_ROOTS = { address: `${DEFAULT_PREFIXES.address}/`, json: `${DEFAULT_PREFIXES.json}/` } as const;

export const formatDirectory = (root: string, name: string): string =>
  name === ALL_SERVICES ? root : `${root}${name}/`;

export class CatalogFeed {
  readonly name: string;
  readonly #layouts: readonly LayoutState[];
  readonly #deps: FeedDeps;
  readonly #stop = new AbortController();

  constructor(name: string, layouts: readonly FeedLayout[], deps: FeedDeps) {
    this.name = name;
    this.#deps = deps;
    // Documents are listed first: an older list of addresses could show an instance whose drain they no longer record.
    this.#layouts = layouts
      .toSorted((a, b) => Number(b.root === LAYOUT_ROOTS.json) - Number(a.root === LAYOUT_ROOTS.json))
      .map((layout) => ({
        ...layout,
        access: 'pending',
        revision: 0,
        updated: 0,
        tombstones: new Map(),
        rereads: new Map(),
      }));
  }

  get hasResponded(): boolean {
    return this.#layouts.every(({ access }) => access !== 'pending');
  }

  /** Whether access to a required layout is denied. */
  get isDenied(): boolean {
    return this.#layouts.some(({ access, isOptional }) => access === 'denied' && !isOptional);
  }

  get isRevoked(): boolean {
    return this.#layouts.some(({ access }) => access === 'revoked');
  }

  /** The revision of the latest update. */
  get revision(): number {
    return Math.max(...this.#layouts.map(({ updated }) => updated));
  }

  /** Whether the catalog has this layout's records, even if they are stale. */
  includes(root: string): boolean {
    return this.#layouts.some(
      (layout) => layout.root === root && (layout.access === 'listed' || layout.access === 'revoked'),
    );
  }

  /**
   * Whether the list contains an instance whose tags and attributes may be in a layout that the reader cannot access.
   */
  hidesDetails({ instances }: InstanceList): boolean {
    return this.#layouts.some((layout) => {
      const readUntil = this.#deps.reader.deniedDirectories.get(this.#formatDirectory(layout));
      if (readUntil === undefined) return false;
      for (const { isMissing, record } of instances.values()) {
        const isBare = record.layout === 'address' && record.prefix !== layout.root;
        if (!isMissing && isBare && record.modified > readUntil) return true;
      }
      return false;
    });
  }

  /** Runs until `signal` is aborted or, by default, until {@link close} is called. */
  watch(signal: AbortSignal = this.#stop.signal): Promise<void> {
    const [first, ...others] = this.#layouts;
    return withChildSignal(signal, (scopedSignal) => {
      return new Promise((resolve, reject) => {
        const watchOthers = (): void => {
          for (const layout of others.splice(0)) this.#watchLayout(layout, scopedSignal).catch(reject);
        };
        this.#watchLayout(first!, scopedSignal, watchOthers).then(resolve, reject);
      });
    });
  }

  /** Stops the feed when its service is no longer needed. */
  close(): void {
    this.#stop.abort();
    for (const layout of this.#layouts) this.#setReadUntil(layout, undefined);
  }

  async #watchLayout(layout: LayoutState, signal: AbortSignal, onResponse?: () => void): Promise<void> {
    const { reader, mirrorOptions } = this.#deps;
    const range = prefixRange(this.#formatDirectory(layout));
    const onError = (error: RosterError): void => {
      if (isDenial(error) && layout.access === 'listed') this.#markDenied(layout, 'revoked');
      mirrorOptions.onError?.(error);
    };
    const onDenied = (): number => {
      this.#markDenied(layout, 'denied');
      onResponse?.();
      // Retry at the same short interval as a pending required layout, since access to both may be granted together.
      return this.hasResponded || this.#deps.onDenied !== undefined ? DENIED_RETRY_MS : PENDING_RETRY_MS;
    };
    const toleratesDenial = layout.isOptional || this.#deps.onDenied !== undefined;
    const options = { ...mirrorOptions, source: layout, onError, ...(toleratesDenial && { onDenied }) };
    while (!signal.aborted) {
      // After a revocation, only a relist can restore the records that were dropped in the meantime.
      const relist = new AbortController();
      const unsubscribe = onAbort(signal, () => relist.abort());
      const onConfirmed = (): void => {
        mirrorOptions.onConfirmed?.();
        // Deferred, because the confirmation may belong to a list that is about to be applied.
        if (layout.access === 'revoked') setImmediate(() => layout.access === 'revoked' && relist.abort());
      };
      for await (const update of mirror(reader.client, range, { ...options, signal: relist.signal, onConfirmed })) {
        if (signal.aborted || (layout.access === 'revoked' && update.kind !== 'list')) break;
        this.#apply(layout, update);
        onResponse?.();
        if (update.kind === 'progress' && !this.#deps.reportsProgress) continue;
        layout.updated = layout.revision;
        await this.#notify();
      }
      unsubscribe();
    }
    cancelRereads(layout);
    mirrorOptions.tracker.forget(layout);
  }

  #notify(): void | Promise<void> {
    this.#deps.skippedKeys.flush();
    if (this.hasResponded) return this.#deps.onUpdate(this);
  }

  #markDenied(layout: LayoutState, access: 'denied' | 'revoked'): void {
    const { reader, onDenied } = this.#deps;
    layout.access = access;
    if (access === 'revoked') this.#setReadUntil(layout, layout.revision);
    cancelRereads(layout);
    for (const [key, { records, instance }] of this.#listInstances(layout)) {
      // The record that another layout deleted may have been recreated. In that case, keep this record for its details.
      const isOutdated = layout.tombstones.has(formatKey(key)) && (records.length === 1 || instance.state !== 'up');
      if (isOutdated) reader.state.delete(key);
    }
    layout.tombstones.clear();
    this.#dropDeniedLayouts();
    if (access === 'denied' && !layout.isOptional) onDenied?.(this.#formatDirectory(layout));
    void this.#notify();
  }

  /**
   * Waits until the required layouts are listed, so that a reader with no access at all keeps its saved lists intact.
   */
  #dropDeniedLayouts(): void {
    if (this.#layouts.some(({ access, isOptional }) => !isOptional && access !== 'listed')) return;
    for (const layout of this.#layouts.filter(({ access }) => access === 'denied')) {
      for (const [key] of this.#listInstances(layout)) this.#deps.reader.state.delete(key);
      this.#setReadUntil(layout, 0);
    }
  }

  #apply(layout: LayoutState, update: MirrorUpdate): void {
    if (update.kind === 'list') this.#replaceRecords(layout, update);
    else if (update.kind === 'events') {
      for (const { type, kv } of update.events) {
        const isDeleted = type === EventType.values.DELETE;
        const key = this.#parseInstanceKey(layout, kv, isDeleted);
        if (key !== undefined && isDeleted) this.#delete(key, kv.mod_revision);
        else if (key !== undefined) this.#put(layout, key, kv, kv.mod_revision);
      }
    }
    layout.revision = Math.max(update.revision, update.kind === 'progress' ? layout.revision : 0);
    for (const [key, revision] of layout.tombstones) {
      if (revision > layout.revision) break;
      layout.tombstones.delete(key);
    }
  }

  #replaceRecords(layout: LayoutState, { kvs, revision, cause }: Extract<MirrorUpdate, { kind: 'list' }>): void {
    const { reader, skippedKeys, onLost } = this.#deps;
    const isReset = reader.beginList(revision, cause === 'start', cause === 'reset');
    // Revisions cannot be compared across a restore.
    for (const other of isReset ? this.#layouts : []) {
      other.tombstones.clear();
      if (other.access === 'revoked') this.#setReadUntil(other, 0);
    }
    layout.access = 'listed';
    this.#setReadUntil(layout, undefined);
    cancelRereads(layout);
    const known = this.#listInstances(layout);
    for (const kv of kvs) {
      const key = this.#parseInstanceKey(layout, kv, false);
      if (key !== undefined) this.#put(layout, key, kv, revision, isReset);
    }
    const listed = new Set(kvs.map(({ key }) => byteStringToUtf8(key)));
    for (const [key, tracked] of known) {
      if (listed.has(formatKey(key))) continue;
      if (isReset) onLost?.(tracked);
      this.#delete(key, revision);
    }
    this.#dropDeniedLayouts();
    const directory = this.#formatDirectory(layout);
    skippedKeys.retain({ has: (key) => listed.has(key) || !key.startsWith(directory) });
  }

  /** Returns undefined if the key does not belong to this feed. */
  #parseInstanceKey(layout: LayoutState, kv: KeyValue, isDeleted: boolean): InstanceKey | undefined {
    const text = byteStringToUtf8(kv.key);
    const key = splitInstanceKey(text);
    layout.rereads.get(text)?.abort();
    if (isDeleted) this.#deps.skippedKeys.set(text, undefined);
    if (key?.prefix === layout.root && key.name !== '') {
      // All records share the layout's copy of the prefix.
      return this.#isSoleSource(key.name) ? { prefix: layout.root, name: key.name, id: key.id } : undefined;
    }
    if (!isDeleted) this.#deps.skippedKeys.set(text, 'the key must be <prefix>/<name>/<id>');
    return undefined;
  }

  /** `seenAt` is the latest revision at which the record is known to have existed in the store. */
  #put(layout: LayoutState, key: InstanceKey, kv: KeyValue, seenAt: number, isReset = false): void {
    const { reader, skippedKeys } = this.#deps;
    const text = formatKey(key);
    // Replacing a usable record is safe: the update cannot resurrect the instance, and it may remove it.
    if (seenAt < (layout.tombstones.get(text) ?? 0) && this.#findRecord(key)?.instance.state !== 'up') {
      const record = parseRegistration(key, toStoredValue(kv));
      if (!(record instanceof InvalidRecord)) reader.state.skip(record);
      void this.#reread(layout, key, kv.mod_revision);
      return;
    }
    skippedKeys.set(text, reader.put(key, toStoredValue(kv), isReset)?.reason);
    for (const { root: prefix, access, revision } of this.#layouts)
      if (access === 'revoked' && revision < kv.mod_revision) reader.state.delete({ ...key, prefix });
  }

  #delete(key: InstanceKey, revision: number): void {
    const { state } = this.#deps.reader;
    const wasUnavailable = (this.#findRecord(key)?.instance.state ?? 'up') !== 'up';
    state.delete(key);
    for (const other of this.#layouts) {
      const counterpart = { ...key, prefix: other.root };
      if (other.root === key.prefix || other.access === 'denied') continue;
      if (other.access === 'revoked') state.delete(counterpart);
      else if (other.revision < revision) {
        other.tombstones.set(formatKey(counterpart), revision);
        // The deleted record was all that kept its counterpart in this layout out of the lists.
        const uncovered = wasUnavailable ? this.#findRecord(counterpart) : undefined;
        if (uncovered === undefined) continue;
        state.delete(counterpart);
        void this.#reread(other, counterpart, uncovered.modified);
      }
    }
  }

  /** Stores a record if it still exists in the store. Newer versions arrive through the watch. */
  async #reread(layout: LayoutState, key: InstanceKey, modified: number): Promise<void> {
    const { reader, mirrorOptions } = this.#deps;
    const text = formatKey(key);
    const deletedAt = layout.tombstones.get(text) ?? 0;
    const source = new AbortController();
    const { signal } = source;
    layout.rereads.get(text)?.abort();
    layout.rereads.set(text, source);
    const read = () => reader.client.range({ key: prefixRange(text).key }, { signal });
    const kv = (await readAndConfirm({ ...mirrorOptions, signal, source }, read))?.kvs[0];
    mirrorOptions.tracker.forget(source);
    if (layout.rereads.get(text) === source) layout.rereads.delete(text);
    if (signal.aborted || kv?.mod_revision !== modified || !this.#isSoleSource(key.name)) return;
    this.#put(layout, key, kv, deletedAt);
    await this.#notify();
  }

  #formatDirectory({ root }: FeedLayout): string {
    return formatDirectory(root, this.name);
  }

  #setReadUntil(layout: FeedLayout, readUntil: number | undefined): void {
    this.#deps.reader.setDeniedDirectory(this.#formatDirectory(layout), readUntil);
  }

  #isSoleSource(name: string): boolean {
    return this.#deps.isSoleSource?.(this, name) ?? true;
  }

  #findRecord(key: InstanceKey): StoredRegistration | undefined {
    const tracked = this.#deps.reader.state.findList(key)?.instances.get(key.id);
    return tracked?.records.find(({ prefix }) => prefix === key.prefix);
  }

  #listInstances({ root: prefix }: LayoutState): [InstanceKey, TrackedInstance][] {
    const lists = this.#deps.reader.state.getLists(this.name).filter(({ name }) => this.#isSoleSource(name));
    return lists.flatMap(({ name, instances }) =>
      [...instances]
        .filter(([, { records }]) => records.some((record) => record.prefix === prefix))
        .map(([id, tracked]): [InstanceKey, TrackedInstance] => [{ prefix, name, id }, tracked]),
    );
  }
}

function cancelRereads({ rereads }: LayoutState): void {
  for (const reread of rereads.values()) reread.abort();
}

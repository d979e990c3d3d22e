/**
 * The instances that a reader serves, including held instances. Each output feeds the keys it reads into a CatalogState
 * and calls {@link CatalogState.settle} after each batch. The class has no clock and does no I/O. instance-state.ts
 * explains when an instance is held.
 */
import { InvalidRecord } from '../invalid-record.ts';
import { isUsable } from '../services/catalog.ts';
import { MARKERS_PREFIX, type MarkerOrigin } from '../services/hold-marker.ts';
import { parseInstanceRecord } from '../services/layout.ts';
import { AddressIndex, formatAddress } from './address-index.ts';
import { ALL_SERVICES, HoldRecords, type RecordPrefix, type RecordRange } from './hold-records.ts';
import { InstanceList } from './instance-list.ts';
import { MarkerHorizon } from './marker-horizon.ts';
import type { HoldPolicy } from './retention.ts';
import { type InstanceChange, type StoredRegistration, type StoredValue, TrackedInstance } from './tracked-instance.ts';

export type { InstanceChange };

export type ProbeResult = 'open' | 'refused' | 'timeout';

export interface InstanceKey {
  /** With a trailing slash. */
  readonly prefix: string;
  readonly name: string;
  readonly id: string;
}

export interface LostMarker {
  readonly list: InstanceList;
  readonly tracked: TrackedInstance;
  readonly origin: MarkerOrigin;
  /** False if an earlier list already lacked the marker. */
  readonly wasPresent: boolean;
}

/** False once the marker has been written again or retracted, or the instance was released. */
export function isStillLost({ list, tracked, origin }: LostMarker): boolean {
  return tracked.mark === origin && tracked.mark.state === 'lost' && list.has(tracked);
}

export interface SettleResult {
  /** The lists that may have changed. */
  readonly lists: readonly InstanceList[];
  /** Covers held instances whether or not a list has room for them. */
  readonly changes: readonly InstanceChange[];
}

/** Parses the last two segments of a key as the service and ID. */
export function splitInstanceKey(key: string): InstanceKey | undefined {
  const idAt = key.lastIndexOf('/') + 1;
  const nameAt = idAt < 2 ? 0 : key.lastIndexOf('/', idAt - 2) + 1;
  return nameAt === 0
    ? undefined
    : { prefix: key.slice(0, nameAt), name: key.slice(nameAt, idAt - 1), id: key.slice(idAt) };
}

export function parseRegistration(
  { prefix, name, id }: InstanceKey,
  stored: StoredValue,
): StoredRegistration | InvalidRecord {
  const { value, lease, created, modified } = stored;
  const record = parseInstanceRecord(`${name}/${id}`, value);
  if (record instanceof InvalidRecord) return record;
  // With a spread in first place, V8 would give each of these objects its own shape.
  const instance = { created, modified, ...record.instance };
  return { layout: record.layout, instance, prefix, value, lease, created, modified };
}

export class CatalogState {
  readonly records = new HoldRecords();
  readonly horizon = new MarkerHorizon();
  readonly #policy: HoldPolicy;
  readonly #mergesLayouts: boolean;
  readonly #lists = new Map<string, InstanceList[]>();
  readonly #addresses = new AddressIndex();
  readonly #dirtyInstances = new Map<InstanceList, Set<TrackedInstance>>();
  /** Lists that have a deadline, mapped to those of their instances that have their own deadline. */
  readonly #instancesWithDeadline = new Map<InstanceList, Set<TrackedInstance>>();

  /** Without `mergesLayouts`, each prefix has its own lists, matching the view of a template that reads raw keys. */
  constructor(policy: HoldPolicy, mergesLayouts: boolean) {
    this.#policy = policy;
    this.#mergesLayouts = mergesLayouts;
  }

  /** When {@link settle} must next be called, even if nothing changes. */
  get dueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const [list, instances] of this.#instancesWithDeadline) {
      dueMs = Math.min(dueMs, list.dueMs);
      for (const tracked of instances) dueMs = Math.min(dueMs, tracked.dueMs);
    }
    return dueMs;
  }

  get listsWithHolds(): InstanceList[] {
    return [...this.#instancesWithDeadline.keys()].filter(({ held }) => held.length > 0);
  }

  getLists(name = ALL_SERVICES): readonly InstanceList[] {
    if (name !== ALL_SERVICES) return this.#lists.get(name) ?? [];
    // Several times faster than `flat`.
    const all: InstanceList[] = [];
    for (const lists of this.#lists.values()) all.push(...lists);
    return all;
  }

  findList({ prefix, name }: Omit<InstanceKey, 'id'>): InstanceList | undefined {
    return this.#lists.get(name)?.find((list) => this.#mergesLayouts || list.prefix === prefix);
  }

  /** `isKnownReset` is true if the record comes from the first list after a restore or rebuild. */
  put(record: StoredRegistration, nowMs: number, isKnownReset = false): void {
    const { prefix, instance, lease, value, modified } = record;
    const known = this.findList({ prefix, name: instance.name })?.instances.get(instance.id);
    const old = known?.records.find((existing) => existing.prefix === prefix);
    if (known !== undefined && old?.modified === modified && old.lease === lease && old.value === value) {
      known.confirm();
      return;
    }
    // A compaction can hide a restore from the mirror.
    const isReset = isKnownReset || modified < (old?.modified ?? 0);
    if (
      known !== undefined &&
      isProtected(known) &&
      !isUsable(instance) &&
      (isReset || predatesExpiry(record, known))
    ) {
      // The restore may have lost a later recovery, so this counts as an expiry. The record applies when the hold ends.
      this.delete({ prefix, name: instance.name, id: instance.id });
      known.deferSuspectRecord(record);
      return;
    }
    const [list, tracked] = this.track(record);
    if (isReset && !isKnownAlive(known)) tracked.startRestoreProbation(this.horizon.read(nowMs), nowMs);
    const isNewAddress = known === undefined || formatAddress(known.instance) !== formatAddress(instance);
    if (!isReset && isNewAddress) {
      for (const [other, owner] of this.#addresses.findPredecessors(record)) {
        other.supersede(nowMs);
        this.#markDirty(owner, other);
      }
    }
    tracked.put(record, isReset);
    this.#markDirty(list, tracked);
  }

  delete(key: InstanceKey): void {
    const list = this.findList(key);
    const tracked = list?.instances.get(key.id);
    if (list === undefined || tracked === undefined) return;
    tracked.delete(key.prefix);
    this.#markDirty(list, tracked);
  }

  /**
   * Handles a record that a lagging watch delivers after the store has dropped it. The record is never listed as
   * registered.
   */
  skip(record: StoredRegistration): void {
    const list = this.findList({ prefix: record.prefix, name: record.instance.name });
    const tracked = list?.instances.get(record.instance.id);
    if (list === undefined || tracked === undefined) return;
    tracked.skipToRegistration(record);
    this.#markDirty(list, tracked);
  }

  /** Finds or adds the instance for a record, without storing the record. */
  track(record: StoredRegistration): [InstanceList, TrackedInstance] {
    const { name, id } = record.instance;
    let list = this.findList({ prefix: record.prefix, name });
    if (list === undefined) {
      list = new InstanceList(name, this.#mergesLayouts ? '' : record.prefix, this.#policy);
      this.#lists.set(name, [...this.getLists(name), list]);
    }
    let tracked = list.instances.get(id);
    if (tracked === undefined) {
      tracked = new TrackedInstance(record);
      list.instances.set(id, tracked);
      this.#addresses.add(list, tracked);
      this.#markDirty(list, tracked);
    }
    return [list, tracked];
  }

  /**
   * Treats a saved instance as if the store had listed it. An unconfirmed instance without a marker counts as
   * deregistered.
   */
  confirm(tracked: TrackedInstance): void {
    tracked.confirm();
  }

  /** Forgets an instance that the reader no longer reads, or whose address has refused a connection. */
  release(list: InstanceList, tracked: TrackedInstance): void {
    if (!list.has(tracked)) return;
    list.release(tracked);
    this.#markDirty(list, tracked);
  }

  /** A refused connection ends the hold. A timeout only hides the instance, because the network may be at fault. */
  recordProbe(list: InstanceList, held: TrackedInstance, result: ProbeResult): void {
    const wasHidden = held.isHidden;
    held.apply({ kind: 'probed', isOpen: result === 'open' });
    if (result === 'refused') this.release(list, held);
    else if (held.isHidden !== wasHidden) this.#markDirty(list, held);
  }

  setRecord(prefix: RecordPrefix, key: string, value: string | undefined): void {
    const [name, id] = this.records.set(prefix, key, value);
    if (name === ALL_SERVICES) return;
    for (const list of this.getLists(name)) {
      const tracked = list.instances.get(id);
      if (tracked !== undefined) this.#markDirty(list, tracked);
      else if (id === '') for (const instance of list.instances.values()) this.#markDirty(list, instance);
    }
  }

  /** Returns the markers that are missing from `pairs`. Each stays in effect until it is passed to {@link retractMarker}. */
  replaceRecords(range: RecordRange, pairs: Iterable<readonly [string, string]>): LostMarker[] {
    this.records.replace(range, pairs);
    const lost: LostMarker[] = [];
    for (const list of this.getLists(range.name)) {
      for (const [id, tracked] of list.instances) {
        this.#markDirty(list, tracked);
        const { mark } = tracked;
        if (range.prefix !== MARKERS_PREFIX || mark === undefined || mark.state === 'retracted') continue;
        if (this.records.getMarkerFacts(list.name, id).marker !== undefined) continue;
        lost.push({ list, tracked, origin: mark, wasPresent: mark.state === 'present' });
        tracked.setMarkState('lost');
      }
    }
    return lost;
  }

  /** Hides the saved holds of a range that has never been readable, because nothing would end them. */
  suspendHolds(range: RecordRange): void {
    this.records.suspend(range);
    for (const list of this.getLists(range.name)) this.#markDirty(list);
  }

  retractMarker(lost: LostMarker): void {
    if (!isStillLost(lost)) return;
    lost.tracked.setMarkState('retracted');
    this.#markDirty(lost.list, lost.tracked);
  }

  /** Applies the changes since the last call, and the deadlines that have passed. */
  settle(nowMs: number): SettleResult {
    for (const [list, instances] of this.#instancesWithDeadline) {
      if (list.dueMs <= nowMs) this.#markDirty(list);
      for (const tracked of instances) if (tracked.dueMs <= nowMs) this.#markDirty(list, tracked);
    }
    const changes: InstanceChange[] = [];
    const lists = new Set<InstanceList>();
    for (const [list, instances] of this.#dirtyInstances) {
      this.#dirtyInstances.delete(list);
      lists.add(list);
      this.#settleList(list, instances, nowMs, changes);
      list.version++;
      for (const tracked of instances) {
        const doubted =
          !list.has(tracked) || tracked.mark?.state === 'retracted' ? tracked.takeSuspectRecord() : undefined;
        if (doubted !== undefined) this.put(doubted, nowMs);
      }
    }
    return { lists: [...lists], changes };
  }

  #settleList(list: InstanceList, dirty: Set<TrackedInstance>, nowMs: number, changes: InstanceChange[]): void {
    const arrived = new Set<TrackedInstance>();
    for (const tracked of dirty) {
      if (!list.has(tracked)) continue;
      if (tracked.publishedView?.state !== 'up' || tracked.publishedView.held) arrived.add(tracked);
      const { instance } = tracked;
      tracked.update(this.records.getMarkerFacts(list.name, instance.id), nowMs);
      list.recordUpdate(tracked);
      if (tracked.mark !== undefined) this.horizon.observe(tracked.mark.writtenMs, nowMs);
      if (tracked.instance === instance) continue;
      this.#addresses.delete(tracked, instance);
      this.#addresses.add(list, tracked);
    }
    for (const duplicate of this.#addresses.findDuplicates(list, dirty, nowMs)) duplicate.supersede(nowMs);
    const facts = this.records.getListFacts(list.name);
    for (const tracked of list.applyRules(facts, arrived, nowMs)) dirty.add(tracked);

    const timed = this.#instancesWithDeadline.get(list) ?? new Set<TrackedInstance>();
    for (const tracked of dirty) {
      const isReleased = !list.has(tracked);
      const change = tracked.publish(isReleased || (facts.isSuspended && tracked.isMissing));
      if (change !== undefined) changes.push(change);
      if (isReleased) this.#addresses.delete(tracked, tracked.instance);
      if (!isReleased && Number.isFinite(tracked.dueMs)) timed.add(tracked);
      else timed.delete(tracked);
    }
    if (timed.size > 0 || Number.isFinite(list.dueMs)) this.#instancesWithDeadline.set(list, timed);
    else this.#instancesWithDeadline.delete(list);
    if (list.instances.size > 0) return;
    const others = this.getLists(list.name).filter((other) => other !== list);
    if (others.length > 0) this.#lists.set(list.name, others);
    else this.#lists.delete(list.name);
  }

  #markDirty(list: InstanceList, tracked?: TrackedInstance): void {
    list.version++;
    const dirty = this.#dirtyInstances.get(list) ?? new Set<TrackedInstance>();
    if (tracked !== undefined) dirty.add(tracked);
    this.#dirtyInstances.set(list, dirty);
  }
}

/** Whether the hold rules would apply to the instance if it expired. */
const isProtected = ({ mark, instance }: TrackedInstance): boolean =>
  mark !== undefined && mark.state !== 'retracted' && isUsable(instance);

/** A mirror whose keys have all expired cannot detect a restore, but the instance remembers its last revision. */
const predatesExpiry = ({ modified }: StoredRegistration, { isMissing, lastRecords }: TrackedInstance): boolean =>
  isMissing && lastRecords.some((last) => modified < last.modified);

/**
 * Whether the instance was registered or held before a restore, meaning that its record is not just a leftover from the
 * backup.
 */
const isKnownAlive = (known: TrackedInstance | undefined): boolean =>
  known !== undefined && (!known.isMissing || known.isHeld) && isUsable(known.instance);

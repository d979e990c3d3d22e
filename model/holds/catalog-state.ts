/**
 * The instances that a reader hands out, including those it holds. Every output feeds one of these with the keys that it
 * reads, and calls {@link CatalogState.settle} after each batch. It has no clock and does no I/O.
 */
import { InvalidRecord } from '../invalid-record.ts';
import { isUsable } from '../services/catalog.ts';
import { MARKERS_PREFIX, type MarkerOrigin } from '../services/hold-marker.ts';
import { formatEndpoint, type Instance } from '../services/instance.ts';
import { readInstance } from '../services/layout.ts';
import { ALL_SERVICES, HoldRecords, type RecordPrefix, type RecordRange } from './hold-records.ts';
import { type HoldPolicy, InstanceList, type MissingInstance } from './instance-list.ts';
import { MarkerHorizon } from './marker-horizon.ts';
import { type CatalogInstance, type Registration, type StoredValue, TrackedInstance } from './tracked-instance.ts';

/** An instance that a restore brought back counts only if it outlives this, which is several TTLs. */
const UNPROVEN_MS = 120_000;

export type ProbeResult = 'open' | 'refused' | 'timeout';

export interface InstanceKey {
  /** With a trailing slash. */
  readonly prefix: string;
  readonly name: string;
  readonly id: string;
}

/** `before` or `after` is undefined if the instance came or left. */
export type InstanceChange = readonly [before: CatalogInstance | undefined, after: CatalogInstance | undefined];

export interface LostMarker {
  readonly list: InstanceList;
  readonly tracked: TrackedInstance;
  readonly origin: MarkerOrigin;
}

/** False once the marker has been written again or retracted, or the instance was released. */
export function isStillLost({ list, tracked, origin }: LostMarker): boolean {
  return (
    tracked.mark === origin && tracked.mark.state === 'lost' && list.instances.get(tracked.instance.id) === tracked
  );
}

export interface Settled {
  /** The lists that may have changed. */
  readonly lists: readonly InstanceList[];
  /** Covers held instances whether or not a list has room for them. */
  readonly changes: readonly InstanceChange[];
}

/** Takes the last two segments of a key as the service and ID. */
export function splitInstanceKey(key: string): InstanceKey | undefined {
  const idAt = key.lastIndexOf('/') + 1;
  const nameAt = idAt < 2 ? 0 : key.lastIndexOf('/', idAt - 2) + 1;
  return nameAt === 0
    ? undefined
    : { prefix: key.slice(0, nameAt), name: key.slice(nameAt, idAt - 1), id: key.slice(idAt) };
}

export function readRegistration({ prefix, name, id }: InstanceKey, stored: StoredValue): Registration | InvalidRecord {
  const { value, lease, created, modified } = stored;
  const record = readInstance(`${name}/${id}`, value);
  return record instanceof InvalidRecord ? record : { ...record, prefix, value, lease, created, modified };
}

const addressOf = (instance: Instance): string => `${instance.protocol}/${formatEndpoint(instance)}`;

export class CatalogState {
  readonly records = new HoldRecords();
  readonly horizon = new MarkerHorizon();
  readonly #policy: HoldPolicy;
  readonly #mergesLayouts: boolean;
  readonly #lists = new Map<string, InstanceList[]>();
  readonly #byAddress = new Map<string, Map<TrackedInstance, InstanceList>>();
  readonly #dirty = new Map<InstanceList, Set<TrackedInstance>>();
  /** Lists with a deadline, and their instances that have one of their own. */
  readonly #timed = new Map<InstanceList, Set<TrackedInstance>>();

  /** Without `mergesLayouts`, each prefix has its own lists, as a template that reads keys sees them. */
  constructor(policy: HoldPolicy, mergesLayouts: boolean) {
    this.#policy = policy;
    this.#mergesLayouts = mergesLayouts;
  }

  /** When {@link settle} must be called although nothing has changed. */
  get dueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const [list, instances] of this.#timed) {
      dueMs = Math.min(dueMs, list.dueMs);
      for (const tracked of instances) dueMs = Math.min(dueMs, tracked.dueMs);
    }
    return dueMs;
  }

  get holding(): InstanceList[] {
    return [...this.#timed.keys()].filter(({ held }) => held.length > 0);
  }

  lists(name = ALL_SERVICES): readonly InstanceList[] {
    return name === ALL_SERVICES ? [...this.#lists.values()].flat() : (this.#lists.get(name) ?? []);
  }

  findList({ prefix, name }: Omit<InstanceKey, 'id'>): InstanceList | undefined {
    return this.#lists.get(name)?.find((list) => this.#mergesLayouts || list.prefix === prefix);
  }

  /** `isKnownReset`: the record is from the first list after a restore or rebuild. */
  put(record: Registration, nowMs: number, isKnownReset = false): void {
    const { prefix, instance, lease, value, modified } = record;
    const known = this.findList({ prefix, name: instance.name })?.instances.get(instance.id);
    const old = known?.records.find((each) => each.prefix === prefix);
    if (known !== undefined && old?.modified === modified && old.lease === lease && old.value === value) {
      known.isFromDisk = false;
      return;
    }
    // A compaction can hide a restore from the mirror.
    const isReset = isKnownReset || modified < (old?.modified ?? 0);
    const isProtected = known?.mark !== undefined && known.mark.state !== 'retracted' && isUsable(known.instance);
    if (isReset && isProtected && !isUsable(instance)) {
      // The restore may have lost a later recovery, which counts as an expiry.
      this.delete({ prefix, name: instance.name, id: instance.id });
      known.doubted = record;
      return;
    }
    const [list, tracked] = this.track(record);
    const wasListed = known !== undefined && isUsable(known.instance) && (known.absence?.phase ?? 'held') === 'held';
    if (!isReset) tracked.unprovenUntilMs = 0;
    else if (!wasListed) {
      tracked.unprovenUntilMs = nowMs + UNPROVEN_MS;
      tracked.provenAfterMs = this.horizon.read(nowMs);
    }
    if (!isReset && (known === undefined || addressOf(known.instance) !== addressOf(instance)))
      this.#supersede(record, nowMs);
    tracked.supersededMs = Number.NEGATIVE_INFINITY;
    tracked.put(record);
    this.#touch(list, tracked);
  }

  delete(key: InstanceKey): void {
    const list = this.findList(key);
    const tracked = list?.instances.get(key.id);
    if (list === undefined || tracked === undefined) return;
    tracked.delete(key.prefix);
    this.#touch(list, tracked);
  }

  /** Finds or adds the instance of a record, without storing the record. */
  track(record: Registration): [InstanceList, TrackedInstance] {
    const { name, id } = record.instance;
    let list = this.findList({ prefix: record.prefix, name });
    if (list === undefined) {
      list = new InstanceList(name, this.#mergesLayouts ? '' : record.prefix, this.#policy);
      this.#lists.set(name, [...this.lists(name), list]);
    }
    let tracked = list.instances.get(id);
    if (tracked === undefined) {
      tracked = new TrackedInstance(record);
      list.instances.set(id, tracked);
      this.#index(list, tracked);
      this.#touch(list, tracked);
    }
    return [list, tracked];
  }

  /** Treats a saved instance as one that the store has listed. Otherwise, it counts as removed if it has no marker. */
  confirm(tracked: TrackedInstance): void {
    tracked.isFromDisk = false;
  }

  /** Forgets an instance that the reader no longer reads, or whose address has refused a connection. */
  release(list: InstanceList, tracked: TrackedInstance): void {
    if (list.instances.get(tracked.instance.id) !== tracked) return;
    list.release(tracked);
    this.#touch(list, tracked);
  }

  noteProbe(list: InstanceList, held: MissingInstance, result: ProbeResult): void {
    const { absence } = held;
    const isListed = result === 'open';
    if (result === 'refused') this.release(list, held);
    else if (absence.isListed !== isListed) this.#touch(list, held);
    absence.isListed = isListed;
    absence.isProbed = true;
  }

  setRecord(prefix: RecordPrefix, key: string, value: string | undefined): void {
    const [name, id] = this.records.set(prefix, key, value);
    if (name === ALL_SERVICES) return;
    for (const list of this.lists(name)) {
      const tracked = list.instances.get(id);
      if (tracked !== undefined) this.#touch(list, tracked);
      else if (id === '') for (const each of list.instances.values()) this.#touch(list, each);
    }
  }

  /** Returns the markers that are missing from the list. Each counts until it is passed to {@link retract}. */
  replaceRecords(range: RecordRange, pairs: Iterable<readonly [string, string]>): LostMarker[] {
    this.records.replace(range, pairs);
    const lost: LostMarker[] = [];
    for (const list of this.lists(range.name)) {
      for (const [id, tracked] of list.instances) {
        this.#touch(list, tracked);
        const { mark } = tracked;
        if (range.prefix !== MARKERS_PREFIX || mark === undefined || mark.state === 'retracted') continue;
        if (this.records.describeMarker(list.name, id).marker !== undefined) continue;
        mark.state = 'lost';
        lost.push({ list, tracked, origin: mark });
      }
    }
    return lost;
  }

  retract(lost: LostMarker): void {
    const { mark } = lost.tracked;
    if (mark === undefined || !isStillLost(lost)) return;
    mark.state = 'retracted';
    this.#touch(lost.list, lost.tracked);
  }

  /** Applies the changes since the last call, and the deadlines that have passed. */
  settle(nowMs: number): Settled {
    for (const [list, instances] of this.#timed) {
      if (list.dueMs <= nowMs) this.#touch(list);
      for (const tracked of instances) if (tracked.dueMs <= nowMs) this.#touch(list, tracked);
    }
    const changes: InstanceChange[] = [];
    const lists = new Set<InstanceList>();
    for (const [list, instances] of this.#dirty) {
      this.#dirty.delete(list);
      lists.add(list);
      this.#settleList(list, instances, nowMs, changes);
      for (const tracked of instances) {
        const { doubted, mark, instance } = tracked;
        if (doubted === undefined || (list.instances.get(instance.id) === tracked && mark?.state !== 'retracted'))
          continue;
        tracked.doubted = undefined;
        this.put(doubted, nowMs);
      }
    }
    return { lists: [...lists], changes };
  }

  #settleList(list: InstanceList, dirty: Set<TrackedInstance>, nowMs: number, changes: InstanceChange[]): void {
    const isMember = (tracked: TrackedInstance): boolean => list.instances.get(tracked.instance.id) === tracked;
    const arrived = new Set<TrackedInstance>();
    for (const tracked of dirty) {
      if (!isMember(tracked)) continue;
      if (tracked.published?.state !== 'up' || tracked.published.held) arrived.add(tracked);
      const { instance } = tracked;
      tracked.update(this.records.describeMarker(list.name, instance.id), nowMs);
      list.note(tracked);
      if (tracked.mark !== undefined) this.horizon.note(tracked.mark.writtenMs, nowMs);
      if (tracked.instance === instance) continue;
      this.#unindex(instance, tracked);
      this.#index(list, tracked);
    }
    this.#supersedeDuplicates(list, dirty, nowMs);
    for (const tracked of list.applyRules(this.records.describeList(list.name), arrived, nowMs)) dirty.add(tracked);

    const timed = this.#timed.get(list) ?? new Set<TrackedInstance>();
    for (const tracked of dirty) {
      const { absence, published } = tracked;
      const isKept = isMember(tracked);
      const isListed = isKept && (absence === undefined || (tracked.isHeld && absence.isListed));
      tracked.published = isListed ? tracked.view : undefined;
      if (tracked.published !== published) changes.push([published, tracked.published]);
      if (!isKept) this.#unindex(tracked.instance, tracked);
      if (isKept && Number.isFinite(tracked.dueMs)) timed.add(tracked);
      else timed.delete(tracked);
    }
    if (timed.size > 0 || Number.isFinite(list.dueMs)) this.#timed.set(list, timed);
    else this.#timed.delete(list);
    if (list.instances.size > 0) return;
    const others = this.lists(list.name).filter((other) => other !== list);
    if (others.length > 0) this.#lists.set(list.name, others);
    else this.#lists.delete(list.name);
  }

  /** Another program now listens at the address, so a probe would no longer say anything about the earlier instance. */
  #supersede({ instance, lease, created }: Registration, nowMs: number): void {
    if (instance.port === 0) return;
    for (const [other, list] of this.#byAddress.get(addressOf(instance)) ?? []) {
      const isSame = other.instance.name === instance.name && other.instance.id === instance.id;
      if (isSame || other.record.lease === lease) continue;
      // Revisions cannot be compared across a restore, which only a missing instance can predate.
      if (other.absence === undefined && other.record.modified >= created) continue;
      other.supersededMs = nowMs;
      this.#touch(list, other);
    }
  }

  /** A renamed host or cluster registers its addresses twice. Holding one copy would undo a drain of the other. */
  #supersedeDuplicates(list: InstanceList, changed: Iterable<TrackedInstance>, nowMs: number): void {
    if (!list.hasMissing) return;
    const instances = Array.from(changed, ({ instance }) => instance).filter(({ port }) => port !== 0);
    for (const address of new Set(instances.map(addressOf))) {
      const copies = [...(this.#byAddress.get(address) ?? [])].flatMap(([each, owner]) => (owner === list ? each : []));
      const registered = copies.filter(({ absence }) => absence === undefined);
      for (const each of copies) {
        if (each.absence && registered.some((other) => other.standsInFor(each, nowMs))) each.supersededMs = nowMs;
      }
    }
  }

  #index(list: InstanceList, tracked: TrackedInstance): void {
    const address = addressOf(tracked.instance);
    this.#byAddress.set(address, (this.#byAddress.get(address) ?? new Map()).set(tracked, list));
  }

  #unindex(instance: Instance, tracked: TrackedInstance): void {
    const address = addressOf(instance);
    const found = this.#byAddress.get(address);
    if (found?.delete(tracked) && found.size === 0) this.#byAddress.delete(address);
  }

  #touch(list: InstanceList, tracked?: TrackedInstance): void {
    const dirty = this.#dirty.get(list) ?? new Set<TrackedInstance>();
    if (tracked !== undefined) dirty.add(tracked);
    this.#dirty.set(list, dirty);
  }
}

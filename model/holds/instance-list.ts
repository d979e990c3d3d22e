/** The instances of one service, and the rules that decide which of the missing ones stay listed. */
import { isUsable } from '../services/catalog.ts';
import type { Instance } from '../services/instance.ts';
import { listServedGroups } from './groups.ts';
import { Shortage } from './reserves.ts';
import type { Absence, CatalogInstance, TrackedInstance } from './tracked-instance.ts';
import { Vacancies } from './vacancies.ts';

/** Expiries within this time count as one event. */
export const EXPIRY_WINDOW_MS = 60_000;
/** Expiries this close together are treated as if they had arrived in one batch. */
const SIMULTANEOUS_MS = 500;
/** The expiries of one outage are up to a third of a TTL apart. Readers do not know TTLs; this covers up to 30 s. */
const SAME_OUTAGE_MS = 10_000;
/** Fewer unmarked instances often stop together on purpose, as in a restart. */
const GUARDED_MIN = 3;

export interface HoldPolicy {
  /** The limit on any hold; 0 turns holds off. */
  readonly maxMs: number;
  /** Whether held instances must accept connections. */
  readonly isProbing: boolean;
  /** How long {@link InstanceList.guarded} keeps instances whose removal cannot be told from expiry. */
  readonly guardMs: number;
}

export interface ListFacts {
  /** False if the reader cannot read the markers or overrides, and so could hold an instance that was removed. */
  readonly isInformed: boolean;
  isDrained(id: string): boolean;
}

export type InstanceFilter = (instance: Instance) => boolean;
export type MissingInstance = TrackedInstance & { absence: Absence };

const ALL: InstanceFilter = () => true;

export class InstanceList {
  readonly name: string;
  /** Empty if the list merges all layouts. */
  readonly prefix: string;
  readonly instances = new Map<string, TrackedInstance>();
  /** The usable instances before the current expiries, by ID. */
  before = new Map<string, Instance>();
  /** When {@link applyRules} must be called although nothing has changed. */
  dueMs = Number.POSITIVE_INFINITY;
  readonly #policy: HoldPolicy;
  readonly #missing = new Set<MissingInstance>();
  /** Recently lost instances that cannot be held, oldest first. Their return must not displace a held one. */
  readonly #unholdable = new Map<Instance, number>();
  #held: readonly MissingInstance[] = [];
  #guarded: readonly MissingInstance[] = [];

  constructor(name: string, prefix: string, policy: HoldPolicy) {
    this.name = name;
    this.prefix = prefix;
    this.#policy = policy;
  }

  /** Includes reserves, and those that are hidden for now. The latest expiry comes first. */
  get held(): readonly MissingInstance[] {
    return this.#held;
  }

  get hasMissing(): boolean {
    return this.#missing.size > 0;
  }

  /** Returns the matching registered instances in any state, followed by the held ones that fill the list. */
  select(filter = ALL): CatalogInstance[] {
    const found: CatalogInstance[] = [];
    for (const each of this.instances.values()) if (!each.absence && filter(each.instance)) found.push(each.view);
    for (const { view } of this.selectHeld(filter)) found.push(view);
    return found;
  }

  selectHeld(filter = ALL): MissingInstance[] {
    if (this.#held.length === 0) return [];
    const serving = this.#serving().filter(filter);
    const vacancies = new Vacancies([...this.before.values()].filter(filter), serving);
    const listed = this.#held.filter(({ absence, instance }) => absence.isListed && filter(instance));
    const held = listed.filter(({ absence, instance }) => !absence.isReserve && vacancies.fill(instance));
    const reserves = listed.filter(({ absence }) => absence.isReserve);
    const usable = [...serving, ...held.map(({ instance }) => instance)].filter(({ weight }) => weight > 0);
    return reserves.length > usable.length ? [...held, ...reserves] : held;
  }

  /** The held instances that are in the whole list, or in the list for one of their tags or their zone. */
  listedHeld(): MissingInstance[] {
    const listed = new Set(this.selectHeld());
    const others = this.#held.filter((each) => each.absence.isListed && !listed.has(each));
    for (const group of new Set(others.flatMap(({ instance }) => listServedGroups(instance)))) {
      for (const each of this.selectHeld((instance) => listServedGroups(instance).includes(group))) listed.add(each);
    }
    return [...listed];
  }

  /** The usable instances, followed by missing ones without a marker if they outnumber those. */
  guarded(filter = ALL): CatalogInstance[] {
    const usable = this.select(filter).filter(isUsable);
    const missing = this.#guarded.filter(({ instance }) => filter(instance));
    const isSuspicious = missing.length > usable.length && (missing.length >= GUARDED_MIN || usable.length === 0);
    return isSuspicious ? [...usable, ...missing.map(({ view }) => view)] : usable;
  }

  needsProbe({ mark }: TrackedInstance): boolean {
    return this.#policy.isProbing && mark?.fixedMs === undefined;
  }

  /** Must be called after each update of an instance. */
  note(tracked: TrackedInstance): void {
    if (tracked.absence === undefined) this.#missing.delete(tracked as MissingInstance);
    else this.#missing.add(tracked as MissingInstance);
  }

  /** Forgets a missing instance for good. */
  release(tracked: TrackedInstance): void {
    this.#missing.delete(tracked as MissingInstance);
    this.instances.delete(tracked.instance.id);
  }

  /** `arrived` are the instances that have only just become usable. Returns those that were or still are missing. */
  applyRules(facts: ListFacts, arrived: ReadonlySet<TrackedInstance>, nowMs: number): MissingInstance[] {
    const missing = [...this.#missing];
    // The last instance to expire may be one that cannot be held, such as that of an older agent.
    const losses = missing.filter(({ absence, mark, instance }) => {
      return absence.sinceMs === nowMs && mark?.state !== 'retracted' && isUsable(instance);
    });
    const hasLoss = losses.length > 0;
    this.#noteUnholdable(losses, nowMs);
    let hasAged = false;
    for (const each of missing) {
      if (nowMs < this.#keptUntilMs(each, facts)) continue;
      hasAged ||= each.absence.phase === 'removed';
      if (each.absence.isReserve) each.absence.phase = 'reserved';
      if (nowMs >= this.#keptUntilMs(each, facts)) this.release(each);
    }
    const holdable = [...this.#missing].filter((each) => this.#isHoldable(each, facts, nowMs));
    const expired = holdable.filter(({ absence }) => absence.phase !== 'reserved');
    const hasExpiry = expired.some(({ absence }) => absence.phase === 'new');
    if (expired.length === 0) this.before.clear();
    else this.#weigh(expired, arrived, { hasAged, hasLoss }, nowMs);
    const held = this.#releaseDisplaced(expired.filter(({ absence }) => absence.phase === 'held'));
    const removed = holdable.filter(({ absence }) => absence.phase !== 'held');
    this.#held = [...held, ...this.#selectReserves(removed, hasExpiry, nowMs)].sort(
      (a, b) => b.absence.sinceMs - a.absence.sinceMs || (a.instance.id < b.instance.id ? -1 : 1),
    );
    const guardEndMs = ({ absence }: MissingInstance): number => absence.sinceMs + this.#policy.guardMs;
    this.#guarded = [...this.#missing].filter((each) => this.#isGuardable(each) && nowMs < guardEndMs(each));
    this.dueMs = Number.POSITIVE_INFINITY;
    for (const each of this.#missing) this.dueMs = Math.min(this.dueMs, this.#keptUntilMs(each, facts));
    for (const each of this.#guarded) this.dueMs = Math.min(this.dueMs, guardEndMs(each));
    return missing;
  }

  /** Holds all recent expiries if a new one makes them the majority. */
  #weigh(
    expired: readonly MissingInstance[],
    arrived: ReadonlySet<TrackedInstance>,
    { hasAged, hasLoss }: { hasAged: boolean; hasLoss: boolean },
    nowMs: number,
  ): void {
    const isHolding = expired.some(({ absence }) => absence.phase === 'held');
    const fresh = expired.filter(({ absence }) => absence.phase === 'new');
    if (!isHolding && (hasAged || fresh.length === expired.length)) {
      const survivors = [...this.instances.values()].filter((each) => each.isServing && !arrived.has(each));
      this.before = new Map(survivors.map(({ instance }) => [instance.id, instance]));
    }
    for (const { instance } of expired) if (!this.before.has(instance.id)) this.before.set(instance.id, instance);
    if (fresh.length === 0 && !hasLoss) return;
    const isMajority = 2 * expired.length > this.before.size || expired.length > this.#serving().length;
    if (isMajority && !isHolding) this.#countUnholdable(expired);
    for (const each of isMajority ? expired : fresh) {
      if (isMajority) {
        if (each.absence.phase === 'removed' && !each.absence.isReserve) this.#requireProbe(each, nowMs);
        each.absence.isReserve = false;
      }
      each.absence.phase = isMajority ? 'held' : 'removed';
    }
  }

  #noteUnholdable(losses: readonly MissingInstance[], nowMs: number): void {
    for (const [instance, lostMs] of this.#unholdable) {
      if (nowMs - lostMs <= EXPIRY_WINDOW_MS + SAME_OUTAGE_MS) break;
      this.#unholdable.delete(instance);
    }
    for (const { instance, mark, unprovenUntilMs } of losses) {
      if ((mark === undefined || mark.fixedMs === 0) && unprovenUntilMs === 0) this.#unholdable.set(instance, nowMs);
    }
  }

  /** Those that were lost after the first expiry are in {@link before} already. */
  #countUnholdable(expired: readonly MissingInstance[]): void {
    const firstMs = expired.reduce((ms, { absence }) => Math.min(ms, absence.sinceMs), Number.POSITIVE_INFINITY);
    for (const [instance, lostMs] of this.#unholdable) {
      const isSameOutage = firstMs - SAME_OUTAGE_MS <= lostMs && lostMs <= firstMs;
      if (isSameOutage && !this.before.has(instance.id)) this.before.set(instance.id, instance);
    }
  }

  /** An instance that has already left the list must prove that it is alive. */
  #requireProbe(tracked: MissingInstance, nowMs: number): void {
    if (nowMs - tracked.absence.sinceMs >= SIMULTANEOUS_MS) tracked.absence.isListed = !this.needsProbe(tracked);
  }

  /** Only an expiry counts for a tag: otherwise draining a new primary would bring back the old one. */
  #selectReserves(removed: readonly MissingInstance[], hasExpiry: boolean, nowMs: number): MissingInstance[] {
    if (removed.length === 0) return [];
    const shortage = new Shortage(
      removed.map(({ instance }) => instance),
      this.#serving(),
    );
    for (const each of removed) {
      const { absence, instance } = each;
      const isNeeded = shortage.needs(instance, hasExpiry || absence.isReserve === true);
      if (isNeeded && !absence.isReserve) this.#requireProbe(each, nowMs);
      if (!isNeeded && absence.isReserve) this.release(each);
      absence.isReserve = isNeeded;
    }
    return removed.filter(({ absence }) => absence.isReserve);
  }

  /** Returns the others. */
  #releaseDisplaced(held: MissingInstance[]): MissingInstance[] {
    if (held.length === 0) return held;
    const vacancies = new Vacancies(this.before.values(), this.#serving());
    for (const each of held) if (vacancies.isDisplaced(each.instance)) this.release(each);
    return held.filter((each) => this.#missing.has(each));
  }

  #serving(): Instance[] {
    return [...this.instances.values()].filter(({ isServing }) => isServing).map(({ instance }) => instance);
  }

  /** Until when a missing instance is remembered. An unmarked one is, because its marker may be about to arrive. */
  #keptUntilMs(tracked: MissingInstance, facts: ListFacts): number {
    const { instance, mark, absence } = tracked;
    const isRemoved = mark === undefined ? tracked.isFromDisk : mark.state === 'retracted' || mark.fixedMs === 0;
    const isSuperseded = tracked.isSuperseded(absence.sinceMs);
    if (isRemoved || isSuperseded || !isUsable(instance) || tracked.unprovenUntilMs > 0) return 0;
    if (facts.isDrained(instance.id)) return 0;
    if (absence.phase === 'held' || absence.phase === 'reserved') return absence.sinceMs + this.#holdMs(tracked);
    if (absence.isReserve) return absence.sinceMs + Math.min(EXPIRY_WINDOW_MS, this.#holdMs(tracked));
    return absence.sinceMs + Math.max(EXPIRY_WINDOW_MS, this.#isGuardable(tracked) ? this.#policy.guardMs : 0);
  }

  #isHoldable(tracked: MissingInstance, { isInformed }: ListFacts, nowMs: number): boolean {
    const { mark, absence } = tracked;
    if (absence.phase === 'held' || absence.phase === 'reserved') return true;
    if (mark === undefined || !isInformed || nowMs >= absence.sinceMs + this.#holdMs(tracked)) return false;
    return !this.needsProbe(tracked) || isProbeable(tracked.instance);
  }

  /** An instance that the rules for holds could not decide on. */
  #isGuardable({ mark, absence }: MissingInstance): boolean {
    return absence.phase === 'new' && mark?.fixedMs === undefined;
  }

  #holdMs({ mark }: TrackedInstance): number {
    return Math.min(this.#policy.maxMs, mark?.fixedMs ?? Number.POSITIVE_INFINITY);
  }
}

const isProbeable = ({ protocol, port }: Instance): boolean => protocol === 'tcp' && port !== 0;

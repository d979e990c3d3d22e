/** The instances of one service. Applies retention.ts and list-rules.ts to missing instances, and serves queries. */
import { isUsable } from '../services/catalog.ts';
import type { Instance } from '../services/instance.ts';
import { listServedGroups } from './groups.ts';
import * as rules from './list-rules.ts';
import * as retention from './retention.ts';
import type { CatalogInstance, TrackedInstance } from './tracked-instance.ts';

export type InstanceFilter = (instance: Instance) => boolean;

const MATCH_ALL: InstanceFilter = () => true;

export class InstanceList {
  readonly name: string;
  /** Empty if the list merges all layouts. */
  readonly prefix: string;
  readonly instances = new Map<string, TrackedInstance>();
  /** The instances that were serving before the current outage, by ID. Empty if there is no outage. */
  readonly baseline = new Map<string, Instance>();
  /** Increases whenever the result of a query may have changed, so that readers can cache it. */
  version = 0;
  readonly #policy: retention.HoldPolicy;
  readonly #missingInstances = new Set<TrackedInstance>();
  /** The time at which each unholdable instance was lost, oldest first. */
  readonly #unholdableLossTimes = new Map<Instance, number>();
  #heldInstances: readonly TrackedInstance[] = [];
  #guardedInstances: readonly TrackedInstance[] = [];
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(name: string, prefix: string, policy: retention.HoldPolicy) {
    this.name = name;
    this.prefix = prefix;
    this.#policy = policy;
  }

  /**
   * Includes reserves and temporarily hidden instances. Sorted in the order that fills vacancies: most recently expired first, then by ID.
   */
  get held(): readonly TrackedInstance[] {
    return this.#heldInstances;
  }

  get hasMissing(): boolean {
    return this.#missingInstances.size > 0;
  }

  /** When {@link applyRules} must next be called, even if nothing changes. */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** False once the instance has been released. */
  has(tracked: TrackedInstance): boolean {
    return this.instances.get(tracked.instance.id) === tracked;
  }

  /** Returns the matching registered instances in any state, followed by the held ones that fill the list. */
  select(filter = MATCH_ALL): CatalogInstance[] {
    const found: CatalogInstance[] = [];
    for (const tracked of this.instances.values())
      if (!tracked.isMissing && filter(tracked.instance)) found.push(tracked.view);
    for (const { view } of this.selectHeld(filter)) found.push(view);
    return found;
  }

  /** The filter is applied first, so an instance can be in the list for its tag or zone but not in the full list. */
  selectHeld(filter = MATCH_ALL): TrackedInstance[] {
    if (this.#heldInstances.length === 0) return [];
    const serving = this.#listServing().filter(filter);
    const visible = this.#heldInstances.filter(({ isHidden, instance }) => !isHidden && filter(instance));
    const candidates = visible.filter(({ isReserve }) => !isReserve);
    const reserves = visible.filter(({ isReserve }) => isReserve);
    const held = rules.fillVacancies(candidates, [...this.baseline.values()].filter(filter), serving);
    const others = [...serving, ...held.map(({ instance }) => instance)];
    return rules.shouldShowReserves(reserves.length, others) ? [...held, ...reserves] : held;
  }

  /** Returns the held instances that appear in the full list, or in the list for one of their tags or their zone. */
  selectVisibleHeld(): TrackedInstance[] {
    const listed = new Set(this.selectHeld());
    const others = this.#heldInstances.filter((tracked) => !tracked.isHidden && !listed.has(tracked));
    for (const group of new Set(others.flatMap(({ instance }) => listServedGroups(instance)))) {
      for (const tracked of this.selectHeld((instance) => listServedGroups(instance).includes(group)))
        listed.add(tracked);
    }
    return [...listed];
  }

  /**
   * Returns the usable instances from {@link select}, followed by the undecided instances if they outnumber the usable
   * ones.
   */
  selectGuarded(filter = MATCH_ALL): CatalogInstance[] {
    const usable = this.select(filter).filter(isUsable);
    const missing = this.#guardedInstances.filter(({ instance }) => filter(instance));
    return rules.shouldShowGuarded(missing.length, usable.length)
      ? [...usable, ...missing.map(({ view }) => view)]
      : usable;
  }

  needsProbe(tracked: TrackedInstance): boolean {
    return retention.needsProbe(tracked, this.#policy);
  }

  /** Must be called after each update of an instance. */
  recordUpdate(tracked: TrackedInstance): void {
    if (tracked.isMissing) this.#missingInstances.add(tracked);
    else this.#missingInstances.delete(tracked);
  }

  /** Permanently forgets an instance. */
  release(tracked: TrackedInstance): void {
    this.#missingInstances.delete(tracked);
    this.instances.delete(tracked.instance.id);
  }

  /**
   * Runs after every change and at every deadline. `arrived` contains the instances that have just become usable.
   * Returns the instances that were or still are missing.
   */
  applyRules(facts: retention.ListFacts, arrived: ReadonlySet<TrackedInstance>, nowMs: number): TrackedInstance[] {
    const missing = [...this.#missingInstances];
    const hasLoss = this.#recordLosses(nowMs);
    const hasAged = this.#applyRetention(facts, nowMs);
    const holdable = [...this.#missingInstances].filter((tracked) =>
      retention.isHoldable(tracked, facts, this.#policy, nowMs),
    );
    const expired = holdable.filter(({ state }) => state.kind !== 'agedReserve');
    // A deregistration never starts a hold. An expiry can, even if that instance cannot be held.
    const hasExpiry = hasLoss || expired.some(({ isUndecided }) => isUndecided);
    this.#updateBaseline(expired, arrived, hasAged);
    if (holdable.length > 0) {
      const serving = this.#listServing();
      if (hasExpiry) this.#applyMajority(expired, serving, nowMs);
      this.#applyVacancies(holdable.filter(isInMajority));
      this.#applyReserves(holdable.filter(isInMinority), serving, hasExpiry, nowMs);
    }
    this.#heldInstances = holdable.filter((tracked) => tracked.isHeld && this.has(tracked)).sort(compareByExpiry);
    this.#guardedInstances = [...this.#missingInstances].filter(
      (tracked) => nowMs < retention.computeGuardDeadlineMs(tracked, this.#policy),
    );
    this.#dueMs = this.#findDueMs(facts);
    return missing;
  }

  /** Returns whether a healthy instance has just gone missing without being deregistered. */
  #recordLosses(nowMs: number): boolean {
    for (const [instance, lostMs] of this.#unholdableLossTimes) {
      if (nowMs - lostMs <= retention.EXPIRY_WINDOW_MS + rules.SAME_OUTAGE_MS) break;
      this.#unholdableLossTimes.delete(instance);
    }
    const losses = [...this.#missingInstances].filter(({ missingSinceMs, mark, instance }) => {
      return missingSinceMs === nowMs && mark?.state !== 'retracted' && isUsable(instance);
    });
    for (const { instance, mark, isOnProbation } of losses) {
      if ((mark === undefined || mark.fixedMs === 0) && !isOnProbation) this.#unholdableLossTimes.set(instance, nowMs);
    }
    return losses.length > 0;
  }

  /** Returns whether a minority instance has stopped counting as a recent expiry. */
  #applyRetention(facts: retention.ListFacts, nowMs: number): boolean {
    const isOverdue = (tracked: TrackedInstance): boolean =>
      nowMs >= retention.computeRetentionDeadlineMs(tracked, facts, this.#policy);
    const overdue = [...this.#missingInstances].filter(isOverdue);
    const hasAged = overdue.some(({ state }) => state.kind === 'removed' || state.kind === 'recentReserve');
    for (const tracked of overdue) {
      tracked.apply({ kind: 'aged' });
      if (isOverdue(tracked)) this.release(tracked);
    }
    return hasAged;
  }

  /**
   * The baseline is captured at the first expiry, and again when an expiry ages out. It is never recaptured while a
   * majority is held.
   */
  #updateBaseline(expired: readonly TrackedInstance[], arrived: ReadonlySet<TrackedInstance>, hasAged: boolean): void {
    if (expired.length === 0) this.baseline.clear();
    else if (expired.every(({ isUndecided }) => isUndecided) || (hasAged && !expired.some(isInMajority))) {
      this.baseline.clear();
      for (const tracked of this.instances.values())
        if (tracked.isServing && !arrived.has(tracked)) this.#addToBaseline(tracked.instance);
    }
    for (const { instance } of expired) this.#addToBaseline(instance);
  }

  #addToBaseline(instance: Instance): void {
    if (!this.baseline.has(instance.id)) this.baseline.set(instance.id, instance);
  }

  #applyMajority(expired: readonly TrackedInstance[], serving: readonly Instance[], nowMs: number): void {
    const isMajority = rules.isMajority(expired.length, this.baseline.size, serving.length);
    if (isMajority && !expired.some(isInMajority)) {
      for (const instance of rules.findUnholdableInstances(this.#unholdableLossTimes, expired))
        this.#addToBaseline(instance);
    }
    const kind = isMajority ? 'majority' : 'minority';
    for (const tracked of expired) tracked.apply({ kind, nowMs, needsProbe: this.needsProbe(tracked) });
  }

  /** A release is final, so wait for a new instance's `json` record, which may reveal a weight of 0. */
  #applyVacancies(held: readonly TrackedInstance[]): void {
    if (held.length === 0) return;
    const serving = this.#listServing(held.some(hasDetails) ? hasDetails : undefined);
    for (const tracked of rules.findDisplacedInstances(held, [...this.baseline.values()], serving))
      this.release(tracked);
  }

  /**
   * A reserve that is no longer needed has been replaced and is released, unless the shortage may have ended only
   * because other holds ended.
   */
  #applyReserves(minority: TrackedInstance[], serving: readonly Instance[], hasExpiry: boolean, nowMs: number): void {
    if (minority.length === 0) return;
    const needed = rules.findNeededReserves(minority, serving, hasExpiry);
    const hasHoldEnded = this.#heldInstances.some((tracked) => !this.has(tracked) || !tracked.isMissing);
    for (const tracked of minority) {
      if (needed.has(tracked)) tracked.apply({ kind: 'shortage', nowMs, needsProbe: this.needsProbe(tracked) });
      else if (tracked.state.kind === 'recentReserve' && hasHoldEnded) tracked.apply({ kind: 'unneeded' });
      else if (tracked.isReserve) this.release(tracked);
    }
  }

  #findDueMs(facts: retention.ListFacts): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const tracked of this.#missingInstances)
      dueMs = Math.min(dueMs, retention.computeRetentionDeadlineMs(tracked, facts, this.#policy));
    for (const tracked of this.#guardedInstances)
      dueMs = Math.min(dueMs, retention.computeGuardDeadlineMs(tracked, this.#policy));
    return dueMs;
  }

  #listServing(predicate?: (tracked: TrackedInstance) => boolean): Instance[] {
    const serving = [...this.instances.values()].filter(
      (tracked) => tracked.isServing && (predicate?.(tracked) ?? true),
    );
    return serving.map(({ instance }) => instance);
  }
}

const hasDetails = ({ record }: TrackedInstance): boolean => record.layout === 'json';
const isInMajority = ({ state }: TrackedInstance): boolean => state.kind === 'held';
const isInMinority = ({ state, isReserve }: TrackedInstance): boolean => state.kind === 'removed' || isReserve;
const compareByExpiry = (a: TrackedInstance, b: TrackedInstance): number =>
  b.missingSinceMs - a.missingSinceMs || (a.instance.id < b.instance.id ? -1 : 1);

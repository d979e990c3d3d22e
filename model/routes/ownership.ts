/**
 * One load balancer's view of which service owns each route, and of what it has to record so that the others agree.
 * The class has no clock and does no I/O.
 *
 * - A route's owner is the service with the oldest record that the policy permits. A route has several records only if
 *   `--assign-domain` has overridden an owner.
 * - A route without an owner goes to the service that the table selects. That choice yields to any record.
 * - A record that is not needed gets a `leftMs`, which any load balancer that needs it clears. It is deleted an hour
 *   after that time, so no load balancer releases a route on its own observations alone.
 * - A record that vanishes without a deletion was lost in a restore. It is written again, unless the store has a later one.
 */
import { groupBy } from '../grouping.ts';
import type { RoutePolicy } from '../routing-report.ts';
import { formatOwnerKey, type OwnerRecord } from './owner-record.ts';
import { findRouteRejection } from './policy.ts';
import { formatRouteKey } from './route.ts';
import { isPlaceholder, RETENTION_MS, type RetainedRoute, type RouteOwners } from './table.ts';

/** A shorter absence writes nothing. It also paces load balancers that disagree about one, as they can during a hold. */
export const ABSENCE_DELAY_MS = 60_000;
/** Over three full tables. At the limit, a new route has no owner. */
export const OWNER_RECORDS_MAX = 20_000;

export interface StoredOwner extends OwnerRecord {
  /** The revisions that created and last wrote the record. Both are 0 if the store does not have it. */
  readonly created: number;
  readonly modified: number;
}

/** Applies only if none of the route's records was written after `revision`. */
export interface OwnerChange {
  readonly route: string;
  readonly revision: number;
  readonly written: readonly OwnerRecord[];
  readonly deleted: readonly OwnerRecord[];
}

interface Entry {
  readonly record: StoredOwner;
  readonly isPermitted: boolean;
  /** Since when this load balancer has not needed the record. */
  unneededMs?: number | undefined;
  /** Set for a record that was already there at the start, so that a one-time run can expire it too. */
  skipsDelay?: boolean;
}

const isRecorded = ({ record }: Entry): boolean => record.modified > 0;

/** An unrecorded entry comes first, because it is dropped as soon as a record overrules it. */
const findOwner = (entries: readonly Entry[]): Entry | undefined =>
  entries.filter(({ isPermitted }) => isPermitted).sort((a, b) => a.record.created - b.record.created)[0];

export class RouteOwnership {
  readonly #policy: RoutePolicy;
  /** Keyed as in the store. */
  #entries = new Map<string, Entry>();
  #owners: ReadonlyMap<string, StoredOwner> | undefined;
  #hasListed = false;

  /** `saved` is what {@link records} returned in an earlier run. */
  constructor(policy: RoutePolicy, saved: readonly StoredOwner[] = []) {
    this.#policy = policy;
    for (const record of saved.slice(0, OWNER_RECORDS_MAX)) this.#add(record);
  }

  /** Keyed by route. The same object until an entry changes. */
  get owners(): RouteOwners {
    return this.#selectOwners();
  }

  get records(): StoredOwner[] {
    return [...this.#selectOwners().values()];
  }

  /** Takes over a list of all the records in the store. */
  replace(records: readonly StoredOwner[], nowMs: number): void {
    const [owners, previous] = [this.records, this.#entries];
    this.#entries = new Map();
    for (const record of records) {
      const known = previous.get(formatOwnerKey(record))?.record;
      if (known !== undefined && known.modified !== record.modified) this.#add(restartAbsence(record, nowMs));
      else {
        const leftMs = record.leftMs && Math.min(Math.max(record.leftMs, known?.leftMs ?? 0), nowMs);
        this.#add({ ...record, leftMs }).skipsDelay = !this.#hasListed;
      }
    }
    for (const record of owners) {
      if (!this.#entries.has(formatOwnerKey(record)) && nowMs - (record.leftMs ?? nowMs) < RETENTION_MS)
        this.#add({ ...record, created: 0, modified: 0 });
    }
    this.#hasListed = true;
    this.#dropOverruled();
  }

  /** Takes over changes to the store. A key without a record has been deleted. */
  apply(changes: readonly (readonly [key: string, record: StoredOwner | undefined])[], nowMs: number): void {
    for (const [key, record] of changes) {
      if (record === undefined) this.#entries.delete(key);
      else this.#add(restartAbsence(record, nowMs));
    }
    this.#dropOverruled();
  }

  /** Gives each route without an owner to the service that this load balancer serves it from. */
  claim(served: readonly RetainedRoute[]): void {
    const owners = this.#selectOwners();
    for (const each of served) {
      const route = formatRouteKey(each.route);
      if (owners.has(route) || isPlaceholder(each) || findRouteRejection(this.#policy, each.service, each.route))
        continue;
      if (this.#entries.size >= OWNER_RECORDS_MAX) return;
      this.#add({ route, service: each.service, sinceMs: 0, created: 0, modified: 0 });
    }
  }

  /**
   * Returns what the store lacks, and when to call again. `isDeclared` must disregard the policy, which may differ between
   * load balancers. One that `isReadOnly` cannot delete a record, so it forgets the record instead.
   */
  review(
    isDeclared: (record: OwnerRecord) => boolean,
    isReadOnly: boolean,
    nowMs: number,
  ): { changes: OwnerChange[]; dueMs: number } {
    const changes: OwnerChange[] = [];
    let dueMs = Number.POSITIVE_INFINITY;
    const isDue = (timeMs: number): boolean => {
      if (timeMs > nowMs) dueMs = Math.min(dueMs, timeMs);
      return timeMs <= nowMs;
    };
    for (const [route, entries] of this.#groupByRoute()) {
      const owner = findOwner(entries);
      const [written, deleted]: [OwnerRecord[], OwnerRecord[]] = [[], []];
      for (const entry of entries) {
        const { record } = entry;
        const isNeeded = isDeclared(record) && entry === (owner ?? entry);
        entry.unneededMs = isNeeded ? undefined : Math.min(entry.unneededMs ?? nowMs, nowMs);
        if (isNeeded) entry.skipsDelay = false;
        const { unneededMs } = entry;
        if (unneededMs !== undefined && (isReadOnly || !isRecorded(entry)) && isDue(unneededMs + RETENTION_MS)) {
          this.#entries.delete(formatOwnerKey(record));
          this.#owners = undefined;
        } else if (entry === owner && !isRecorded(entry))
          written.push({ ...record, sinceMs: record.sinceMs || nowMs, leftMs: undefined });
        else if (owner !== undefined && !isRecorded(owner) && entry.isPermitted) deleted.push(record);
        else if (unneededMs === undefined) {
          if (record.leftMs !== undefined) written.push({ ...record, leftMs: undefined });
        } else if (isRecorded(entry) && (entry.skipsDelay || isDue(unneededMs + ABSENCE_DELAY_MS))) {
          if (record.leftMs === undefined) written.push({ ...record, leftMs: unneededMs });
          else if (isDue(record.leftMs + RETENTION_MS)) deleted.push(record);
        }
      }
      if (written.length + deleted.length === 0) continue;
      changes.push({ route, revision: Math.max(...entries.map(({ record }) => record.modified)), written, deleted });
    }
    return { changes, dueMs };
  }

  #add(record: StoredOwner): Entry {
    const host = record.route.replace(/\/.*/s, '');
    const entry = { record, isPermitted: findRouteRejection(this.#policy, record.service, { host }) === undefined };
    this.#entries.set(formatOwnerKey(record), entry);
    this.#owners = undefined;
    return entry;
  }

  #dropOverruled(): void {
    this.#owners = undefined;
    for (const entries of this.#groupByRoute().values()) {
      const recorded = entries.filter((entry) => entry.isPermitted && isRecorded(entry));
      for (const { record } of entries.filter((entry) => !isRecorded(entry)))
        if (recorded.some((each) => each.record.sinceMs >= record.sinceMs))
          this.#entries.delete(formatOwnerKey(record));
    }
  }

  #groupByRoute(): Map<string, Entry[]> {
    return groupBy([...this.#entries.values()], ({ record }) => record.route);
  }

  #selectOwners(): ReadonlyMap<string, StoredOwner> {
    this.#owners ??= new Map(
      [...this.#groupByRoute()].flatMap(([route, entries]) => {
        const owner = findOwner(entries);
        return owner === undefined ? [] : [[route, owner.record] as const];
      }),
    );
    return this.#owners;
  }
}

/** Times a record that has just changed by this host's clock, because the writer's may be wrong. */
function restartAbsence(record: StoredOwner, nowMs: number): StoredOwner {
  if (record.leftMs === undefined) return record;
  return { ...record, leftMs: Math.min(Math.max(record.leftMs, nowMs - ABSENCE_DELAY_MS), nowMs) };
}

/** What a reader knows about one instance: its records in the store, its hold marker, and whether it has gone missing. */

import { isUsable } from '../services/catalog.ts';
import type { HoldMarker, MarkerOrigin } from '../services/hold-marker.ts';
import { formatEndpoint, type Instance } from '../services/instance.ts';
import type { InstanceRecord } from '../services/layout.ts';
import { listServedGroups } from './groups.ts';

/**
 * The layouts arrive on separate watches. An instance keeps its tags and attributes this long while only its `address`
 * record exists.
 */
const DETAILS_GRACE_MS = 10_000;
/** How long a registration of the same address excludes a hold. It can precede the expiry by a TTL. */
const SUPERSEDED_MS = 120_000;

/** The value and metadata of an instance's key. */
export interface StoredValue {
  readonly value: string;
  /** In hexadecimal; `0` for none. */
  readonly lease: string;
  readonly created: number;
  readonly modified: number;
}

export interface Registration extends InstanceRecord, StoredValue {
  /** The layout's prefix, with a trailing slash. */
  readonly prefix: string;
}

/** An instance with the revisions that created and last changed its key. */
export interface CatalogInstance extends Instance {
  readonly created: number;
  readonly modified: number;
  /** It is no longer registered, and stays listed for outage protection. */
  readonly held?: true;
}

export interface Mark extends MarkerOrigin {
  /** The instance's leases when a marker last covered it. */
  readonly leases: readonly string[];
  readonly fixedMs: number | undefined;
  /** `lost`: a list lacked the marker. It still counts until its writer's record shows that it was deleted. */
  state: 'present' | 'lost' | 'retracted';
  /** The service's latest `forget` while the marker was present. A later one retracts a lost marker. */
  readonly forgottenAt: string;
}

export interface Absence {
  readonly sinceMs: number;
  /**
   * `new` until the rule for mass expiry has been applied. A `removed` instance becomes `reserved` if it is still needed
   * for one of its tags when it no longer counts as a recent expiry.
   */
  phase: 'new' | 'removed' | 'reserved' | 'held';
  /** It is one of a minority, but of the majority for one of its tags or its zone, and held in such lists only. */
  isReserve?: boolean;
  /** Whether a held instance is handed out. */
  isListed: boolean;
  isProbed: boolean;
}

/** What the store says about an instance's marker. */
export interface MarkerFacts {
  readonly marker: HoldMarker | undefined;
  /** The previous marker, if it was deleted recently. */
  readonly deleted: HoldMarker | undefined;
  /** Whether the service's markers have been read. */
  readonly isKnown: boolean;
  readonly forgottenAt: string;
}

export class TrackedInstance {
  /** The records that are in the store. */
  records: readonly Registration[] = [];
  /** The same, but kept when the last one is deleted. */
  lastRecords: readonly Registration[];
  /** The record that outputs show. */
  record: Registration;
  mark: Mark | undefined;
  absence: Absence | undefined;
  /** The store has not confirmed what was read from disk. */
  isFromDisk = false;
  /** Until then, this may be a dead instance that a restore has brought back. */
  unprovenUntilMs = 0;
  /** A marker that was written later is not from the backup, and proves that the instance is alive. */
  provenAfterMs = Number.POSITIVE_INFINITY;
  /** When another instance last registered this address. */
  supersededMs = Number.NEGATIVE_INFINITY;
  /** What listeners were last told. */
  published: CatalogInstance | undefined;
  /** A failure or drain that a restore may have brought back. It takes effect when the instance is released. */
  doubted: Registration | undefined;
  #wasMarked = false;
  #detailsUntilMs = 0;
  #view: CatalogInstance | undefined;

  constructor(record: Registration) {
    this.record = record;
    this.lastRecords = [record];
  }

  get instance(): Instance {
    return this.record.instance;
  }

  /** The same object for as long as nothing changes, so that outputs can cache by identity. */
  get view(): CatalogInstance {
    const { instance, created, modified } = this.record;
    const isHeld = this.absence !== undefined;
    if (this.#view === undefined || (this.#view.held === true) !== isHeld) {
      this.#view = { ...instance, created, modified, ...(isHeld && { held: true }) };
    }
    return this.#view;
  }

  /** When {@link update} must be called although nothing has changed. */
  get dueMs(): number {
    return Math.min(this.#detailsUntilMs || Number.POSITIVE_INFINITY, this.unprovenUntilMs || Number.POSITIVE_INFINITY);
  }

  get isMarked(): boolean {
    return this.mark !== undefined;
  }

  get isMissing(): boolean {
    return this.absence !== undefined;
  }

  /** Infinity if it is registered. */
  get missingSinceMs(): number {
    return this.absence?.sinceMs ?? Number.POSITIVE_INFINITY;
  }

  /** It is missing, and the rules for holds have not decided on it, so only the guard can list it. */
  get isUndecided(): boolean {
    return this.absence?.phase === 'new';
  }

  /** For the whole service or as a reserve, whether or not it is hidden. */
  get isHeld(): boolean {
    return this.absence?.phase === 'held' || this.absence?.isReserve === true;
  }

  /** It is missing, and stays out of every list until a probe succeeds. */
  get isHidden(): boolean {
    return this.absence?.isListed === false;
  }

  get isProbed(): boolean {
    return this.absence?.isProbed === true;
  }

  /** Whether it is registered, usable and known to be more than a leftover. */
  get isServing(): boolean {
    return this.absence === undefined && isUsable(this.instance) && this.unprovenUntilMs === 0;
  }

  isSuperseded(atMs: number): boolean {
    return this.supersededMs > atMs - SUPERSEDED_MS;
  }

  /** Whether its agent reports on the address of `missing`, for every list that `missing` was in. */
  standsInFor(missing: TrackedInstance, nowMs: number): boolean {
    if (this.absence !== undefined || this.record.lease === missing.record.lease) return false;
    if (this.isFromDisk || this.unprovenUntilMs > 0 || this.isSuperseded(nowMs)) return false;
    // It may be about to expire in the same outage.
    if (isUsable(this.instance) && (this.mark?.state !== 'present' || this.mark.fixedMs === 0)) return false;
    const groups = listServedGroups(this.instance);
    return listServedGroups(missing.instance).every((group) => groups.includes(group));
  }

  put(record: Registration): void {
    if (this.doubted?.prefix === record.prefix) this.doubted = undefined;
    this.records = [...this.records.filter(({ prefix }) => prefix !== record.prefix), record];
    this.isFromDisk = false;
  }

  delete(prefix: string): void {
    if (this.doubted?.prefix === prefix) this.doubted = undefined;
    this.records = this.records.filter((record) => record.prefix !== prefix);
  }

  /** Derives the state from the records and the marker. Both may arrive in any order. */
  update(facts: MarkerFacts, nowMs: number): void {
    if (this.unprovenUntilMs <= nowMs) this.unprovenUntilMs = 0;
    this.#wasMarked ||= this.mark !== undefined;
    const latest = this.records.findLast(({ layout }) => layout === 'json') ?? this.records.at(-1);
    if (latest === undefined) {
      this.#detailsUntilMs = 0;
      this.absence ??= { sinceMs: nowMs, phase: 'new', isListed: true, isProbed: false };
    } else {
      this.lastRecords = this.records;
      this.absence = undefined;
      if (!this.#keepsDetails(latest, nowMs) && latest !== this.record) {
        this.record = latest;
        this.#view = undefined;
      }
    }
    this.#updateMark(facts);
    if (this.mark !== undefined && this.mark.writtenMs > this.provenAfterMs) this.unprovenUntilMs = 0;
  }

  #keepsDetails(latest: Registration, nowMs: number): boolean {
    const { layout, instance } = this.record;
    const losesDetails = this.#wasMarked && layout === 'json' && latest.layout === 'address' && isUsable(instance);
    if (losesDetails && formatEndpoint(instance) === formatEndpoint(latest.instance)) {
      this.#detailsUntilMs ||= nowMs + DETAILS_GRACE_MS;
      if (nowMs < this.#detailsUntilMs) return true;
    }
    this.#detailsUntilMs = 0;
    return false;
  }

  #updateMark({ marker, deleted, isKnown, forgottenAt }: MarkerFacts): void {
    const records = this.lastRecords;
    const latest = marker ?? deleted;
    if (latest !== undefined && records.every(({ prefix, lease }) => latest.leases[prefix] === lease)) {
      const { fixedMs, writer, writtenMs } = latest;
      const leases = records.map(({ lease }) => lease);
      const state = marker === undefined ? 'retracted' : 'present';
      this.mark = { leases, fixedMs, writer, writtenMs, state, forgottenAt };
      return;
    }
    const { mark } = this;
    if (mark === undefined) return;
    if (records.some(({ lease }) => !mark.leases.includes(lease))) this.mark = undefined;
    else if (marker !== undefined) {
      // With another lease, the owner has registered the instance again, and that record has yet to arrive.
      if (!records.some(({ prefix }) => prefix in marker.leases)) mark.state = 'retracted';
      else if (mark.state === 'lost') mark.state = 'present';
    } else if (mark.state === 'lost' ? forgottenAt > mark.forgottenAt : isKnown) mark.state = 'retracted';
  }
}

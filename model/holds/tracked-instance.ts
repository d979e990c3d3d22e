/** A reader's view of one instance: its records in the store, its mark and its state. */
import { isUsable } from '../services/catalog.ts';
import { formatEndpoint, type Instance } from '../services/instance.ts';
import type { InstanceRecord } from '../services/layout.ts';
import { type HoldEvent, type HoldState, REGISTERED, transition } from './instance-state.ts';
import { type Mark, type MarkerFacts, updateMark } from './mark.ts';

/**
 * The layouts arrive on separate watches. An instance keeps its tags and attributes this long while only its `address`
 * record exists.
 */
const DETAILS_GRACE_MS = 10_000;
/**
 * How long a new registration at the same address prevents a hold. That registration can precede the expiry by a TTL.
 */
const SUPERSEDE_WINDOW_MS = 120_000;
/** An instance brought back by a restore counts only if it survives this long, which is several TTLs. */
const RESTORE_PROBATION_MS = 120_000;

/** The value and metadata of an instance's key. */
export interface StoredValue {
  readonly value: string;
  /** In hexadecimal; `0` for none. */
  readonly lease: string;
  readonly created: number;
  readonly modified: number;
}

export interface StoredRegistration extends InstanceRecord, StoredValue {
  readonly instance: CatalogInstance;
  /** The layout's prefix, with a trailing slash. */
  readonly prefix: string;
}

/** An instance with the revisions that created and last changed its key. */
export interface CatalogInstance extends Instance {
  readonly created: number;
  readonly modified: number;
  /**
   * Set if the instance is no longer registered but stays listed: as part of a majority, as a reserve, or by the guard.
   */
  readonly held?: true;
}

/** `before` is undefined if the instance was added, and `after` if it was removed. */
export type InstanceChange = readonly [before: CatalogInstance | undefined, after: CatalogInstance | undefined];

/** Readers use the getters. Only modules in this directory call the methods. */
export class TrackedInstance {
  #state = REGISTERED;
  #mark: Mark | undefined;
  #records: readonly StoredRegistration[] = [];
  #lastRecords: readonly StoredRegistration[];
  #record: StoredRegistration;
  #isFromDisk = false;
  #restoreProbation: { readonly untilMs: number; readonly horizonMs: number } | undefined;
  #suspectRecord: StoredRegistration | undefined;
  #supersededMs = Number.NEGATIVE_INFINITY;
  #wasMarked = false;
  #detailsUntilMs = 0;
  #heldView: CatalogInstance | undefined;
  #publishedView: CatalogInstance | undefined;

  constructor(record: StoredRegistration) {
    this.#record = record;
    this.#lastRecords = [record];
  }

  get state(): HoldState {
    return this.#state;
  }

  get mark(): Readonly<Mark> | undefined {
    return this.#mark;
  }

  /** The records currently in the store, one per layout. */
  get records(): readonly StoredRegistration[] {
    return this.#records;
  }

  /** Like `records`, but retained after the last record is deleted. */
  get lastRecords(): readonly StoredRegistration[] {
    return this.#lastRecords;
  }

  /** The record that outputs show. */
  get record(): StoredRegistration {
    return this.#record;
  }

  get instance(): Instance {
    return this.#record.instance;
  }

  /** Returns the same object until something changes, so that outputs can cache by identity. */
  get view(): CatalogInstance {
    if (!this.isMissing) return this.#record.instance;
    this.#heldView ??= { ...this.#record.instance, held: true };
    return this.#heldView;
  }

  /** The view last published to listeners. */
  get publishedView(): CatalogInstance | undefined {
    return this.#publishedView;
  }

  /** When {@link update} must next be called, even if nothing changes. */
  get dueMs(): number {
    const detailsUntilMs = this.#detailsUntilMs || Number.POSITIVE_INFINITY;
    return Math.min(detailsUntilMs, this.#restoreProbation?.untilMs ?? Number.POSITIVE_INFINITY);
  }

  get isMarked(): boolean {
    return this.#mark !== undefined;
  }

  get isMissing(): boolean {
    return this.#state.kind !== 'registered';
  }

  /** Infinity if it is registered. */
  get missingSinceMs(): number {
    return this.#state.kind === 'registered' ? Number.POSITIVE_INFINITY : this.#state.sinceMs;
  }

  get isUndecided(): boolean {
    return this.#state.kind === 'undecided';
  }

  get isReserve(): boolean {
    return this.#state.kind === 'recentReserve' || this.#state.kind === 'agedReserve';
  }

  /** Whether the instance is held in a majority or as a reserve, even if it is hidden. */
  get isHeld(): boolean {
    return this.#state.kind === 'held' || this.isReserve;
  }

  get isHidden(): boolean {
    return 'isHidden' in this.#state && this.#state.isHidden;
  }

  get isProbed(): boolean {
    return 'isProbed' in this.#state && this.#state.isProbed;
  }

  /** The instance was loaded from disk, and the store has not confirmed it yet. */
  get isFromDisk(): boolean {
    return this.#isFromDisk;
  }

  /** The instance may be a dead one that a restore brought back. It is listed, but fills no vacancy and is not held. */
  get isOnProbation(): boolean {
    return this.#restoreProbation !== undefined;
  }

  /** Registered, healthy and not drained, regardless of weight. */
  get isServing(): boolean {
    return !this.isMissing && isUsable(this.instance) && !this.isOnProbation;
  }

  /** Whether its address was taken in the two minutes before `atMs`, or at any time since. */
  isSuperseded(atMs: number): boolean {
    return this.#supersededMs > atMs - SUPERSEDE_WINDOW_MS;
  }

  /** Applies a state transition. Apart from {@link restore}, this is the only way the state changes. */
  apply(event: HoldEvent): void {
    this.#state = transition(this.#state, event);
  }

  restore(records: readonly StoredRegistration[], mark: Mark | undefined, state: HoldState): void {
    this.#lastRecords = records;
    this.#mark = mark;
    this.#state = state;
    this.#isFromDisk = true;
  }

  confirm(): void {
    this.#isFromDisk = false;
  }

  /** `isReset` is true if the record may come from a backup. Any other write proves that the instance is alive. */
  put(record: StoredRegistration, isReset: boolean): void {
    if (!isReset) this.#restoreProbation = undefined;
    this.delete(record.prefix);
    // A spread would leave room for 16 more records.
    this.#records = this.#records.concat(record);
    this.#supersededMs = Number.NEGATIVE_INFINITY;
    this.confirm();
  }

  delete(prefix: string): void {
    if (this.#suspectRecord?.prefix === prefix) this.#suspectRecord = undefined;
    this.#records = this.#records.filter((record) => record.prefix !== prefix);
  }

  /** Adopts the lease of a later registration that has also ended, so that its marker applies. */
  skipToRegistration(record: StoredRegistration): void {
    const isSame = isUsable(record.instance) && formatEndpoint(record.instance) === formatEndpoint(this.instance);
    if (isSame && this.#records.length === 0) this.#lastRecords = [record];
  }

  supersede(nowMs: number): void {
    this.#supersededMs = nowMs;
  }

  setMarkState(state: 'lost' | 'retracted'): void {
    if (this.#mark !== undefined) this.#mark.state = state;
  }

  /** A marker that was written after `horizonMs` is not from the backup, and proves that the instance is alive. */
  startRestoreProbation(horizonMs: number, nowMs: number): void {
    this.#restoreProbation = { untilMs: nowMs + RESTORE_PROBATION_MS, horizonMs };
  }

  /** Defers a failure or drain record that a restore may have brought back, until the store changes that key. */
  deferSuspectRecord(record: StoredRegistration): void {
    this.#suspectRecord = record;
  }

  takeSuspectRecord(): StoredRegistration | undefined {
    const record = this.#suspectRecord;
    this.#suspectRecord = undefined;
    return record;
  }

  /** Returns the change to report to listeners, if any. */
  publish(isExcluded: boolean): InstanceChange | undefined {
    const previous = this.#publishedView;
    const isVisible = !isExcluded && (!this.isMissing || (this.isHeld && !this.isHidden));
    this.#publishedView = isVisible ? this.view : undefined;
    return this.#publishedView === previous ? undefined : [previous, this.#publishedView];
  }

  /** Derives the state from the records and the marker, which may arrive in any order. */
  update(facts: MarkerFacts, nowMs: number): void {
    this.#wasMarked ||= this.isMarked;
    const latest = this.#records.findLast(({ layout }) => layout === 'json') ?? this.#records.at(-1);
    if (latest === undefined) {
      this.#detailsUntilMs = 0;
      this.apply({ kind: 'missing', nowMs });
    } else {
      this.#lastRecords = this.#records;
      this.apply({ kind: 'registered' });
      if (!this.#shouldKeepDetails(latest, nowMs) && latest !== this.#record) {
        this.#record = latest;
        this.#heldView = undefined;
      }
    }
    this.#mark = updateMark(this.#mark, this.#lastRecords, facts);
    if (this.#restoreProbation === undefined) return;
    const { untilMs, horizonMs } = this.#restoreProbation;
    if (nowMs >= untilMs || (this.#mark !== undefined && this.#mark.writtenMs > horizonMs))
      this.#restoreProbation = undefined;
  }

  #shouldKeepDetails(latest: StoredRegistration, nowMs: number): boolean {
    const { layout, instance } = this.#record;
    const losesDetails = this.#wasMarked && layout === 'json' && latest.layout === 'address' && isUsable(instance);
    if (losesDetails && formatEndpoint(instance) === formatEndpoint(latest.instance)) {
      this.#detailsUntilMs ||= nowMs + DETAILS_GRACE_MS;
      if (nowMs < this.#detailsUntilMs) return true;
    }
    this.#detailsUntilMs = 0;
    return false;
  }
}

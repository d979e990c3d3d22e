/** Runs all checks on every list, periodically and whenever the list or the ground truth changes. */
import type { Fleet } from '../system/fleet.ts';
import type { Instance } from '../system/instance.ts';
import { AvailabilityCheck } from './availability.ts';
import { checkExactList, checkListed } from './convergence.ts';
import { checkFreshness } from './freshness.ts';
import { LeasedKeyCheck } from './leased-keys.ts';
import { checkRemovals } from './removal.ts';
import { Stopwatch } from './stopwatch.ts';
import { SurplusCheck } from './surplus.ts';
import { InstanceTruth } from './truth.ts';
import { listViews, type View } from './view.ts';

const INTERVAL_MS = 250;

interface CheckedList {
  readonly view: View;
  readonly cutOff: Stopwatch;
  readonly availability: AvailabilityCheck;
  readonly surplus: SurplusCheck;
}

export class Checker {
  readonly truths: readonly InstanceTruth[];
  readonly #fleet: Fleet;
  readonly #lists: CheckedList[] = [];
  readonly #leasedKeys = new LeasedKeyCheck();
  /** Measures the time since the last accidental key deletion. */
  readonly #deletionTimer = new Stopwatch();

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
    this.truths = fleet.registrars.flatMap((registrar) =>
      registrar.instances.map((instance) => new InstanceTruth(instance, registrar)),
    );
  }

  start(): void {
    for (const reader of this.#fleet.readers) {
      for (const answer of reader.results) {
        const lists = listViews(reader, answer, this.truths).map((view) => ({
          view,
          cutOff: new Stopwatch(),
          availability: new AvailabilityCheck(view),
          surplus: new SurplusCheck(view),
        }));
        this.#lists.push(...lists);
        // Run outside the product's call stack, which could swallow a violation.
        answer.onChange = () => process.nextTick(() => this.#check(lists));
      }
    }
    setInterval(() => this.check(), INTERVAL_MS);
  }

  findTruth(instance: Instance): InstanceTruth {
    return this.truths.find((truth) => truth.instance === instance)!;
  }

  check(): void {
    this.#check(this.#lists);
  }

  checkFinalState(): void {
    for (const { view } of this.#lists) checkExactList(view);
  }

  /** Records that the store was rolled back to its state at `backupMs`, or wiped if that is undefined. */
  noteRollback(backupMs: number | undefined): void {
    for (const truth of this.truths) truth.rollBack(backupMs);
    for (const { availability, surplus } of this.#lists) {
      availability.noteRollback(backupMs !== undefined);
      surplus.reset();
    }
    this.#leasedKeys.noteRollback(backupMs === undefined);
  }

  noteCompaction(): void {
    for (const truth of this.truths) truth.noteCompaction();
    this.#leasedKeys.noteGap();
  }

  noteDeletion({ includesMarkers }: { includesMarkers: boolean }): void {
    this.#deletionTimer.update(false);
    this.#leasedKeys.noteGap();
    for (const truth of this.truths) truth.noteDeletion(includesMarkers);
    if (includesMarkers) for (const { availability } of this.#lists) availability.forgetAll();
  }

  #check(lists: readonly CheckedList[]): void {
    const { store } = this.#fleet;
    for (const truth of this.truths) truth.update(store);
    this.#leasedKeys.update(store);
    this.#deletionTimer.update(true);
    for (const { view, cutOff, availability, surplus } of lists) {
      const { reader } = view;
      const isReachable = store.isReachableFrom(reader.ip);
      const isDenied = reader.denial === 'everything' || (reader.denial === 'details' && view.isFiltered);
      view.connected.update(isReachable && reader.startedMs !== undefined && !isDenied);
      view.refresh();
      availability.check();
      checkRemovals(view);
      surplus.check();
      checkListed(view, this.#deletionTimer.ms);
      checkFreshness(view, cutOff.update(!isReachable).ms);
      this.#leasedKeys.check(view);
    }
  }
}

/** Runs all checks on every list: whenever the list or the truth changes, and as time passes. */
import type { Fleet } from '../system/fleet.ts';
import { type Reader, SERVICES } from '../system/reader.ts';
import { Availability } from './availability.ts';
import { checkExact, checkListed } from './convergence.ts';
import { checkFreshness } from './freshness.ts';
import { LeasedKeys } from './leased-keys.ts';
import { checkRemovals } from './removal.ts';
import { Stopwatch } from './stopwatch.ts';
import { InstanceTruth } from './truth.ts';
import type { View } from './view.ts';

const INTERVAL_MS = 250;

interface List {
  readonly reader: Reader;
  readonly name: string;
  readonly instances: readonly InstanceTruth[];
  readonly connected: Stopwatch;
  readonly cutOff: Stopwatch;
  readonly availability: Availability;
}

export class Checker {
  readonly truths: readonly InstanceTruth[];
  readonly #fleet: Fleet;
  readonly #lists: readonly List[];
  readonly #leasedKeys = new LeasedKeys();
  /** The time since keys were deleted by accident. */
  readonly #calm = new Stopwatch();

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
    this.truths = fleet.hosts.flatMap((host) => host.instances.map((instance) => new InstanceTruth(instance, host)));
    this.#lists = fleet.readers.flatMap((reader) =>
      [...SERVICES, ...(reader.name === 'renderer' ? ['lock'] : [])].map((name) => ({
        reader,
        name,
        instances: this.truths.filter(({ instance }) => instance.name === name),
        connected: new Stopwatch(),
        cutOff: new Stopwatch(),
        availability: new Availability(),
      })),
    );
  }

  start(): void {
    // Outside of the product's call stack, where a violation could be caught.
    for (const reader of this.#fleet.readers) reader.onChange = () => process.nextTick(() => this.check());
    setInterval(() => this.check(), INTERVAL_MS);
  }

  check(): void {
    const fleet = this.#fleet;
    for (const truth of this.truths) truth.update(fleet);
    this.#leasedKeys.update(fleet.store);
    this.#calm.update(true);
    for (const list of this.#lists) {
      const hasStore = fleet.canUseStore(list.reader.ip);
      list.connected.update(hasStore && list.reader.startedMs !== undefined);
      const view = toView(list);
      list.availability.check(view);
      checkRemovals(view);
      checkListed(view, this.#calm.ms);
      checkFreshness(view, list.cutOff.update(!hasStore).ms);
      this.#leasedKeys.check(view);
    }
  }

  checkEnd(): void {
    for (const list of this.#lists) checkExact(toView(list));
  }

  /** The store has gone back to its state at `backupMs`, or to an empty one. */
  noteRollback(backupMs: number | undefined): void {
    for (const truth of this.truths) truth.rollBack(backupMs);
    if (backupMs !== undefined) for (const { availability } of this.#lists) availability.forgetLost();
    this.#leasedKeys.noteRollback();
  }

  noteDeletion({ includesMarkers }: { includesMarkers: boolean }): void {
    this.#calm.update(false);
    if (!includesMarkers) return;
    for (const { availability } of this.#lists) availability.forgetAll();
    for (const truth of this.truths) truth.deleteMarker();
  }
}

function toView({ reader, name, instances, connected }: List): View {
  return { reader, name, instances, ports: reader.lists.get(name), connectedMs: connected.ms };
}

/** What the outputs should say about each instance, derived from the faults that were injected. */
import { nowMs } from '../platform/scheduler.ts';
import type { Fleet } from '../system/fleet.ts';
import type { Host } from '../system/host.ts';
import type { Instance } from '../system/instance.ts';
import type { Reader } from '../system/reader.ts';
import { AGENT_MS, EXPIRY_MS, PROBE_MS, READER_MS, RECONNECT_MS } from './bounds.ts';
import { Stopwatch } from './stopwatch.ts';

const CAUSES = {
  dead: (instance) => !instance.isRunning,
  unhealthy: (instance) => !instance.isHealthy,
  deregistered: (instance) => instance.isDeregistered,
  drained: (instance) => instance.isDrained,
  forgotten: (instance) => instance.isForgotten,
  stopped: (_, host) => host.agent === 'stopping' || host.agent === 'stopped',
} satisfies Record<string, (instance: Instance, host: Host) => boolean>;

/** One reason for which an instance must not be listed. */
export interface Removal {
  readonly cause: keyof typeof CAUSES;
  readonly sinceMs: number;
  /** When a connected reader must have dropped the instance. Undefined while the store cannot know of the removal. */
  dueMs: number | undefined;
  /** Whether a restore or rebuild has erased a removal that nobody repeats. */
  isErased: boolean;
  /** The readers that have had the time to apply it. */
  readonly informed: Set<Reader>;
}

export class InstanceTruth {
  readonly instance: Instance;
  readonly host: Host;
  readonly removals = new Map<Removal['cause'], Removal>();
  /** Nothing speaks against listing it. */
  readonly usable = new Stopwatch();
  /** Its agent is running and can use the store. */
  readonly connected = new Stopwatch();
  /** False from the deletion of its marker until its agent has had the time to restore it. */
  hasMarker = true;
  /** The periods in which it had no marker. */
  readonly #unmarked: { sinceMs: number; untilMs: number }[] = [];
  /** When a restore last brought it back without a marker, or it lost the marker before readers had seen it. */
  restoredUnmarkedMs = Number.NEGATIVE_INFINITY;
  /** When its agent last stopped between connecting and writing its marker. */
  interruptedMs = Number.NEGATIVE_INFINITY;
  #awaitsMarker = false;
  /** The store is serving, but receives no renewals. */
  readonly #silent = new Stopwatch();
  /** The agent is running or stopping, and can use the store. */
  readonly #audible = new Stopwatch();
  readonly #serving = new Stopwatch();
  /** When the backup from which the store last started was taken. */
  #backupMs = Number.POSITIVE_INFINITY;

  constructor(instance: Instance, host: Host) {
    this.instance = instance;
    this.host = host;
  }

  update(fleet: Fleet): void {
    const { instance, host } = this;
    const hasStore = fleet.canUseStore(host.ip);
    const isAudible = hasStore && (host.agent === 'running' || host.agent === 'stopping');
    const couldTell = hasStore && this.#audible.ms >= RECONNECT_MS;
    if (this.#awaitsMarker && host.agent !== 'running') this.interruptedMs = nowMs();
    this.connected.update(hasStore && host.agent === 'running');
    this.hasMarker ||= this.connected.ms >= RECONNECT_MS;
    if (!this.hasMarker) this.#unmarked.at(-1)!.untilMs = nowMs();
    this.#silent.update(fleet.store.isServing && !isAudible);
    this.#audible.update(isAudible);
    if (this.#serving.update(fleet.store.isServing).ms >= EXPIRY_MS) this.#backupMs = Number.POSITIVE_INFINITY;
    if (isAudible && this.removals.has('forgotten')) instance.isForgotten = false;
    for (const cause of Object.keys(CAUSES) as Removal['cause'][]) {
      if (!CAUSES[cause](instance, host)) {
        this.removals.delete(cause);
        continue;
      }
      const removal = this.removals.get(cause) ?? newRemoval(cause);
      this.removals.set(cause, removal);
      removal.dueMs ??= this.#findDue(removal, couldTell);
    }
    this.usable.update(this.removals.size === 0);
    this.#awaitsMarker =
      this.connected.ms >= 0 &&
      this.connected.ms < RECONNECT_MS &&
      this.removals.size === 0 &&
      fleet.store.get(`/_roster/holds/instances/${instance.fullName}`) === undefined;
  }

  deleteMarker(): void {
    this.hasMarker = false;
    if (this.#backupMs < nowMs()) this.restoredUnmarkedMs = nowMs();
    this.#unmarked.push({ sinceMs: nowMs(), untilMs: nowMs() });
    // An agent that is repairing its keys may have removals on their way.
    this.connected.update(false);
    const forgotten = this.removals.get('forgotten');
    if (forgotten !== undefined) Object.assign(forgotten, { dueMs: undefined, isErased: true });
  }

  /** The store has gone back to its state at `backupMs`, or to an empty one. */
  rollBack(backupMs: number | undefined): void {
    if (this.#backupMs < nowMs()) this.restoredUnmarkedMs = nowMs();
    this.#backupMs = backupMs ?? Number.POSITIVE_INFINITY;
    if (this.#unmarked.some(({ sinceMs, untilMs }) => sinceMs <= this.#backupMs && this.#backupMs <= untilMs)) {
      this.restoredUnmarkedMs = nowMs();
    }
    for (const removal of this.removals.values()) {
      if (backupMs !== undefined && removal.dueMs !== undefined && removal.dueMs <= backupMs) continue;
      removal.dueMs = undefined;
      removal.isErased = true;
      // A backup can bring the instance back, and readers cannot tell that from a registration.
      if (backupMs !== undefined) removal.informed.clear();
    }
  }

  #findDue({ cause, sinceMs, isErased }: Removal, couldTell: boolean): number | undefined {
    const dueMs = nowMs() + READER_MS;
    if (cause === 'forgotten') return isErased ? undefined : dueMs;
    // Exception: an agent that stops while it is cut off cannot tell anyone.
    if (cause === 'stopped') return couldTell && this.host.agent === 'stopped' && !isErased ? dueMs : undefined;
    // Exception: a restore brings back the keys of an agent's previous run, which stay until their lease expires.
    if (this.host.startedMs > this.#backupMs) return undefined;
    // Exception: so does a restart of the store, which renews all leases.
    const isOfPreviousRun = [...this.removals.values()].some((each) => each.sinceMs < this.host.startedMs);
    if (isOfPreviousRun && this.#serving.ms < EXPIRY_MS) return undefined;
    if (this.connected.ms >= RECONNECT_MS && nowMs() - sinceMs >= AGENT_MS) return dueMs;
    // Exception: only the agent knows of a failed check or a deregistration.
    if (this.#silent.ms < EXPIRY_MS || cause === 'unhealthy' || cause === 'deregistered') return undefined;
    return cause === 'dead' ? nowMs() + PROBE_MS : dueMs;
  }
}

function newRemoval(cause: Removal['cause']): Removal {
  return { cause, sinceMs: nowMs(), dueMs: undefined, isErased: false, informed: new Set() };
}

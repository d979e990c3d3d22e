/** Ground truth for each instance: what the outputs should report, derived from the injected faults. */
import { nowMs } from '../platform/scheduler.ts';
import type { Host } from '../system/host.ts';
import type { Instance } from '../system/instance.ts';
import type { Registrar } from '../system/registrar.ts';
import type { Store } from '../system/store.ts';
import {
  AGENT_REMOVAL_MS,
  EXPIRY_MS,
  PROBE_DETECTION_MS,
  READER_UPDATE_MS,
  READMISSION_MS,
  RECONNECT_MS,
  WRITE_RETRY_MS,
} from './bounds.ts';
import { NodeDrainCheck } from './node-drains.ts';
import { Stopwatch } from './stopwatch.ts';
import type { View } from './view.ts';

const CAUSES = Object.entries({
  dead: ({ instance }) => !instance.isRunning,
  unhealthy: ({ instance }) => !instance.isHealthy,
  deregistered: ({ instance }) => instance.isDeregistered,
  drained: ({ instance }) => instance.isDrained,
  'on a drained node': ({ nodeDrain }) => nodeDrain.isDrained,
  forgotten: ({ instance }) => instance.isForgotten,
  stopped: ({ registrar }) => registrar.agent === 'stopping' || registrar.agent === 'stopped',
  overdue: ({ instance, silent }) => silent.ms >= EXPIRY_MS + (instance.traits.holdMs ?? Number.POSITIVE_INFINITY),
} satisfies Record<Cause, (truth: InstanceTruth) => boolean>) as [Cause, (truth: InstanceTruth) => boolean][];

/** `overdue` means the instance has been expired for longer than its `hold` attribute allows. */
type Cause =
  'dead' | 'unhealthy' | 'deregistered' | 'drained' | 'on a drained node' | 'forgotten' | 'stopped' | 'overdue';

/** A reason that an instance must not be listed. */
export interface Removal {
  readonly cause: Cause;
  readonly sinceMs: number;
  /** Deadline for a connected reader to drop the instance. Undefined while the store cannot know about the removal. */
  dueMs: number | undefined;
  /** Whether a restore or rebuild erased the removal and nothing will write it again. */
  isErased: boolean;
  /** Whether the instance had been registered and usable for a long time. */
  wasStable: boolean;
  /** The lists that have applied the removal or have had time to do so. */
  informedViews: Set<View>;
  /** Set if a restore erased the removal. Includes the lists that had already applied it. */
  revival: { readonly restoredMs: number; readonly informedViews: ReadonlySet<View> } | undefined;
}

/** A different agent that registers a different service at a dead instance's address. */
interface Successor {
  readonly host: Host;
  readonly sinceMs: number;
  readonly registered: Stopwatch;
  /** Whether the store has lost the records needed to detect the takeover. */
  isUnrecorded: boolean;
}

/** The registration under the host's previous name. */
interface PreviousRegistration {
  isAlive: boolean;
  /** Whether both names may have re-registered, in either order. */
  isAmbiguous: boolean;
  readonly silent: Stopwatch;
  expiredMs: number;
  /** The lists that saw the old registration expire while the instance was registered under its new name. */
  readonly cleared: Set<View>;
}

export class InstanceTruth {
  readonly instance: Instance;
  readonly registrar: Registrar;
  readonly nodeDrain: NodeDrainCheck;
  readonly removals = new Map<Cause, Removal>();
  /** Runs while there is no reason to delist the instance. */
  readonly usableTimer = new Stopwatch();
  /** Runs while the agent is up and can use the store. */
  readonly connectedTimer = new Stopwatch();
  /**
   * Like `connectedTimer`, but also requires that the store has free space and the agent has retried any rejected writes.
   */
  readonly writableTimer = new Stopwatch();
  /** Runs while the store is serving but receives no renewals. */
  readonly silent = new Stopwatch();
  /** Runs while the store has the instance's `address` record. */
  readonly servingTimer = new Stopwatch();
  /** Runs while the store has no record of the instance and receives no renewals. */
  readonly expiredTimer = new Stopwatch();
  /** When the `address` record last appeared. */
  registeredMs = Number.NEGATIVE_INFINITY;
  /** When the `address` record last disappeared. */
  disappearedMs = Number.NEGATIVE_INFINITY;
  /** When the store last had the marker but not the record while the agent was disconnected. */
  leftUnannouncedMs = Number.NEGATIVE_INFINITY;
  /** Whether the instance was last stored as a healthy `json` record without an `address` record. */
  isDocumentOnly = false;
  /** False from when the marker is deleted until the agent has had time to restore it. */
  hasMarker = true;
  restoredMs = Number.NEGATIVE_INFINITY;
  /** When a restore last brought the instance back without a marker, or the marker was lost before readers saw it. */
  restoredUnmarkedMs = Number.NEGATIVE_INFINITY;
  /** When the instance was last registered without a marker because its agent could not write one. */
  unmarkedMs = Number.NEGATIVE_INFINITY;
  /** Whether the `json` record may have been deleted and the agent has not yet had time to restore it. */
  isDocumentDue = false;
  /** Whether readers receive marker events late. */
  isMarkerDelayed = false;
  successor: Successor | undefined;
  previousRegistration: PreviousRegistration | undefined;
  /** The periods during which the instance had no marker. */
  readonly #unmarkedPeriods: { sinceMs: number; untilMs: number }[] = [];
  /** When the agent last had a marker write pending. */
  #markerDueMs = Number.NEGATIVE_INFINITY;
  #lacksMarker = false;
  /** Runs while the agent is running or stopping and can use the store. */
  readonly #canReportTimer = new Stopwatch();
  readonly #storeUpTimer = new Stopwatch();
  /** Whether the agent has yet to write since the store lost its history. */
  #isRewriteDue = false;
  #fullMs = Number.NEGATIVE_INFINITY;
  /** Timestamp of the backup that the store was last restored from. */
  #backupMs = Number.POSITIVE_INFINITY;

  constructor(instance: Instance, registrar: Registrar) {
    this.instance = instance;
    this.registrar = registrar;
    this.nodeDrain = new NodeDrainCheck(instance);
  }

  get mayBeUnmarked(): boolean {
    return !this.hasMarker || nowMs() - Math.max(this.unmarkedMs, this.restoredUnmarkedMs) < 90_000;
  }

  /**
   * Exception: until a reader sees the new registration replace the old one, it may list the address on behalf of
   * either.
   */
  isShadowed(view: View): boolean {
    const { previousRegistration } = this;
    if (previousRegistration === undefined || previousRegistration.cleared.has(view)) return false;
    const settledMs = Math.min(
      nowMs() - previousRegistration.expiredMs,
      this.writableTimer.ms,
      this.servingTimer.ms,
      view.connectedMs,
    );
    if (settledMs >= RECONNECT_MS && !previousRegistration.isAmbiguous && view.reader.denial === undefined)
      previousRegistration.cleared.add(view);
    return true;
  }

  update(store: Store): void {
    const { instance, registrar } = this;
    const link = registrar.readLinkState(store);
    const isActive = registrar.agent === 'running' || registrar.agent === 'stopping';
    const couldReport = link === 'up' && this.#canReportTimer.ms >= RECONNECT_MS;
    if (store.isFull) this.#fullMs = nowMs();
    const hasRoom = nowMs() - this.#fullMs > WRITE_RETRY_MS;
    this.connectedTimer.update(link === 'up' && registrar.agent === 'running');
    this.writableTimer.update(this.connectedTimer.ms >= 0 && hasRoom);
    this.#isRewriteDue &&= this.writableTimer.ms < RECONNECT_MS;
    this.isDocumentDue &&= this.writableTimer.ms < RECONNECT_MS;
    this.hasMarker ||= this.writableTimer.ms >= RECONNECT_MS;
    if (!this.hasMarker) this.#unmarkedPeriods.at(-1)!.untilMs = nowMs();
    this.silent.update(store.isServing && (link === 'down' || !isActive));
    this.#canReportTimer.update(link === 'up' && isActive);
    if (this.#storeUpTimer.update(store.isServing).ms >= EXPIRY_MS) this.#backupMs = Number.POSITIVE_INFINITY;
    if (link !== 'down' && isActive && this.removals.has('forgotten')) instance.isForgotten = false;
    this.isMarkerDelayed = store.lag?.prefix === '/_roster/holds/';
    this.nodeDrain.update(store);
    this.#observe(store);
    this.#observeMarker(store);
    for (const [cause, applies] of CAUSES) {
      if (!applies(this)) {
        this.removals.delete(cause);
        continue;
      }
      const removal = this.removals.get(cause) ?? this.#addRemoval(cause);
      removal.dueMs ??= this.#computeDeadline(removal, couldReport);
    }
    this.usableTimer.update(this.removals.size === 0);
  }

  /** Records that probes now reach a different application on `host`, or nothing if `host` is undefined. */
  noteTakeover(host: Host | undefined): void {
    const isUnrecorded = !this.hasMarker || this.#isRewriteDue;
    this.successor = host && { host, sinceMs: nowMs(), registered: new Stopwatch(), isUnrecorded };
    this.removals.delete('dead');
  }

  /** Returns a function to call once the previous agent has been killed. */
  noteRename(): () => void {
    const twin = {
      isAlive: true,
      isAmbiguous: false,
      silent: new Stopwatch(),
      expiredMs: Number.POSITIVE_INFINITY,
      cleared: new Set<View>(),
    };
    this.previousRegistration = twin;
    this.removals.clear();
    this.usableTimer.update(false);
    return () => {
      twin.isAlive = false;
    };
  }

  /** A compaction can hide a restore from readers. */
  noteCompaction(): void {
    for (const removal of this.removals.values()) removal.revival = undefined;
  }

  noteDeletion(includesMarkers: boolean): void {
    this.servingTimer.update(false);
    this.isDocumentDue = true;
    if (!includesMarkers) return;
    this.hasMarker = false;
    if (this.successor !== undefined) this.successor.isUnrecorded = true;
    if (this.#backupMs < nowMs()) this.restoredUnmarkedMs = nowMs();
    this.#unmarkedPeriods.push({ sinceMs: nowMs(), untilMs: nowMs() });
    // An agent that is repairing its keys may have removals in flight.
    this.connectedTimer.update(false);
    this.writableTimer.update(false);
    // The writer records are deleted too, so a reader that missed a removal learns of it only from the next write.
    this.#isRewriteDue = true;
    for (const removal of this.removals.values()) Object.assign(removal, { dueMs: undefined, isErased: true });
  }

  /** Records that the store was rolled back to its state at `backupMs`, or wiped if that is undefined. */
  rollBack(backupMs: number | undefined): void {
    this.#isRewriteDue = true;
    if (backupMs !== undefined) this.restoredMs = nowMs();
    if (this.previousRegistration?.expiredMs === Number.POSITIVE_INFINITY) this.previousRegistration.isAmbiguous = true;
    const isRepeated = this.#backupMs < nowMs();
    if (isRepeated || this.#lacksMarker) this.restoredUnmarkedMs = nowMs();
    this.#backupMs = backupMs ?? Number.POSITIVE_INFINITY;
    if (this.#unmarkedPeriods.some(({ sinceMs, untilMs }) => sinceMs <= this.#backupMs && this.#backupMs <= untilMs)) {
      this.restoredUnmarkedMs = nowMs();
    }
    if (this.successor !== undefined) this.successor.isUnrecorded = true;
    if (this.previousRegistration !== undefined && this.#backupMs <= this.previousRegistration.expiredMs) {
      this.previousRegistration.expiredMs = Number.POSITIVE_INFINITY;
      this.previousRegistration.cleared.clear();
    }
    for (const removal of this.removals.values()) {
      removal.revival = undefined;
      removal.wasStable = false;
      if (backupMs !== undefined && removal.dueMs !== undefined && removal.dueMs <= backupMs) continue;
      removal.dueMs = undefined;
      removal.isErased = true;
      if (backupMs === undefined) continue;
      // A restore can bring the instance back, which readers cannot distinguish from a registration.
      if (!isRepeated) removal.revival = { restoredMs: nowMs(), informedViews: removal.informedViews };
      removal.informedViews = new Set();
    }
  }

  #observe(store: Store): void {
    const { previousRegistration, successor, instance } = this;
    if (
      previousRegistration !== undefined &&
      previousRegistration.silent.update(!previousRegistration.isAlive && store.isServing).ms >= EXPIRY_MS
    ) {
      previousRegistration.expiredMs = Math.min(previousRegistration.expiredMs, nowMs());
    }
    if (previousRegistration?.isAlive && (this.removals.size > 0 || this.silent.ms > RECONNECT_MS))
      previousRegistration.isAmbiguous = true;
    const { host } = successor ?? {};
    successor?.registered.update(host?.agent === 'running' && host.readLinkState(store) === 'up' && !store.isFull);
    if (!store.isServing) return void this.expiredTimer.update(false);
    const isServing = store.get(`/services/${instance.fullName}`) !== undefined;
    if (!isServing && this.servingTimer.ms >= 0) this.disappearedMs = nowMs();
    const isHealthyDocument = () => store.get(`/catalog/${instance.fullName}`)?.search(/"state":"(?!up")/) === -1;
    this.isDocumentOnly = !isServing && (this.isDocumentOnly || isHealthyDocument());
    if (this.connectedTimer.ms >= RECONNECT_MS && isServing && this.servingTimer.ms >= READER_UPDATE_MS)
      this.leftUnannouncedMs = -Infinity;
    else if (this.connectedTimer.ms < RECONNECT_MS && this.registeredMs >= 0) this.leftUnannouncedMs = nowMs();
    if (isServing && this.servingTimer.ms < 0) this.registeredMs = nowMs();
    this.servingTimer.update(isServing);
    this.expiredTimer.update(!isServing && this.silent.ms >= 0 && !(this.isDocumentOnly && isHealthyDocument()));
  }

  /** Exception: the marker is a second write, which fails if the agent is interrupted or the store is full. */
  #observeMarker(store: Store): void {
    const { fullName } = this.instance;
    if (this.writableTimer.ms < RECONNECT_MS && this.registrar.agent === 'running' && this.silent.ms < 0)
      this.#markerDueMs = nowMs();
    if (this.#lacksMarker || nowMs() - Math.max(this.#markerDueMs, this.registeredMs) <= READER_UPDATE_MS) {
      const lease = store.findLeaseId(`/services/${fullName}`);
      const isUncovered = lease !== undefined && !store.get(`/_roster/holds/instances/${fullName}`)?.includes(lease);
      this.#lacksMarker = isUncovered && this.writableTimer.ms < 0;
    }
    if (this.#lacksMarker) this.unmarkedMs = nowMs();
  }

  #addRemoval(cause: Cause): Removal {
    const wasSteady = Math.min(this.usableTimer.ms, this.writableTimer.ms, this.servingTimer.ms) >= READMISSION_MS;
    const removal: Removal = {
      cause,
      sinceMs: nowMs(),
      dueMs: undefined,
      isErased: false,
      wasStable: wasSteady && this.removals.size === 0,
      informedViews: new Set(),
      revival: undefined,
    };
    this.removals.set(cause, removal);
    return removal;
  }

  #computeDeadline({ cause, sinceMs, isErased }: Removal, couldReport: boolean): number | undefined {
    const { registrar, successor } = this;
    const dueMs = nowMs() + READER_UPDATE_MS;
    if (cause === 'overdue') return dueMs;
    if (cause === 'forgotten') return isErased ? undefined : dueMs;
    // Exception: an agent that stops while partitioned cannot report its shutdown.
    if (cause === 'stopped')
      return couldReport && registrar.agent === 'stopped' && !isErased && !this.#isRewriteDue ? dueMs : undefined;
    // Exception: a restore brings back keys from the agent's previous run, which remain until their lease expires.
    if (registrar.startedMs > this.#backupMs) return undefined;
    // Exception: a store restart also keeps those keys alive, because it renews all leases.
    const isFromPreviousRun = [...this.removals.values()].some((removal) => removal.sinceMs < registrar.startedMs);
    // Exception: when the store is full, an agent cannot get a lease and lets the keys on its previous lease expire.
    const isRenewed = Math.min(this.#storeUpTimer.ms, nowMs() - registrar.startedMs) < EXPIRY_MS;
    if (isRenewed && this.connectedTimer.ms > this.writableTimer.ms) return undefined;
    if (isFromPreviousRun && this.#storeUpTimer.ms < EXPIRY_MS) return undefined;
    // Exception: only a new write reveals that a lost marker would have been deleted, and a full store rejects that
    // write.
    if (this.#isRewriteDue && this.connectedTimer.ms >= 0) return undefined;
    if (this.connectedTimer.ms >= RECONNECT_MS && nowMs() - sinceMs >= AGENT_REMOVAL_MS) return dueMs;
    // Exception: only the agent knows about a failed check or a deregistration.
    if (this.silent.ms < EXPIRY_MS || cause === 'unhealthy' || cause === 'deregistered') return undefined;
    // Exception: readers end a hold for the instance's own override, which `drained` covers.
    if (cause === 'on a drained node') return undefined;
    if (cause !== 'dead') return dueMs;
    // Exception: an instance with a fixed hold is not probed.
    if (this.instance.traits.holdMs !== undefined) return undefined;
    if (successor === undefined) return nowMs() + PROBE_DETECTION_MS;
    return successor.registered.ms >= RECONNECT_MS && !successor.isUnrecorded ? dueMs : undefined;
  }
}

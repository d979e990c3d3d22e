/** A running, reachable service never has an empty list, and loses a majority of its instances only briefly. */
import { check } from '../../cluster/violation.ts';
import { canReach } from '../platform/network.ts';
import { nowMs } from '../platform/scheduler.ts';
import {
  AGENT_REMOVAL_MS,
  EXPIRY_WINDOW_MS,
  MAJORITY_LOSS_MS,
  READER_STARTUP_MS,
  READER_UPDATE_MS,
  RECONNECT_MS,
  SUPERSEDED_MS,
} from './bounds.ts';
import { SingleOutage } from './single-outage.ts';
import { Stopwatch } from './stopwatch.ts';
import type { InstanceTruth } from './truth.ts';
import type { View } from './view.ts';

/** An instance that the reader saw registered and that has been usable and reachable ever since. */
interface ProtectedInstance {
  /** When the instance was last known to be registered. */
  seenMs: number;
  /** When the instance went missing from the list. Undefined while it is listed. */
  missingSinceMs: number | undefined;
  /** The length of the list just before the instance went missing, counting those that were already missing. */
  sizeBeforeLoss?: number;
}

export class AvailabilityCheck {
  readonly #view: View;
  readonly #protectedInstances = new Map<InstanceTruth, ProtectedInstance>();
  readonly #listedTimers: readonly Stopwatch[];
  readonly #majorityLossTimer = new Stopwatch();
  /** Measures how long the reader has had full permissions. */
  readonly #permittedTimer = new Stopwatch();
  readonly #outage: SingleOutage;
  #ports: readonly number[] = [];

  constructor(view: View) {
    this.#view = view;
    this.#outage = new SingleOutage(view);
    this.#listedTimers = view.instances.map(() => new Stopwatch());
  }

  /** Exception: an instance whose marker was deleted is not held. */
  forgetAll(): void {
    this.#protectedInstances.clear();
    this.#outage.reset();
  }

  /** Exception: an instance that exists only because of a restore is not held. */
  noteRollback(isRestore: boolean): void {
    this.#outage.reset();
    if (!isRestore) return;
    for (const [truth, { missingSinceMs }] of this.#protectedInstances)
      if (missingSinceMs !== undefined) this.#protectedInstances.delete(truth);
  }

  check(): void {
    const view = this.#view;
    const { reader, ports = [] } = view;
    this.#outage.update();
    this.#permittedTimer.update(reader.denial === undefined);
    for (const [index, truth] of view.instances.entries())
      this.#track(truth, this.#listedTimers[index]!.update(view.includes(truth)));
    // Exception: a reader cannot hold instances without the markers and overrides, or determine groups without the
    // details.
    if (reader.denial === 'holds' || (reader.denial === 'details' && (view.isFiltered || view.isWeighted)))
      this.forgetAll();
    const isStarting = reader.startedMs === undefined || nowMs() - reader.startedMs < READER_STARTUP_MS;
    if (view.ports === undefined && (isStarting || view.output.isFile || reader.denial !== undefined)) {
      this.#majorityLossTimer.update(false);
      return;
    }

    // Exception: a new instance can replace both an instance that receives traffic and a weight-0 instance with the
    // same tag.
    const replacesTwo =
      ports.some((port) => !this.#ports.includes(port)) &&
      view.instances.some(({ instance }) => instance.traits.weight === 0);
    const hasShrunk = ports.length < this.#ports.length && !replacesTwo;
    const missing = [...this.#protectedInstances.values()].filter(({ missingSinceMs }) => missingSinceMs !== undefined);
    const fullSize = this.#ports.length + missing.length;
    this.#ports = ports;
    let hasNewLoss = false;
    let isCatchingUp = false;
    const lost: number[] = [];
    for (const [truth, entry] of this.#protectedInstances) {
      if (view.includes(truth)) entry.missingSinceMs = undefined;
      else if (entry.missingSinceMs === undefined && !hasShrunk && ports.length > 0) {
        // Exception: a new instance has taken its slot. An instance returning from the same outage has its own slot.
        check(
          !this.#outage.isCurrent || truth.servingTimer.ms >= 0 || nowMs() - truth.disappearedMs <= READER_UPDATE_MS,
          'availability',
          () => `${view}, although nothing has replaced ${truth.instance.id}`,
        );
        this.#protectedInstances.delete(truth);
      } else if (
        entry.missingSinceMs !== undefined &&
        ports.length >= (entry.sizeBeforeLoss || Number.POSITIVE_INFINITY)
      ) {
        // Exception: new instances have since filled the list to its earlier size.
        this.#protectedInstances.delete(truth);
      } else {
        if (entry.missingSinceMs === undefined) entry.sizeBeforeLoss = fullSize;
        hasNewLoss ||= entry.missingSinceMs === undefined;
        // Exception: a reader that replays a re-registration and its expiry may receive the new marker last.
        isCatchingUp ||= truth.registeredMs > entry.seenMs && view.connectedMs < RECONNECT_MS;
        entry.missingSinceMs ??= nowMs();
        // Exception: minorities that expire more than a minute apart are removed.
        if (nowMs() - entry.missingSinceMs <= EXPIRY_WINDOW_MS) lost.push(truth.instance.port);
      }
    }
    const formatMessage = () => `${view}, although ${lost.join(', ')} are running and reachable`;
    // Exception: an unmarked instance's expiry is indistinguishable from a removal.
    if (hasNewLoss && view.service.some(({ mayBeUnmarked }) => mayBeUnmarked)) hasNewLoss = false;
    // Exception: a renamed host's two registrations count separately, and one can disappear just before the other
    // appears.
    const hasTwin = view.service.some((truth) => truth.isShadowed(view));
    // Exception: until its `json` record arrives, a new instance appears to have weight 1.
    const isNewStandby = ({ instance, servingTimer }: InstanceTruth) =>
      instance.traits.weight === 0 &&
      servingTimer.ms >= 0 &&
      Math.min(servingTimer.ms, view.connectedMs - RECONNECT_MS) < READER_UPDATE_MS;
    check(
      !hasNewLoss || isCatchingUp || hasTwin || view.service.some(isNewStandby) || ports.length > 0,
      'availability',
      formatMessage,
    );
    // Exception: an expired minority stays removed when the remaining instances are later removed legitimately.
    const isMostLost = lost.length > ports.length && (!hasTwin || ports.length === 0);
    this.#majorityLossTimer.update(isMostLost && (hasNewLoss || this.#majorityLossTimer.ms >= 0));
    check(this.#majorityLossTimer.ms <= MAJORITY_LOSS_MS, 'availability', formatMessage);
  }

  #track(truth: InstanceTruth, listedTimer: Stopwatch): void {
    const { reader, connectedMs } = this.#view;
    const { instance, usableTimer, writableTimer } = truth;
    const { holdMs = Number.POSITIVE_INFINITY } = instance.traits;
    // Exception: a renamed host's new registration supersedes the old one and may expire before a reader sees it.
    const isRenamed = nowMs() - (truth.previousRegistration?.expiredMs ?? Number.NEGATIVE_INFINITY) < SUPERSEDED_MS;
    // Exception: permissions are revoked one at a time, so a reader may see an expiry after losing access to the
    // markers.
    const isUninformed = reader.denial === 'everything' && truth.servingTimer.ms < 0;
    // Exception: an instance keeps its tags and zone only briefly without a `json` record.
    const isUntagged = this.#view.isFiltered && truth.isDocumentDue && writableTimer.ms < 0;
    const isHoldable = holdMs > 0 && truth.unmarkedMs < nowMs() && !isRenamed && !isUninformed && !isUntagged;
    if (usableTimer.ms < 0 || !isHoldable || !canReach(reader.ip, instance.ip)) this.#protectedInstances.delete(truth);
    // Exception: a reader holds only instances it has seen, and an earlier removal may still be in flight.
    else if (
      Math.min(writableTimer.ms, connectedMs, this.#permittedTimer.ms) >= RECONNECT_MS + READER_UPDATE_MS &&
      truth.hasMarker &&
      usableTimer.ms >= AGENT_REMOVAL_MS + READER_UPDATE_MS &&
      listedTimer.ms >= READER_UPDATE_MS
    ) {
      this.#protectedInstances.set(truth, { seenMs: nowMs(), missingSinceMs: undefined });
    } else if (nowMs() - (this.#protectedInstances.get(truth)?.seenMs ?? 0) >= holdMs)
      this.#protectedInstances.delete(truth);
  }
}

/** A running, reachable service never has an empty list, and loses a majority of its instances only briefly. */
import { check } from '../../cluster/violation.ts';
import { canReach } from '../platform/network.ts';
import { nowMs } from '../platform/scheduler.ts';
import { AGENT_MS, MAJORITY_LOSS_MS, READER_MS, RECONNECT_MS, START_MS, SUPERSEDED_MS, WINDOW_MS } from './bounds.ts';
import { SingleOutage } from './single-outage.ts';
import { Stopwatch } from './stopwatch.ts';
import type { InstanceTruth } from './truth.ts';
import type { View } from './view.ts';

/** An instance that the reader saw registered and that has been usable and reachable ever since. */
interface ProtectedInstance {
  /** When the instance was last known to be registered. */
  seenMs: number;
  /** When the instance went missing from the list. Undefined while it is listed. */
  lostMs: number | undefined;
}

export class AvailabilityCheck {
  readonly #view: View;
  readonly #protected = new Map<InstanceTruth, ProtectedInstance>();
  readonly #listed: readonly Stopwatch[];
  readonly #mostLost = new Stopwatch();
  /** Measures how long the reader has had full permissions. */
  readonly #permitted = new Stopwatch();
  readonly #outage: SingleOutage;
  #ports: readonly number[] = [];

  constructor(view: View) {
    this.#view = view;
    this.#outage = new SingleOutage(view);
    this.#listed = view.instances.map(() => new Stopwatch());
  }

  /** Exception: an instance whose marker was deleted is not held. */
  forgetAll(): void {
    this.#protected.clear();
    this.#outage.reset();
  }

  /** Exception: an instance that exists only because of a restore is not held. */
  noteRollback(isRestore: boolean): void {
    this.#outage.reset();
    if (!isRestore) return;
    for (const [truth, { lostMs }] of this.#protected) if (lostMs !== undefined) this.#protected.delete(truth);
  }

  check(): void {
    const view = this.#view;
    const { reader, ports = [] } = view;
    this.#outage.update();
    this.#permitted.update(reader.denial === undefined);
    for (const [index, truth] of view.instances.entries())
      this.#track(truth, this.#listed[index]!.update(view.includes(truth)));
    // Exception: a reader cannot hold instances without the markers and overrides, or determine groups without the
    // details.
    if (reader.denial === 'holds' || (reader.denial === 'details' && (view.isFiltered || view.isWeighted)))
      this.forgetAll();
    const isStarting = reader.startedMs === undefined || nowMs() - reader.startedMs < START_MS;
    if (view.ports === undefined && (isStarting || view.output.isFile || reader.denial !== undefined)) {
      this.#mostLost.update(false);
      return;
    }

    // Exception: a new instance can replace both an instance that receives traffic and a weight-0 instance with the
    // same tag.
    const replacesTwo =
      ports.some((port) => !this.#ports.includes(port)) &&
      view.instances.some(({ instance }) => instance.traits.weight === 0);
    const hasShrunk = ports.length < this.#ports.length && !replacesTwo;
    this.#ports = ports;
    let hasNewLoss = false;
    let isCatchingUp = false;
    const lost: number[] = [];
    for (const [truth, entry] of this.#protected) {
      if (view.includes(truth)) entry.lostMs = undefined;
      else if (entry.lostMs === undefined && !hasShrunk && ports.length > 0) {
        // Exception: a new instance has taken its slot. An instance returning from the same outage has its own slot.
        check(
          !this.#outage.isCurrent || truth.serving.ms >= 0 || nowMs() - truth.leftMs <= READER_MS,
          'availability',
          () => `${view}, although nothing has replaced ${truth.instance.id}`,
        );
        this.#protected.delete(truth);
      } else {
        hasNewLoss ||= entry.lostMs === undefined;
        // Exception: a reader that replays a re-registration and its expiry may receive the new marker last.
        isCatchingUp ||= truth.registeredMs > entry.seenMs && view.connectedMs < RECONNECT_MS;
        entry.lostMs ??= nowMs();
        // Exception: minorities that expire more than a minute apart are removed.
        if (nowMs() - entry.lostMs <= WINDOW_MS) lost.push(truth.instance.port);
      }
    }
    const formatMessage = () => `${view}, although ${lost.join(', ')} are running and reachable`;
    // Exception: an unmarked instance's expiry is indistinguishable from a removal.
    if (hasNewLoss && view.service.some(({ mayBeUnmarked }) => mayBeUnmarked)) hasNewLoss = false;
    // Exception: a renamed host's two registrations count separately, and one can disappear just before the other
    // appears.
    const hasTwin = view.service.some((truth) => truth.isShadowed(view));
    // Exception: until its `json` record arrives, a new instance appears to have weight 1.
    const isNewStandby = ({ instance, serving }: InstanceTruth) =>
      instance.traits.weight === 0 &&
      serving.ms >= 0 &&
      Math.min(serving.ms, view.connectedMs - RECONNECT_MS) < READER_MS;
    check(
      !hasNewLoss || isCatchingUp || hasTwin || view.service.some(isNewStandby) || ports.length > 0,
      'availability',
      formatMessage,
    );
    // Exception: an expired minority stays removed when the remaining instances are later removed legitimately.
    const isMostLost = lost.length > ports.length && (!hasTwin || ports.length === 0);
    this.#mostLost.update(isMostLost && (hasNewLoss || this.#mostLost.ms >= 0));
    check(this.#mostLost.ms <= MAJORITY_LOSS_MS, 'availability', formatMessage);
  }

  #track(truth: InstanceTruth, listed: Stopwatch): void {
    const { reader, connectedMs } = this.#view;
    const { instance, usable, writable } = truth;
    const { holdMs = Number.POSITIVE_INFINITY } = instance.traits;
    // Exception: a renamed host's new registration supersedes the old one and may expire before a reader sees it.
    const isRenamed = nowMs() - (truth.twin?.expiredMs ?? Number.NEGATIVE_INFINITY) < SUPERSEDED_MS;
    // Exception: permissions are revoked one at a time, so a reader may see an expiry after losing access to the
    // markers.
    const isUninformed = reader.denial === 'everything' && truth.serving.ms < 0;
    // Exception: an instance keeps its tags and zone only briefly without a `json` record.
    const isUntagged = this.#view.isFiltered && truth.isDocumentDue && writable.ms < 0;
    const isHoldable = holdMs > 0 && truth.unmarkedMs < nowMs() && !isRenamed && !isUninformed && !isUntagged;
    if (usable.ms < 0 || !isHoldable || !canReach(reader.ip, instance.ip)) this.#protected.delete(truth);
    // Exception: a reader holds only instances it has seen, and an earlier removal may still be in flight.
    else if (
      Math.min(writable.ms, connectedMs, this.#permitted.ms) >= RECONNECT_MS + READER_MS &&
      truth.hasMarker &&
      usable.ms >= AGENT_MS + READER_MS &&
      listed.ms >= READER_MS
    ) {
      this.#protected.set(truth, { seenMs: nowMs(), lostMs: undefined });
    } else if (nowMs() - (this.#protected.get(truth)?.seenMs ?? 0) >= holdMs) this.#protected.delete(truth);
  }
}

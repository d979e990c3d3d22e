/** A service that is running and reachable never has an empty list, and loses most of its instances only for a moment. */
import { check } from '../../sim/violation.ts';
import { canReach } from '../platform/network.ts';
import { nowMs } from '../platform/scheduler.ts';
import { AGENT_MS, MOMENT_MS, READER_MS, RECONNECT_MS, START_MS, WINDOW_MS } from './bounds.ts';
import { Stopwatch } from './stopwatch.ts';
import type { InstanceTruth } from './truth.ts';
import { describeView, type View } from './view.ts';

/** An instance that the reader has seen registered, and that has been usable and reachable ever since. */
interface Protected {
  /** Defined while it is missing from the list. */
  lostMs: number | undefined;
}

export class Availability {
  readonly #protected = new Map<InstanceTruth, Protected>();
  readonly #listed = new Map<InstanceTruth, Stopwatch>();
  readonly #mostLost = new Stopwatch();

  /** Exception: an instance whose marker was deleted is not held. */
  forgetAll(): void {
    this.#protected.clear();
  }

  /** Exception: an instance that only a restore has brought back is not held. */
  forgetLost(): void {
    for (const [truth, { lostMs }] of this.#protected) if (lostMs !== undefined) this.#protected.delete(truth);
  }

  check(view: View): void {
    for (const truth of view.instances) this.#track(view, truth);
    const { reader, ports = [] } = view;
    const isStarting = reader.startedMs === undefined || nowMs() - reader.startedMs < START_MS;
    // A renderer without a list leaves its file as it is.
    if (view.ports === undefined && (isStarting || reader.name === 'renderer')) {
      this.#mostLost.update(false);
      return;
    }

    let hasNewLoss = false;
    const lost: number[] = [];
    for (const [{ instance }, entry] of this.#protected) {
      if (ports.includes(instance.port)) entry.lostMs = undefined;
      else {
        hasNewLoss ||= entry.lostMs === undefined;
        entry.lostMs ??= nowMs();
        // Exception: minorities that expire more than a minute apart are removed.
        if (nowMs() - entry.lostMs <= WINDOW_MS) lost.push(instance.port);
      }
    }
    const text = () => `${describeView(view)}, although ${lost.join(', ')} are running and reachable`;
    // Exception: the expiry of an instance whose marker was deleted looks like a removal.
    if (view.instances.some(({ hasMarker }) => !hasMarker)) hasNewLoss = false;
    check(!hasNewLoss || ports.length > 0, 'availability', text);
    // Exception: a minority that has expired stays removed when the rest are later removed for good reasons.
    this.#mostLost.update(lost.length > ports.length && (hasNewLoss || this.#mostLost.ms >= 0));
    check(this.#mostLost.ms <= MOMENT_MS, 'availability', text);
  }

  #track({ reader, ports, connectedMs }: View, truth: InstanceTruth): void {
    const { instance, usable, connected } = truth;
    const listed = this.#listed.get(truth) ?? new Stopwatch();
    this.#listed.set(truth, listed.update(ports?.includes(instance.port) === true));
    if (usable.ms < 0 || !canReach(reader.ip, instance.ip)) this.#protected.delete(truth);
    // Exception: a reader holds only what it has seen, and an earlier removal may still be on its way.
    else if (
      Math.min(connected.ms, connectedMs) >= RECONNECT_MS + READER_MS &&
      truth.hasMarker &&
      usable.ms >= AGENT_MS + READER_MS &&
      listed.ms >= READER_MS
    ) {
      this.#protected.set(truth, { lostMs: undefined });
    }
  }
}

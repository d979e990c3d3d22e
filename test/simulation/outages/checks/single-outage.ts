/**
 * Detects the simplest case, where no exception applies: a single outage of an intact service, followed by recovery.
 */
import { nowMs } from '../platform/scheduler.ts';
import { EXPIRY_SPREAD_MS, GUARD_MS, READER_UPDATE_MS, RECONNECT_MS, RESTORED_KEY_TRUST_MS } from './bounds.ts';
import type { InstanceTruth } from './truth.ts';
import type { View } from './view.ts';

export class SingleOutage {
  readonly #view: View;
  /** The last time the reader had no missing instances to remember, and the instances registered at that time. */
  #lastIntactState: { readonly atMs: number; readonly members: readonly InstanceTruth[] } | undefined;
  #resetMs = Number.NEGATIVE_INFINITY;

  constructor(view: View) {
    this.#view = view;
  }

  get isCurrent(): boolean {
    if (this.#lastIntactState === undefined) return false;
    const { atMs, members } = this.#lastIntactState;
    const elapsedMs = nowMs() - atMs;
    const expiries = members.map(({ disappearedMs }) => disappearedMs).filter((ms) => ms >= atMs);
    return (
      this.#view.connectedMs > elapsedMs &&
      Math.max(...expiries) - Math.min(...expiries) <= EXPIRY_SPREAD_MS &&
      members.every(({ instance }) => instance.traits.weight !== 0) &&
      members.every(({ usableTimer, instance }) => usableTimer.ms > elapsedMs || instance.traits.holdMs === 0) &&
      this.#view.service.every((truth) => truth.registeredMs < atMs || members.includes(truth))
    );
  }

  reset(): void {
    this.#lastIntactState = undefined;
    this.#resetMs = nowMs();
  }

  update(): void {
    const { service, connectedMs, reader, isFiltered, query } = this.#view;
    // `db` also contains the leader key, which appears and disappears.
    if (reader.denial !== undefined || query.service === 'db') this.reset();
    if (isFiltered || connectedMs < RECONNECT_MS || nowMs() - this.#resetMs < RESTORED_KEY_TRUST_MS) return;
    const isSettled = ({ servingTimer, disappearedMs, registeredMs, previousRegistration }: InstanceTruth) =>
      disappearedMs < nowMs() - GUARD_MS - READER_UPDATE_MS &&
      previousRegistration === undefined &&
      (servingTimer.ms >= READER_UPDATE_MS || registeredMs < 0);
    if (service.every(isSettled))
      this.#lastIntactState = {
        atMs: nowMs(),
        members: service.filter(({ servingTimer }) => servingTimer.ms >= 0),
      };
  }
}

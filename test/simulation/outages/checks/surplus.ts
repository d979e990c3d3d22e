/** Held instances never grow a list beyond its previous size, and do not reappear once they have been replaced. */
import { check } from '../../cluster/violation.ts';
import { nowMs } from '../platform/scheduler.ts';
import type { Traits } from '../system/instance.ts';
import { READER_UPDATE_MS, RECONNECT_MS } from './bounds.ts';
import type { InstanceTruth } from './truth.ts';
import type { View } from './view.ts';

export class SurplusCheck {
  readonly #view: View;
  /**
   * A superset of the instances that existed before the current expiries: every instance registered as of the latest
   * removal.
   */
  #earlierInstances: readonly InstanceTruth[] = [];
  #changedMs = 0;
  /** The expired instances that the list has shown. */
  readonly #heldInstances = new Set<InstanceTruth>();
  readonly #replacedInstances = new Set<InstanceTruth>();

  constructor(view: View) {
    this.#view = view;
  }

  reset(): void {
    this.#replacedInstances.clear();
  }

  check(): void {
    const view = this.#view;
    const { service, connectedMs, reader } = view;
    if (service.length === 0) return;
    for (const truth of this.#heldInstances) {
      if (truth.expiredTimer.ms < 0)
        for (const set of [this.#heldInstances, this.#replacedInstances]) set.delete(truth);
    }
    const isUnsettled = connectedMs < RECONNECT_MS || reader.denial !== undefined;
    if (isUnsettled || service.some(({ disappearedMs }) => disappearedMs >= this.#changedMs)) {
      this.#changedMs = nowMs() + 1;
      this.#earlierInstances = service.filter(({ registeredMs }) => registeredMs >= 0);
    }
    // Exceptions: a renamed host counts twice, and `db` also contains the leader key.
    if (
      service.some(({ previousRegistration, mayBeUnmarked }) => previousRegistration !== undefined || mayBeUnmarked)
    ) {
      this.reset();
      return;
    }
    for (const truth of this.#replacedInstances) {
      check(!view.includes(truth), 'surplus', () => `${view}, although ${truth.instance.id} had been replaced`);
    }
    if (
      nowMs() - this.#changedMs < READER_UPDATE_MS ||
      !service.some(({ expiredTimer }) => expiredTimer.ms >= READER_UPDATE_MS)
    )
      return;

    const held = view.instances.filter((truth) => truth.expiredTimer.ms >= READER_UPDATE_MS && view.includes(truth));
    for (const truth of held) this.#heldInstances.add(truth);
    const registered = service.filter((truth) => truth.servingTimer.ms >= 2 * READER_UPDATE_MS);
    const size = held.length + registered.filter((truth) => view.includes(truth)).length;
    const sizeMax = this.#earlierInstances.filter(({ instance }) => view.matches(instance)).length;
    // Exception: a weight-0 instance never displaces an instance that receives traffic.
    if (!view.isWeighted && view.output.weights !== 'hidden') return;
    // Reserves are listed as a group for as long as they form the majority.
    check(
      held.length === 0 || size <= sizeMax + this.#extraKeyCount || 2 * held.length > size,
      'surplus',
      () => `${view}, but had only ${sizeMax} instances before`,
    );

    const isFull = (isMember: (traits: Traits) => boolean) =>
      registered.filter(({ instance: { traits } }) => traits.weight !== 0 && isMember(traits)).length >=
      this.#earlierInstances.filter(({ instance }) => isMember(instance.traits)).length + this.#extraKeyCount;
    for (const truth of this.#heldInstances) {
      const { tag, zone } = truth.instance.traits;
      if (!this.#earlierInstances.includes(truth) || !isFull(() => true)) continue;
      if (isFull((other) => other.tag === tag) && isFull((other) => other.zone === zone))
        this.#replacedInstances.add(truth);
    }
  }

  get #extraKeyCount(): number {
    return this.#view.query.service === 'db' ? 1 : 0;
  }
}

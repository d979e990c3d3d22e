/** An instance that starts on a drained node is never stored as usable, so no reader can list it even for a moment. */
import { formatNodeDrainKey } from '../../../../model/services/node-drain.ts';
import { check } from '../../cluster/violation.ts';
import type { Instance } from '../system/instance.ts';
import type { Store } from '../system/store.ts';
import { AGENT_REMOVAL_MS } from './bounds.ts';
import { Stopwatch } from './stopwatch.ts';

export class NodeDrainCheck {
  readonly #instance: Instance;
  /** Runs while the node is drained and the store has had no usable record of the instance. */
  readonly #absentTimer = new Stopwatch();
  #isDrained = false;

  constructor(instance: Instance) {
    this.#instance = instance;
  }

  /** Whether the store last had the drain of the instance's node. */
  get isDrained(): boolean {
    return this.#isDrained;
  }

  update(store: Store): void {
    // A restore can bring back records from before the drain.
    if (!store.isServing) this.#absentTimer.update(false);
    const { id, node, fullName } = this.#instance;
    this.#isDrained = store.get(formatNodeDrainKey(node)) !== undefined;
    const isUsable = store.get(`/services/${fullName}`) !== undefined;
    // Exception: a write from before the drain may still be in flight.
    check(
      !this.#isDrained || !isUsable || this.#absentTimer.ms < AGENT_REMOVAL_MS,
      'node-drain',
      () => `${id} was registered as usable, although its node is drained`,
    );
    this.#absentTimer.update(store.isServing && this.#isDrained && !isUsable);
  }
}

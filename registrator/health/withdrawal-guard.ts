/**
 * Limits the fraction of a service's instances that failing checks can take out of rotation. If most instances fail
 * together, the checks or a shared dependency are probably broken, and clients are better off with the last healthy
 * instances than with none.
 */
import type { Logger } from '../../lib/log/log.ts';
import type { AgentService } from '../service/service.ts';

/** The guard's decisions for failing services, keyed by `<name>/<id>`. */
export type GuardState = Readonly<Record<string, 'held' | 'withdrawn'>>;

export class WithdrawalGuard {
  readonly #percentMax: number;
  readonly #log: Logger;
  /** Services (`<name>/<id>`) that have been `up` at least once since they started. */
  readonly #onceHealthyServices = new Set<string>();
  /** Failing services that were withdrawn. They stay withdrawn until they recover. */
  readonly #withdrawnServices = new Set<string>();
  readonly #heldServices = new Set<string>();
  /** The previous agent process's decisions for services that have not been reported yet. */
  #restoredDecisions = new Map<string, GuardState[string]>();
  #isRestoredValid = (): boolean => false;
  readonly #onChange: () => void;

  /** `onChange` is called when the guard starts or stops holding a service. */
  constructor(percentMax: number, log: Logger, onChange = (): void => {}) {
    this.#percentMax = percentMax;
    this.#log = log;
    this.#onChange = onChange;
  }

  save(): GuardState {
    const decisions = [
      ...[...this.#withdrawnServices].map((key) => [key, 'withdrawn'] as const),
      ...[...this.#heldServices].map((key) => [key, 'held'] as const),
    ];
    return Object.fromEntries(decisions);
  }

  /** The decisions apply to services that are first reported while `isValid` returns true. */
  restore(state: GuardState, isValid: () => boolean): void {
    this.#isRestoredValid = isValid;
    this.#restoredDecisions = new Map(Object.entries(state));
  }

  /**
   * Returns the services, marking those that must not be withdrawn as `up`. The same input produces the same result.
   */
  apply(services: ReadonlyMap<string, AgentService>): Map<string, AgentService> {
    if (!this.#isRestoredValid()) this.#restoredDecisions.clear();
    const instances = new Map<string, [string, AgentService][]>();
    for (const entry of services) {
      const group = instances.get(entry[1].name);
      if (group === undefined) instances.set(entry[1].name, [entry]);
      else group.push(entry);
    }
    const result = new Map(services);
    this.#pruneRemoved(services);
    for (const group of instances.values()) this.#applyTo(group, result);
    return result;
  }

  #applyTo(group: readonly (readonly [string, AgentService])[], result: Map<string, AgentService>): void {
    for (const [key, { state }] of group) {
      if (this.#restoredDecisions.get(key) === 'withdrawn') this.#withdrawnServices.add(key);
      if (this.#restoredDecisions.delete(key)) this.#onceHealthyServices.add(key);
      if (state === 'up') this.#onceHealthyServices.add(key);
      else if (state !== 'failing') this.#onceHealthyServices.delete(key);
      if (state !== 'failing') this.#withdrawnServices.delete(key);
    }
    const proven = group.filter(([key]) => this.#onceHealthyServices.has(key));
    const failing = proven.filter(([, { state }]) => state === 'failing');
    // One instance may always be withdrawn, because other agents may be running more.
    const allowed = Math.max(1, Math.floor((proven.length * this.#percentMax) / 100));
    let withdrawn = failing.filter(([key]) => this.#withdrawnServices.has(key)).length;
    for (const [key, service] of failing) {
      if (!this.#withdrawnServices.has(key) && withdrawn < allowed) {
        this.#withdrawnServices.add(key);
        withdrawn++;
      }
      if (!this.#withdrawnServices.has(key)) result.set(key, { ...service, state: 'up', held: true });
    }
    for (const [key, service] of group)
      this.#updateHeld(key, result.get(key)!.held === true, service, failing.length, proven);
  }

  #updateHeld(key: string, held: boolean, service: AgentService, failing: number, proven: readonly unknown[]): void {
    if (held === this.#heldServices.has(key)) return;
    this.#onChange();
    const fields = { name: service.name, id: service.id, failing, instances: proven.length };
    if (held) {
      this.#heldServices.add(key);
      this.#log.warn(
        fields,
        'keeping an unhealthy instance registered because too many instances of the service are failing at once',
      );
    } else {
      this.#heldServices.delete(key);
      this.#log.info(
        { ...fields, state: service.state },
        '--max-withdrawn no longer applies to this instance; using its health check status again',
      );
    }
  }

  #pruneRemoved(services: ReadonlyMap<string, AgentService>): void {
    for (const keys of [this.#onceHealthyServices, this.#withdrawnServices, this.#heldServices]) {
      for (const key of keys) if (!services.has(key)) keys.delete(key);
    }
  }
}

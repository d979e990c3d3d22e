/** Applies host-level checks to each of the host's services. */

import type { CheckFailure } from '../../health-checks/check.ts';
import type { HostCheck, ServiceState } from '../../model/services/instance.ts';
import type { AgentService } from '../service/service.ts';

/** The `type` of the check that fails while the whole host is in maintenance mode. */
export const MAINTENANCE_CHECK_TYPE = 'maintenance';

export class HostState {
  readonly checks: readonly HostCheck[];
  /** The state applied to services that would otherwise be `up`. */
  readonly #state: ServiceState;
  readonly #failures: readonly CheckFailure[];
  /** Memoizes results by source service, so that the same input returns the same object. */
  readonly #resultCache = new WeakMap<AgentService, AgentService>();

  constructor(checks: readonly HostCheck[]) {
    const failing = checks.filter(({ status }) => status === 'critical');
    const sinceMs = Date.now();
    this.checks = checks;
    this.#state = failing.some(({ type }) => type === MAINTENANCE_CHECK_TYPE)
      ? 'maintenance'
      : failing[0]
        ? 'failing'
        : 'up';
    this.#failures = failing
      .filter(({ type }) => type !== MAINTENANCE_CHECK_TYPE)
      .map(({ name, output }) => ({ check: `${name} (host)`, sinceMs, output }));
  }

  get isInMaintenance(): boolean {
    return this.#state === 'maintenance';
  }

  apply(service: AgentService): AgentService {
    if (this.checks.length === 0) return service;
    const cached = this.#resultCache.get(service);
    if (cached !== undefined) return cached;
    const failures = [...(service.failures ?? []), ...this.#failures];
    const applied = {
      ...service,
      state: this.#resolveState(service),
      host: { state: service.state, checks: this.checks },
      ...(failures.length === 0 ? {} : { failures }),
    };
    this.#resultCache.set(service, applied);
    return applied;
  }

  #resolveState({ state }: AgentService): ServiceState {
    if (state === 'draining') return state;
    return state === 'up' || this.#state === 'maintenance' ? this.#state : state;
  }
}

/** Applies admission.ts to every service with routes, and renders again when a delay ends. */
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { ServiceClaims } from '../../model/routes/claims.ts';
import { ServiceAdmission } from './admission.ts';

interface ServiceState {
  readonly admission: ServiceAdmission;
  /** Those of the last update. */
  claims?: ServiceClaims | undefined;
  delayedIds: readonly string[];
}

export class AdmissionGate {
  readonly #log: Logger;
  readonly #timer: ScheduledTask;
  /** The services that have usable instances with routes, or that have just flapped. */
  readonly #services = new Map<string, ServiceState>();
  #isOverloaded = false;

  constructor(log: Logger, onDue: () => void) {
    this.#log = log;
    this.#timer = new ScheduledTask(onDue, { unref: true });
  }

  listDelayed(name: string): readonly string[] {
    return this.#services.get(name)?.delayedIds ?? [];
  }

  setOverloaded(isOverloaded: boolean): void {
    const hasEnded = this.#isOverloaded && !isOverloaded;
    this.#isOverloaded = isOverloaded;
    if (hasEnded && this.#services.values().some(({ delayedIds }) => delayedIds.length > 0)) this.#timer.runNow();
  }

  /** The claims of a service that has not changed must be the same object as before. */
  update(all: ReadonlyMap<string, ServiceClaims>): void {
    const nowMs = performance.now();
    for (const [name, { claims }] of all) {
      if (claims.length > 0 && !this.#services.has(name))
        this.#services.set(name, { admission: new ServiceAdmission(), delayedIds: [] });
    }
    for (const [name, state] of this.#services) {
      if (state.claims !== all.get(name) || state.delayedIds.length > 0)
        this.#updateService(name, state, all.get(name), nowMs);
      if (state.admission.isIdle(nowMs)) this.#services.delete(name);
    }
  }

  /** Returns the claims without the delayed instances. */
  filter(all: ReadonlyMap<string, ServiceClaims>): ServiceClaims[] {
    return [...all].map(([name, { claims, problems }]) => ({
      claims: this.#services.get(name)?.admission.filter(claims) ?? claims,
      problems,
    }));
  }

  close(): Promise<void> {
    return this.#timer.close();
  }

  #updateService(service: string, state: ServiceState, claims: ServiceClaims | undefined, nowMs: number): void {
    const { admission, delayedIds: before } = state;
    admission.update(claims?.claims ?? [], this.#isOverloaded, nowMs);
    state.claims = claims;
    state.delayedIds = admission.delayedIds;
    if (state.delayedIds.length === 0) return;
    const delayMs = Math.ceil(admission.dueMs - nowMs);
    this.#timer.runIn(delayMs);
    const ids = [...new Set(state.delayedIds).difference(new Set(before))];
    if (ids.length === 0) return;
    const reason = this.#isOverloaded ? 'old proxy workers have used up their memory' : 'the service is flapping';
    this.#log.warn({ service, ids, delayMs, reason }, 'delaying new instances, to limit reloads');
  }
}

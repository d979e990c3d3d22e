/**
 * The desired state: the services reported by all sources, organized into groups (one per container, file or wrapped
 * command). Resolves conflicts between services with the same name and ID, and applies operator overrides.
 */

import type { Logger } from '../../../lib/host/log.ts';
import type { HostCheck } from '../../../model/services/instance.ts';
import type { Override } from '../../../model/services/override.ts';
import type { FlapDamper } from '../../health/flap-damper.ts';
import { HostState } from '../../health/host-state.ts';
import type { WithdrawalGuard } from '../../health/withdrawal-guard.ts';
import { fullName, type Service } from '../../service/service.ts';
import { OverrideIndex } from './override-index.ts';

/** Maximum number of maintenance entries, which can outlive their services. The oldest entry is evicted first. */
export const MAINTAINED_MAX = 10_000;

/** A Consul service stays in maintenance mode when it is re-registered with a different name or port. */
const maintenanceKey = (service: Service): string => (service.consul ? `/${service.consul.id}` : fullName(service));

export class DesiredState {
  readonly #log: Logger;
  readonly #onChange: () => void;
  readonly #guard: WithdrawalGuard | undefined;
  readonly #damper: FlapDamper | undefined;
  readonly #groups = new Map<string, readonly Service[]>();
  readonly #incomplete = new Set<string>();
  /** Maintenance reasons, keyed by service. */
  #maintained = new Map<string, string>();
  #host = new HostState([]);
  #overrides = new OverrideIndex(new Map(), () => false);
  #conflicts: ReadonlySet<string> = new Set();
  #draining = false;
  /** The merged services, before the damper and the guard are applied. Cached until the next update. */
  #merged: ReadonlyMap<string, Service> | undefined;
  /** Called just before a drain or maintenance ends for the selected services. */
  onResume: (isResumed: (service: Service) => boolean) => void = () => {};

  /** `onChange` is called after every update that can change {@link services}. */
  constructor(log: Logger, onChange: () => void, guard?: WithdrawalGuard, damper?: FlapDamper) {
    this.#damper = damper;
    this.#guard = guard;
    this.#log = log;
    this.#onChange = () => {
      this.#merged = undefined;
      onChange();
    };
  }

  /** Whether every group was read in full. */
  get complete(): boolean {
    return this.#incomplete.size === 0;
  }

  set(group: string, services: readonly Service[], complete = true): void {
    const before = this.#groups.get(group) ?? [];
    if (complete !== this.#incomplete.has(group) && isSame(before, services)) return;
    if (complete) this.#incomplete.delete(group);
    else this.#incomplete.add(group);
    if (services.length === 0) this.#groups.delete(group);
    else this.#groups.set(group, services);
    this.#onChange();
  }

  /** Marks all services as draining, because the agent is about to stop. */
  drain(): void {
    this.#draining = true;
    this.#onChange();
  }

  /** Enables or disables maintenance mode for a service. Returns false if the service does not exist. */
  maintain(service: string, on: boolean, reason = ''): boolean {
    const found = this.services().get(service);
    if (found === undefined) return false;
    const key = maintenanceKey(found);
    if (!on && this.#maintained.has(key)) this.onResume((each) => fullName(each) === service);
    // Keep the original reason, as Consul does.
    if (on) this.#maintained.set(key, this.#maintained.get(key) ?? reason);
    else this.#maintained.delete(key);
    const [oldest] = this.#maintained.keys();
    if (this.#maintained.size > MAINTAINED_MAX) this.#maintained.delete(oldest!);
    this.#onChange();
    return true;
  }

  /** Maintenance reasons, keyed by {@link toMaintenanceKey}. */
  get maintenance(): ReadonlyMap<string, string> {
    return this.#maintained;
  }

  /** Restores the previous agent process's maintenance entries. Call before any service is reported. */
  restoreMaintenance(reasons: Iterable<readonly [string, string]>): void {
    this.#maintained = new Map(reasons);
  }

  get hostChecks(): readonly HostCheck[] {
    return this.#host.checks;
  }

  /** Sets the host-level checks, which apply to all current and future services. */
  checkHost(checks: readonly HostCheck[]): void {
    const host = new HostState(checks);
    if (this.#host.isInMaintenance && !host.isInMaintenance) this.onResume(() => true);
    this.#host = host;
    this.#onChange();
  }

  /** Replaces the overrides, keyed by `<name>/<id>`. */
  override(overrides: ReadonlyMap<string, Override>): void {
    const index = new OverrideIndex(overrides, (name) =>
      [...this.#listReported()].some((each) => fullName(each) === name),
    );
    this.onResume(
      (service) => this.#overrides.find(service).state !== undefined && index.find(service).state === undefined,
    );
    this.#overrides = index;
    this.#onChange();
  }

  /**
   * Returns the services, keyed by `<name>/<id>`. If two groups define the same service, the group added first wins.
   */
  services(): ReadonlyMap<string, Service> {
    this.#merged ??= this.#merge();
    // The guard comes last, so that delayed instances count toward its limit.
    const damped = this.#damper?.apply(this.#merged) ?? this.#merged;
    return this.#guard?.apply(damped) ?? damped;
  }

  *#listReported(): Iterable<Service> {
    for (const group of this.#groups.values()) yield* group;
  }

  #merge(): Map<string, Service> {
    const wanted = new Map<string, Service>();
    const conflicts = new Set<string>();
    for (const service of this.#listReported()) {
      const name = fullName(service);
      const holder = wanted.get(name);
      if (holder === undefined) wanted.set(name, this.#host.apply(this.#overridden(service)));
      else {
        conflicts.add(name);
        if (this.#conflicts.has(name)) continue;
        this.#log.error(
          { service: name, holder: holder.origin, refused: service.origin },
          'duplicate service name and ID; only the first service is registered; change the name or ID of one of them',
        );
      }
    }
    this.#conflicts = conflicts;
    return wanted;
  }

  #overridden(service: Service): Service {
    if (this.#draining) return { ...service, state: 'draining' };
    const { state, weight } = this.#overrides.find(service);
    const reason = this.#maintained.get(maintenanceKey(service));
    const decided = reason === undefined ? state : 'maintenance';
    if (decided === undefined && weight === undefined) return service;
    const attrs = weight === undefined ? service.attrs : { ...service.attrs, weight: String(weight) };
    const consul = service.consul && { consul: { ...service.consul, reason } };
    return { ...service, attrs, state: decided ?? service.state, ...(reason ? { reason, ...consul } : {}) };
  }
}

/**
 * Compares by identity before comparing contents, because a group can have thousands of services and every check result
 * reports them all.
 */
function isSame(before: readonly Service[], now: readonly Service[]): boolean {
  return (
    before.length === now.length &&
    now.every((service, at) => service === before[at] || JSON.stringify(service) === JSON.stringify(before[at]))
  );
}

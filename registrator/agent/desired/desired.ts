/**
 * The desired state: the services reported by all sources, organized into groups (one per container, file or wrapped
 * command). Resolves conflicts between services with the same name and ID, and applies operator overrides.
 */

import type { Logger } from '../../../lib/log/log.ts';
import type { HostCheck } from '../../../model/services/instance.ts';
import type { Override } from '../../../model/services/override.ts';
import type { FlapDamper } from '../../health/flap-damper.ts';
import { HostState } from '../../health/host-state.ts';
import type { WithdrawalGuard } from '../../health/withdrawal-guard.ts';
import { type AgentService, fullName, type ServiceSet } from '../../service/service.ts';
import { ChangeCursor, TrackedMap } from '../../service/tracked-map.ts';
import { OverrideIndex } from './override-index.ts';

/** Maximum number of maintenance entries, which can outlive their services. The oldest entry is evicted first. */
export const MAINTENANCE_ENTRIES_MAX = 10_000;

/** A Consul service stays in maintenance mode when it is re-registered with a different name or port. */
const toMaintenanceKey = (service: AgentService): string =>
  service.consul ? `/${service.consul.id}` : fullName(service);

export class DesiredState implements ServiceSet {
  readonly #log: Logger;
  readonly #onChange: () => void;
  readonly #guard: WithdrawalGuard | undefined;
  readonly #damper: FlapDamper | undefined;
  readonly #groups = new Map<string, readonly AgentService[]>();
  readonly #incompleteGroups = new Set<string>();
  /** Maintenance reasons, keyed by service. */
  #maintenanceReasons = new Map<string, string>();
  #host = new HostState([]);
  #overrides = new OverrideIndex(new Map(), () => false);
  #conflicts: ReadonlySet<string> = new Set();
  #draining = false;
  /** The merged services, before the damper and the guard are applied. */
  readonly #mergedServices = new TrackedMap<AgentService>();
  /** The groups that have changed since the last merge, with their services at that time. */
  readonly #changedGroups = new Map<string, readonly AgentService[]>();
  #needsFullMerge = false;
  /** The damped services in reported order. Cached until a group or a damped service changes. */
  #orderedServices: ReadonlyMap<string, AgentService> | undefined;
  readonly #orderCursor = new ChangeCursor<AgentService>();
  /** Called just before a drain or maintenance ends for the selected services. */
  onResume: (isResumed: (service: AgentService) => boolean) => void = () => {};

  /** `onChange` is called after every update that can change {@link services}. */
  constructor(log: Logger, onChange: () => void, guard?: WithdrawalGuard, damper?: FlapDamper) {
    this.#damper = damper;
    this.#guard = guard;
    this.#log = log;
    this.#onChange = onChange;
  }

  /** Whether every group was read in full. */
  get isComplete(): boolean {
    return this.#incompleteGroups.size === 0;
  }

  set(group: string, services: readonly AgentService[], complete = true): void {
    const previous = this.#groups.get(group) ?? [];
    if (complete !== this.#incompleteGroups.has(group) && areServicesEqual(previous, services)) return;
    if (complete) this.#incompleteGroups.delete(group);
    else this.#incompleteGroups.add(group);
    if (services.length === 0) this.#groups.delete(group);
    else this.#groups.set(group, services);
    const merged = this.#changedGroups.get(group) ?? previous;
    // Forgetting a group that came and went bounds the map on a standby, which may never merge.
    if (merged.length + services.length === 0) this.#changedGroups.delete(group);
    else this.#changedGroups.set(group, merged);
    this.#orderedServices = undefined;
    this.#onChange();
  }

  /** Marks all services as draining, because the agent is about to stop. */
  drain(): void {
    this.#draining = true;
    this.#invalidateAll();
  }

  /** Enables or disables maintenance mode for a service. Returns false if the service does not exist. */
  setMaintenance(service: string, on: boolean, reason = ''): boolean {
    const found = this.liveServices().get(service);
    if (found === undefined) return false;
    const key = toMaintenanceKey(found);
    if (!on && this.#maintenanceReasons.has(key)) this.onResume((each) => fullName(each) === service);
    // Keep the original reason, as Consul does.
    if (on) this.#maintenanceReasons.set(key, this.#maintenanceReasons.get(key) ?? reason);
    else this.#maintenanceReasons.delete(key);
    const [oldest] = this.#maintenanceReasons.keys();
    if (this.#maintenanceReasons.size > MAINTENANCE_ENTRIES_MAX) this.#maintenanceReasons.delete(oldest!);
    this.#invalidateAll();
    return true;
  }

  /** Maintenance reasons, keyed by {@link toMaintenanceKey}. */
  get maintenance(): ReadonlyMap<string, string> {
    return this.#maintenanceReasons;
  }

  /** Restores the previous agent process's maintenance entries. Call before any service is reported. */
  restoreMaintenance(reasons: Iterable<readonly [string, string]>): void {
    this.#maintenanceReasons = new Map(reasons);
  }

  get hostChecks(): readonly HostCheck[] {
    return this.#host.checks;
  }

  /** Sets the host-level checks, which apply to all current and future services. */
  setHostChecks(checks: readonly HostCheck[]): void {
    const host = new HostState(checks);
    if (this.#host.isInMaintenance && !host.isInMaintenance) this.onResume(() => true);
    this.#host = host;
    this.#invalidateAll();
  }

  /** Replaces the overrides, keyed by `<name>/<id>`. */
  setOverrides(overrides: ReadonlyMap<string, Override>): void {
    const index = new OverrideIndex(overrides, (name) =>
      [...this.#listReportedServices()].some((each) => fullName(each) === name),
    );
    this.onResume(
      (service) => this.#overrides.find(service).state !== undefined && index.find(service).state === undefined,
    );
    this.#overrides = index;
    this.#invalidateAll();
  }

  /**
   * Returns the services, keyed by `<name>/<id>`. If two groups define the same service, the group added first wins.
   */
  services(): ReadonlyMap<string, AgentService> {
    const damped = this.#listDampedServices();
    if (this.#orderCursor.advance(damped)?.size !== 0) this.#orderedServices = undefined;
    this.#orderedServices ??= this.#sortAsReported(damped);
    // The guard comes last, so that delayed instances count toward its limit.
    return this.#guard?.apply(this.#orderedServices) ?? this.#orderedServices;
  }

  liveServices(): ReadonlyMap<string, AgentService> {
    // The guard's decisions depend on the order.
    return this.#guard === undefined ? this.#listDampedServices() : this.services();
  }

  #invalidateAll(): void {
    this.#needsFullMerge = true;
    this.#onChange();
  }

  #listDampedServices(): ReadonlyMap<string, AgentService> {
    if (this.#needsFullMerge || !this.#mergeChangedGroups()) this.#mergedServices.replaceAll(this.#merge());
    this.#needsFullMerge = false;
    this.#changedGroups.clear();
    return this.#damper?.apply(this.#mergedServices) ?? this.#mergedServices;
  }

  #sortAsReported(services: ReadonlyMap<string, AgentService>): Map<string, AgentService> {
    const sorted = new Map<string, AgentService>();
    for (const group of this.#groups.values())
      for (const name of group.map(fullName)) sorted.set(name, services.get(name)!);
    return sorted;
  }

  /** Returns false if the result depends on other groups, in which case all groups must be merged. */
  #mergeChangedGroups(): boolean {
    if (this.#changedGroups.size === 0) return true;
    if (this.#conflicts.size > 0 || this.#overrides.dependsOnOtherServices) return false;
    const vacated = new Set([...this.#changedGroups.values()].flat().map(fullName));
    for (const group of this.#changedGroups.keys()) {
      for (const service of this.#groups.get(group) ?? []) {
        const name = fullName(service);
        if (!vacated.delete(name) && this.#mergedServices.has(name)) return false;
        this.#mergedServices.set(name, this.#host.apply(this.#applyOverrides(service)));
      }
    }
    for (const name of vacated) this.#mergedServices.delete(name);
    return true;
  }

  *#listReportedServices(): Iterable<AgentService> {
    for (const group of this.#groups.values()) yield* group;
  }

  #merge(): Map<string, AgentService> {
    const merged = new Map<string, AgentService>();
    const conflicts = new Set<string>();
    for (const service of this.#listReportedServices()) {
      const name = fullName(service);
      const holder = merged.get(name);
      if (holder === undefined) merged.set(name, this.#host.apply(this.#applyOverrides(service)));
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
    return merged;
  }

  #applyOverrides(service: AgentService): AgentService {
    if (this.#draining) return { ...service, state: 'draining' };
    const { state, weight } = this.#overrides.find(service);
    const reason = this.#maintenanceReasons.get(toMaintenanceKey(service));
    const forcedState = reason === undefined ? state : 'maintenance';
    if (forcedState === undefined && weight === undefined) return service;
    const attrs = weight === undefined ? service.attrs : { ...service.attrs, weight: String(weight) };
    const consul = service.consul && { consul: { ...service.consul, reason } };
    return { ...service, attrs, state: forcedState ?? service.state, ...(reason ? { reason, ...consul } : {}) };
  }
}

/**
 * Compares by identity before comparing contents, because a group can have thousands of services and every check result
 * reports them all.
 */
function areServicesEqual(previous: readonly AgentService[], current: readonly AgentService[]): boolean {
  return (
    previous.length === current.length &&
    current.every((service, at) => service === previous[at] || JSON.stringify(service) === JSON.stringify(previous[at]))
  );
}

/**
 * Runs all health checks and derives each service's state from the results. When a source reports again, unchanged
 * checks keep running and retain their results, and a healthy instance stays healthy until a new check fails.
 */
import { createHash } from 'node:crypto';
import type { Check, CheckState, Health } from '../../health-checks/check.ts';
import { RunningCheck } from '../../health-checks/running-check.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import { isUsable } from '../../model/services/catalog.ts';
import type { AgentService } from '../service/service.ts';
import type { Sink } from '../service/sink.ts';

/** Rate-limits warnings, because a local error affects every probe of every check. */
const WARNING_INTERVAL_MS = 60_000;

/** Persists check state across agent restarts, keyed by IDs that the monitor assigns. */
export interface CheckStateStore {
  /** Registers a function that returns the states to save. */
  track(states: () => Iterable<readonly [string, CheckState]>): void;
  /** Removes and returns the state saved by the previous agent process. */
  take(id: string): CheckState | undefined;
  noteChange(): void;
  noteHeartbeat(): void;
}

interface Group {
  services: readonly AgentService[];
  complete: boolean;
  readonly checks: Map<string, RunningCheck>;
  /** The same checks, keyed by the ID under which they are saved. */
  checksBySavedId: Map<string, RunningCheck>;
  /** The checks of each service, in the order of `services`. */
  checksByService: readonly (readonly RunningCheck[])[];
  /** The services as last reported, with their health applied. */
  reportedServices: readonly AgentService[];
}

/** Receives services from all sources and forwards them with their health applied. */
export class HealthMonitor {
  readonly #log: Logger;
  readonly #set: Sink['set'];
  readonly #stateStore: CheckStateStore | undefined;
  readonly #groups = new Map<string, Group>();
  #lastWarningMs = Number.NEGATIVE_INFINITY;

  /** Calls `set` with a group's services whenever the services or their health change. */
  constructor(set: Sink['set'], log: Logger, memory?: CheckStateStore) {
    this.#set = set;
    this.#log = log;
    this.#stateStore = memory;
    memory?.track(() => this.#listStates());
  }

  set(name: string, services: readonly AgentService[], complete = true): void {
    const group = this.#groups.get(name) ?? createGroup();
    const activeKeys = new Set<string>();
    let healthy: Set<string> | undefined;
    const start = (service: AgentService, check: Check, id: string | undefined): RunningCheck => {
      healthy ??= new Set(group.reportedServices.filter(isUsable).map(toInstanceKey));
      // The API's checks have their own rules for inheriting a status.
      const initiallyUp = check.probe.inheritedHealth === undefined && healthy.has(toInstanceKey(service));
      return this.#start(name, service, initiallyUp ? { ...check, initiallyUp, graceMs: 0 } : check, id);
    };
    group.checksBySavedId = new Map();
    group.checksByService = services.map((service) =>
      (service.checks ?? []).map((check) => {
        const key = toCheckKey(service, check);
        activeKeys.add(key);
        const id = this.#stateStore && computeSavedId(name, service, key);
        const running = group.checks.get(key) ?? start(service, check, id);
        if (id !== undefined) group.checksBySavedId.set(id, running);
        group.checks.set(key, running);
        return running;
      }),
    );
    for (const [key, check] of group.checks) {
      if (activeKeys.has(key)) continue;
      check.close();
      group.checks.delete(key);
    }
    group.services = services;
    group.reportedServices = services.map((service, at) => withHealth(service, group.checksByService[at]!));
    group.complete = complete;
    if (services.length === 0 && complete) this.#groups.delete(name);
    else this.#groups.set(name, group);
    this.#stateStore?.noteChange();
    this.#set(name, group.reportedServices, complete);
  }

  /** Reruns the selected services' checks. The services do not return to `up` until there is a new result. */
  recheck(isSelected: (service: AgentService) => boolean): void {
    for (const [name, group] of this.#groups) {
      const checks = new Set(group.checksByService.filter((_, at) => isSelected(group.services[at]!)).flat());
      for (const check of checks) check.recheck();
      if (checks.size > 0) this.#reportChanges(name, checks);
    }
  }

  /** Resolves when every running check has had enough probes to pass. */
  async waitForInitialResults(): Promise<void> {
    const checks = [...this.#groups.values()].flatMap((group) => [...group.checks.values()]);
    await Promise.all(checks.map((check) => check.initialResult));
  }

  /** One problem for each error that prevents checks from running. */
  get problems(): ReportedProblem[] {
    const affected = new Map<string, Set<string>>();
    for (const { checksByService, services } of this.#groups.values()) {
      for (const [at, checks] of checksByService.entries()) {
        for (const { localError: code } of checks) {
          if (code !== undefined) affected.set(code, (affected.get(code) ?? new Set<string>()).add(services[at]!.name));
        }
      }
    }
    return Array.from(affected, ([code, names]) => ({
      subject: 'health checks',
      reason: `${describeLocalError(code)}; keeping the previous results`,
      services: [...names],
    }));
  }

  close(): void {
    for (const group of this.#groups.values()) for (const check of group.checks.values()) check.close();
  }

  *#listStates(): Iterable<readonly [string, CheckState]> {
    for (const group of this.#groups.values())
      for (const [id, check] of group.checksBySavedId) yield [id, check.save()];
  }

  #start(name: string, service: AgentService, check: Check, id: string | undefined): RunningCheck {
    const fields = { name: service.name, id: service.id, check: check.probe.text };
    const saved = id === undefined ? undefined : this.#stateStore?.take(id);
    const onChange = (): void => {
      if (running.health !== 'up') this.#log.warn({ ...fields, reason: running.reason }, 'health check failed');
      else if (running.isInconclusive) this.#log.warn(fields, 'cannot reach the instance; registering it as unchecked');
      else this.#log.info(fields, 'health check passed');
      this.#reportChanges(name, new Set([running]));
      check.onHealth?.(running.health);
    };
    const running = new RunningCheck(check, onChange, {
      savedState: saved,
      onNews: () => this.#stateStore?.noteHeartbeat(),
      onLocalError: (code) => this.#logLocalError(code),
    });
    void running.initialResult.then(() => {
      // The first result confirms a restored state.
      if (saved !== undefined) this.#stateStore?.noteChange();
      const { health, reason } = running;
      if (health === 'starting' && reason !== '')
        this.#log.warn({ ...fields, reason }, 'health check has not passed yet');
    });
    return running;
  }

  #logLocalError(code: string): void {
    if (performance.now() - this.#lastWarningMs < WARNING_INTERVAL_MS) return;
    this.#lastWarningMs = performance.now();
    this.#log.warn({ reason: describeLocalError(code) }, 'cannot run health checks; keeping the previous results');
  }

  /** Reports the whole group after some of its checks change. Only the affected services are recomputed. */
  #reportChanges(name: string, checks: ReadonlySet<RunningCheck>): void {
    const group = this.#groups.get(name)!;
    group.reportedServices = group.reportedServices.map((service, at) =>
      group.checksByService[at]!.some((check) => checks.has(check))
        ? withHealth(group.services[at]!, group.checksByService[at]!)
        : service,
    );
    this.#stateStore?.noteChange();
    this.#set(name, group.reportedServices, group.complete);
  }
}

const describeLocalError = (code: string): string =>
  `the agent is out of ${code.endsWith('FILE') ? 'file descriptors' : 'memory or processes'} (${code})`;

function withHealth(service: AgentService, checks: readonly RunningCheck[]): AgentService {
  if (checks.length === 0 || service.state !== 'up') return service;
  // While a service is `starting`, the reconciler does not touch the previous process's keys.
  const healths = checks.map(({ health, isUnconfirmed }) => (isUnconfirmed ? 'starting' : health));
  const state: Health = (['failing', 'starting'] as const).find((bad) => healths.includes(bad)) ?? 'up';
  const failures = checks.flatMap(({ failure }) => failure ?? []);
  if (state === 'up' && checks.every(({ isInconclusive }) => isInconclusive)) return { ...service, unchecked: true };
  return failures.length === 0 ? { ...service, state } : { ...service, state, failures };
}

function createGroup(): Group {
  return {
    services: [],
    complete: true,
    checks: new Map(),
    checksBySavedId: new Map(),
    checksByService: [],
    reportedServices: [],
  };
}

/** Renaming a container changes the ID of its instances, but not their health. */
function toInstanceKey({ name, id, container, ip, port }: AgentService): string {
  return JSON.stringify([name, container ?? id, ip, port]);
}

function toCheckKey({ name, id }: AgentService, check: Check): string {
  return JSON.stringify([name, id, check]);
}

/** `group` identifies the container or file. The ID is hashed because a check can contain secrets. */
function computeSavedId(group: string, { ip, port, protocol }: AgentService, key: string): string {
  return createHash('sha256')
    .update(JSON.stringify([group, ip, port, protocol, key]))
    .digest('hex')
    .slice(0, 32);
}

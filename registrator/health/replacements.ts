/**
 * Keeps a healthy instance that an edit has removed from the service files until its replacement is healthy, or until
 * its own checks fail. Other sources remove an instance only when it stops or deregisters itself.
 */
import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import { type AgentService, fullName } from '../service/service.ts';
import type { Sink } from '../service/sink.ts';

/** An instance that was defined longer ago is not a replacement, so it does not delay a removal. */
export const REPLACEMENT_AGE_MAX_MS = 60_000;

const FILE_GROUP_PREFIX = 'file:';
const KEPT_GROUP_PREFIX = 'replaced:';

interface FileGroup {
  readonly services: readonly AgentService[];
  readonly complete: boolean;
  /** When each instance that has never been healthy was defined, keyed by {@link toKey}. */
  readonly pendingSinceMs: ReadonlyMap<string, number>;
}

interface KeptInstance {
  readonly service: AgentService;
  readonly replacement: AgentService;
}

/** Surrounds the health monitor: sources call {@link set}, and the monitor calls {@link report}. */
export class ReplacementGuard {
  readonly #check: Sink['set'];
  readonly #publish: Sink['set'];
  readonly #groups = new Map<string, FileGroup>();
  /** Keyed by group. Limited by the number of defined instances, because each has its own replacement. */
  readonly #kept = new Map<string, KeptInstance>();

  constructor(check: Sink['set'], publish: Sink['set']) {
    this.#check = check;
    this.#publish = publish;
  }

  get problems(): ReportedProblem[] {
    if (this.#kept.size === 0) return [];
    const failing = new Set(this.#listServices().flatMap((each) => (each.state === 'failing' ? toKey(each) : [])));
    return [...this.#kept.values()]
      .filter(({ replacement }) => failing.has(toKey(replacement)))
      .map(({ service, replacement }) => ({
        subject: replacement.origin,
        reason:
          `the new instance at ${formatEndpoint(replacement)} is unhealthy, so the one that it replaces, at ` +
          `${formatEndpoint(service)}, stays registered`,
        services: [service.name],
      }));
  }

  set(group: string, services: readonly AgentService[], complete = true): void {
    const previous = this.#groups.get(group)?.services ?? [];
    this.#check(group, services, complete);
    const defined = new Set(services.map(toKey));
    const removed = previous.filter((service) => isUsable(service) && !defined.has(toKey(service)));
    if (removed.length > 0) this.#update(removed);
  }

  report(group: string, services: readonly AgentService[], complete = true): void {
    if (!group.startsWith(FILE_GROUP_PREFIX)) {
      this.#publish(group, services, complete);
      // Deferred, because the monitor is in the middle of an update.
      if (this.#kept.has(group) && !services.every(isUsable)) queueMicrotask(() => this.#release([group]));
      return;
    }
    const previous = this.#groups.get(group);
    const known = new Set(previous?.services.map(toKey));
    const pendingSinceMs = new Map<string, number>();
    for (const key of services.filter((service) => !isUsable(service)).map(toKey)) {
      const sinceMs = known.has(key) ? previous!.pendingSinceMs.get(key) : performance.now();
      if (sinceMs !== undefined) pendingSinceMs.set(key, sinceMs);
    }
    const current = { services, complete, pendingSinceMs };
    if (services.length === 0) this.#groups.delete(group);
    else this.#groups.set(group, current);
    this.#publishGroup(group, current);
    if (this.#kept.size > 0) this.#update([]);
  }

  /** Pairs each removed or kept instance with a replacement, and releases the instances that get none. */
  #update(removed: readonly AgentService[]): void {
    const paired = new Set(Array.from(this.#kept.values(), ({ replacement }) => toKey(replacement)));
    const healthy = this.#listServices().filter(isUsable);
    const [healthyNames, healthyKeys] = [new Set(healthy.map(fullName)), new Set(healthy.map(toKey))];
    const pending = new Map<string, AgentService>();
    const unpaired = new Set<AgentService>();
    for (const { services, pendingSinceMs } of this.#groups.values()) {
      for (const service of services) {
        const key = toKey(service);
        if (!pendingSinceMs.has(key)) continue;
        pending.set(key, service);
        if (!paired.has(key) && performance.now() - pendingSinceMs.get(key)! <= REPLACEMENT_AGE_MAX_MS)
          unpaired.add(service);
      }
    }
    const takeReplacement = ({ name, id }: AgentService): AgentService | undefined => {
      const candidates = [...unpaired].filter((candidate) => candidate.name === name);
      const found = candidates.find((candidate) => candidate.id === id) ?? candidates[0];
      if (found !== undefined) unpaired.delete(found);
      return found;
    };
    const released: string[] = [];
    for (const [group, { service, replacement: previous }] of this.#kept) {
      const isReplaced = healthyNames.has(fullName(service)) || healthyKeys.has(toKey(previous));
      const replacement = isReplaced ? undefined : (pending.get(toKey(previous)) ?? takeReplacement(service));
      if (replacement === undefined) released.push(group);
      else this.#kept.set(group, { service, replacement });
    }
    this.#release(released);
    for (const service of removed) {
      const group = KEPT_GROUP_PREFIX + fullName(service);
      const replacement = healthyNames.has(fullName(service)) ? undefined : takeReplacement(service);
      if (replacement === undefined) continue;
      this.#kept.set(group, { service, replacement });
      const checks = (service.checks ?? []).map((check) => ({ ...check, initiallyUp: true, graceMs: 0 }));
      this.#check(group, [{ ...service, checks }]);
    }
    if (removed.length > 0 && this.#kept.size > 0) this.#publishGroups();
  }

  #release(groups: readonly string[]): void {
    for (const group of groups) if (this.#kept.delete(group)) this.#check(group, []);
    if (groups.length > 0) this.#publishGroups();
  }

  #listServices(): AgentService[] {
    return [...this.#groups.values()].flatMap(({ services }) => services);
  }

  #publishGroups(): void {
    for (const [name, group] of this.#groups) this.#publishGroup(name, group);
  }

  /** A replacement with the ID of a kept instance has the same keys, so it is published only after that instance. */
  #publishGroup(name: string, { services, complete }: FileGroup): void {
    const isHidden = (service: AgentService): boolean => this.#kept.has(KEPT_GROUP_PREFIX + fullName(service));
    this.#publish(name, this.#kept.size === 0 ? services : services.filter((each) => !isHidden(each)), complete);
  }
}

/** Cached, because every check result reports all services of its file. */
const keys = new WeakMap<AgentService, string>();

const toKey = (service: AgentService): string =>
  keys.getOrInsertComputed(service, () => `${fullName(service)} ${formatEndpoint(service)}`);

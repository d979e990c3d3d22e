/**
 * Excludes services that the agent lacks permission to write. Reads and writes are batched, so one denied service would
 * block all the others.
 */
import type { CallOptions } from '../../../client/kv/api.ts';
import type { Logger } from '../../../lib/log/log.ts';
import { buildEntries, type LayoutEntry } from '../../layouts/entries.ts';
import type { Layout } from '../../layouts/layout.ts';
import type { AgentService } from '../../service/service.ts';
import { isWritable, type Registry } from '../registries/registry.ts';

type Entries = ReadonlyMap<string, LayoutEntry>;

export class PermittedServices {
  readonly #registry: Registry;
  readonly #layouts: { readonly current: readonly Layout[] };
  readonly #log: Logger;
  /** One instance of each denied service, keyed by service name. */
  readonly #deniedServices = new Map<string, AgentService>();
  #lastCheckMs = 0;

  constructor(layouts: { readonly current: readonly Layout[] }, registry: Registry, log: Logger) {
    this.#layouts = layouts;
    this.#registry = registry;
    this.#log = log;
  }

  /** Denial messages, keyed by service name. */
  get denials(): ReadonlyMap<string, string> {
    return new Map(
      Array.from(this.#deniedServices, ([name, service]) => [name, explainDenial(service, this.#layouts.current)]),
    );
  }

  /** Returns the entries of the permitted services, and forgets the denied services that are no longer defined. */
  filter(entries: Entries): Entries {
    if (this.#deniedServices.size === 0) return entries;
    const defined = pickInstances(entries);
    for (const name of this.#deniedServices.keys()) if (!defined.has(name)) this.#deniedServices.delete(name);
    return new Map([...entries].filter(([, { service }]) => !this.#deniedServices.has(service.name)));
  }

  /**
   * Excludes the services that are denied in any of `layouts`, and returns their instances. Excludes nothing if every
   * service is denied and `verifyUser` fails, because the problem is then the user rather than a definition.
   */
  async excludeDenied(
    entries: Entries,
    layouts: readonly Layout[],
    verifyUser: () => Promise<boolean>,
    options: CallOptions,
  ): Promise<AgentService[]> {
    const services = pickInstances(entries);
    const denied: AgentService[] = [];
    for (const service of services.values()) {
      if (!(await isWritable(this.#registry, listKeys(service, layouts), options))) denied.push(service);
    }
    if (denied.length === services.size && !(await verifyUser())) return [];
    for (const service of denied) {
      const { name, origin } = service;
      this.#deniedServices.set(name, service);
      this.#log.error(
        { name, origin, reason: explainDenial(service, this.#layouts.current) },
        'cannot register the service',
      );
    }
    return Array.from(entries.values(), ({ service }) => service).filter(({ name }) => this.#deniedServices.has(name));
  }

  /** Readmits services whose permissions have since been granted. Runs at most once per `intervalMs`. */
  async recheck(intervalMs: number, options: CallOptions): Promise<void> {
    if (performance.now() - this.#lastCheckMs < intervalMs) return;
    this.#lastCheckMs = performance.now();
    for (const [name, service] of this.#deniedServices) {
      if (await isWritable(this.#registry, listKeys(service, this.#layouts.current), options))
        this.#deniedServices.delete(name);
    }
  }
}

export function explainDenial(service: AgentService, layouts: readonly Layout[]): string {
  const prefixes = listKeys(service, layouts).map((key) => {
    const segments = key.split('/');
    return `${segments.slice(0, segments.lastIndexOf(service.name, -2) + 1 || -1).join('/')}/`;
  });
  return `permission denied for service ${service.name}: the user needs readwrite permission on ${prefixes.join(' and ')}`;
}

/** Lists every key that the instance could have, including in layouts that omit unusable or portless instances. */
export function listKeys(service: AgentService, layouts: readonly Layout[]): string[] {
  return [...buildEntries([{ ...service, state: 'up', port: service.port || 1 }], layouts).keys()];
}

function pickInstances(entries: Entries): Map<string, AgentService> {
  return new Map(Array.from(entries.values(), ({ service }) => [service.name, service]));
}

/** Leaves out the services that the store denies. Reads and writes are batched, so one of them would block all others. */
import type { CallOptions } from '../../../client/kv/api.ts';
import type { Logger } from '../../../lib/host/log.ts';
import { type Entry, entriesOf } from '../../layouts/entries.ts';
import type { Layout } from '../../layouts/layout.ts';
import type { Service } from '../../service/service.ts';
import { isWritable, type Registry } from '../registries/registry.ts';

type Entries = ReadonlyMap<string, Entry>;

export class PermittedServices {
  readonly #registry: Registry;
  readonly #layouts: { readonly current: readonly Layout[] };
  readonly #log: Logger;
  /** One instance of each denied service, by name. */
  readonly #denied = new Map<string, Service>();
  #checkedMs = 0;

  constructor(layouts: { readonly current: readonly Layout[] }, registry: Registry, log: Logger) {
    this.#layouts = layouts;
    this.#registry = registry;
    this.#log = log;
  }

  /** The reasons, by service name. */
  get denials(): ReadonlyMap<string, string> {
    return new Map(
      Array.from(this.#denied, ([name, service]) => [name, explainDenial(service, this.#layouts.current)]),
    );
  }

  /** Returns the entries of the permitted services, and forgets the denied services that are no longer defined. */
  filter(entries: Entries): Entries {
    if (this.#denied.size === 0) return entries;
    const defined = pickInstances(entries);
    for (const name of this.#denied.keys()) if (!defined.has(name)) this.#denied.delete(name);
    return new Map([...entries].filter(([, { service }]) => !this.#denied.has(service.name)));
  }

  /**
   * Leaves out the services that are denied in one of `layouts`, and returns their instances. Blames none if the user can
   * write no other service and fails `verifyUser`, because then the fault is not in a definition.
   */
  async blame(
    entries: Entries,
    layouts: readonly Layout[],
    verifyUser: () => Promise<boolean>,
    options: CallOptions,
  ): Promise<Service[]> {
    const services = pickInstances(entries);
    const denied: Service[] = [];
    for (const service of services.values()) {
      if (!(await isWritable(this.#registry, listKeys(service, layouts), options))) denied.push(service);
    }
    if (denied.length === services.size && !(await verifyUser())) return [];
    for (const service of denied) {
      const { name, origin } = service;
      this.#denied.set(name, service);
      this.#log.error(
        { name, origin, reason: explainDenial(service, this.#layouts.current) },
        'cannot register the service',
      );
    }
    return Array.from(entries.values(), ({ service }) => service).filter(({ name }) => this.#denied.has(name));
  }

  /** Admits the services whose permissions have been granted since, at most once in `intervalMs`. */
  async recheck(intervalMs: number, options: CallOptions): Promise<void> {
    if (performance.now() - this.#checkedMs < intervalMs) return;
    this.#checkedMs = performance.now();
    for (const [name, service] of this.#denied) {
      if (await isWritable(this.#registry, listKeys(service, this.#layouts.current), options))
        this.#denied.delete(name);
    }
  }
}

export function explainDenial(service: Service, layouts: readonly Layout[]): string {
  const prefixes = listKeys(service, layouts).map((key) => {
    const segments = key.split('/');
    return `${segments.slice(0, segments.lastIndexOf(service.name, -2) + 1 || -1).join('/')}/`;
  });
  return `permission denied for service ${service.name}: the user needs readwrite permission on ${prefixes.join(' and ')}`;
}

/** Includes the keys of the layouts that leave out an instance while it is unusable or has no port. */
export function listKeys(service: Service, layouts: readonly Layout[]): string[] {
  return [...entriesOf([{ ...service, state: 'up', port: service.port || 1 }], layouts).keys()];
}

function pickInstances(entries: Entries): Map<string, Service> {
  return new Map(Array.from(entries.values(), ({ service }) => [service.name, service]));
}

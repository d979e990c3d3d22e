/**
 * Narrows the desired state to what the agent is permitted to write, and abandons stored keys that it can no longer
 * modify.
 */
import type { CallOptions } from '../../client/kv/api.ts';
import type { RosterError } from '../../core/errors.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { LayoutEntry } from '../layouts/entries.ts';
import type { Layout } from '../layouts/layout.ts';
import type { Leases } from './leases.ts';
import type { Markers } from './markers.ts';
import { PermittedLayouts, withoutImplicitLayout } from './permissions/permitted-layouts.ts';
import { listKeys, PermittedServices } from './permissions/permitted-services.ts';
import type { RecordWriter } from './records.ts';
import { isWritable, type Registry } from './registries/registry.ts';
import type { StoredKeys } from './stored-keys.ts';

export interface PermissionDeps {
  readonly registry: Registry;
  readonly log: Logger;
  readonly desired: (layouts: readonly Layout[]) => ReadonlyMap<string, LayoutEntry>;
  readonly isUserVerified: boolean;
  readonly stored: StoredKeys;
  readonly leases: Leases;
  readonly markers: Markers | undefined;
  readonly records: RecordWriter | undefined;
}

export class PermissionFilter {
  readonly layouts: PermittedLayouts;
  readonly services: PermittedServices;
  readonly #deps: PermissionDeps;

  constructor(layouts: readonly Layout[], deps: PermissionDeps) {
    this.layouts = new PermittedLayouts(layouts, deps.registry, deps.log);
    this.services = new PermittedServices(this.layouts, deps.registry, deps.log);
    this.#deps = deps;
  }

  listEntries(): ReadonlyMap<string, LayoutEntry> {
    return this.services.filter(this.#deps.desired(this.layouts.current));
  }

  /** Excludes at least one more service, layout or key. Resolves to false if none of them explains the denial. */
  async handleDenial(denial: RosterError, options: CallOptions): Promise<boolean> {
    const { current } = this.layouts;
    return (
      (await this.#dropServices(withoutImplicitLayout(current), options)) ||
      (await this.#dropLayout(denial, options)) ||
      (await this.#dropServices(current, options)) ||
      (await this.#dropOrphanedKeys(options))
    );
  }

  async #dropServices(layouts: readonly Layout[], options: CallOptions): Promise<boolean> {
    const { stored, registry, isUserVerified } = this.#deps;
    const [storedKey] = stored.pairs.keys();
    const verifyUser = async (): Promise<boolean> =>
      isUserVerified || (storedKey !== undefined && (await isWritable(registry, [storedKey], options)));
    const denied = await this.services.excludeDenied(this.listEntries(), layouts, verifyUser, options);
    const keys = denied.flatMap((service) => listKeys(service, this.layouts.current));
    this.#forget(
      new Set(keys),
      denied.map(({ name }) => name),
    );
    return denied.length > 0;
  }

  /** If a service loses its permission and its definition at the same time, its keys can no longer be deleted. */
  async #dropOrphanedKeys(options: CallOptions): Promise<boolean> {
    const desired = this.listEntries();
    const keys = new Set<string>();
    for (const key of this.#deps.stored.pairs.keys()) {
      if (!desired.has(key) && !(await isWritable(this.#deps.registry, [key], options))) keys.add(key);
    }
    if (keys.size === 0) return false;
    this.#deps.log.warn({ keys: [...keys] }, 'no permission to delete keys; they will expire with their lease');
    this.#forget(
      keys,
      Array.from(keys, (key) => key.split('/').at(-2) ?? ''),
    );
    return true;
  }

  #forget(keys: ReadonlySet<string>, serviceNames: readonly string[]): void {
    const leases = this.#deps.stored.forget((key) => keys.has(key));
    if ([...leases].some((lease) => this.#deps.leases.isOwn(lease))) this.#deps.markers?.rotateLease();
    this.#abandon(leases);
    for (const name of serviceNames) this.#abandon(this.#deps.records?.forget(name) ?? []);
  }

  async #dropLayout(error: RosterError, options: CallOptions): Promise<boolean> {
    const [first] = this.listEntries().values();
    const denied = await this.layouts.excludeIfDenied(error, first?.service.name ?? '', options);
    if (denied !== undefined) this.#abandon(this.#deps.stored.forget((key) => key.startsWith(denied.root)));
    return denied !== undefined;
  }

  /** Keys that can no longer be updated must not outlive their instance, so their leases are left to expire. */
  #abandon(leases: Iterable<bigint>): void {
    for (const lease of leases) this.#deps.leases.drop(lease);
  }
}

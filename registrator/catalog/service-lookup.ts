import type { InstanceFilter } from '../../model/holds/instance-list.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';

/** The catalog interface used by DNS and xDS. */
export interface ServiceLookup {
  /** The prefix on which callers need read permission. */
  readonly root: string;
  /** The store revision that the catalog reflects, or 0 before the initial sync. */
  readonly revision: number;
  /** Whether the catalog contains only the services that clients have requested. */
  readonly isPartial: boolean;
  /** Whether the service has been loaded. Until then, an empty result does not mean that it has no instances. */
  isKnown(name: string): boolean;
  /** Whether missing permissions hide the service's tags, in which case a filter could miss instances. */
  hidesDetails(name: string): boolean;
  /** Must be called when a client queries a service. If it returns a promise, await it before responding. */
  ensureLoaded(name: string): Promise<void> | undefined;
  /** Calls `listener` when the service is first loaded or may have changed. Returns an unsubscribe function. */
  subscribe(name: string, listener: () => void): () => void;
  /** Returns the instances of all services whose names match `name` under DNS comparison rules. */
  listByName(name: string, filter?: InstanceFilter): CatalogInstance[];
  /** Returns a service's usable instances, applying the guard to instances that have no hold marker. */
  listGuarded(name: string, filter: InstanceFilter): CatalogInstance[];
  /** Returns the instances at an address encoded with `addressToHex`. */
  at(hex: string): Iterable<CatalogInstance>;
}

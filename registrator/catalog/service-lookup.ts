import type { InstanceFilter } from '../../model/holds/instance-list.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';

/** What DNS and xDS need from a catalog. */
export interface ServiceLookup {
  /** The prefix whose read permission a caller needs. */
  readonly root: string;
  /** The revision of the store that the copy shows; 0 before the first list. */
  readonly revision: number;
  /** Whether it has only the services that clients have asked for. */
  readonly isPartial: boolean;
  /** Whether the service has been listed. Until then, an empty result says nothing about it. */
  knows(name: string): boolean;
  /** Whether a denial hides tags of the service, so that a filter could miss instances. */
  hidesDetails(name: string): boolean;
  /** Must be called when a client asks for a service. The answer waits for the promise, if there is one. */
  demand(name: string): Promise<void> | undefined;
  /** Calls `listener` when the service becomes known or may have changed, until the returned function is called. */
  subscribe(name: string, listener: () => void): () => void;
  /** Returns the instances of the services with this name, which is compared as DNS does. */
  named(name: string, filter?: InstanceFilter): CatalogInstance[];
  /** Returns the usable instances of a service, with the guard for those that have no marker. */
  guarded(name: string, filter: InstanceFilter): CatalogInstance[];
  /** Returns the instances at this address, which is given as `addressHex`. */
  at(hex: string): Iterable<CatalogInstance>;
}

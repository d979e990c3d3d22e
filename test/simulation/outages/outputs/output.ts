/** Types and helpers shared by the simulated readers. */
import type { CatalogStorage } from '../../../../client/catalog/catalog-storage.ts';
import type { Client } from '../../../../client/etcd/client.ts';
import type { Freshness } from '../../../../client/mirror/freshness.ts';
import type { Logger } from '../../../../lib/log/log.ts';

/** A list requested by a user. `lock` is not a service but a leased key outside the service prefixes. */
export interface Query {
  readonly service: string;
  readonly tag?: string;
  readonly zone?: string;
}

export const formatQuery = ({ service, tag, zone }: Query): string =>
  `${tag === undefined ? '' : `${tag}.`}${service}${zone === undefined ? '' : ` zone=${zone}`}`;

/** The service name used by applications that reuse addresses. Its lists are read but not checked. */
export const TENANT_SERVICE = 'batch';

export const SERVICE_QUERIES: readonly Query[] = ['web', 'api', 'cache', 'db', 'legacy', 'pods'].map((service) => ({
  service,
}));
export const TAG_QUERIES: readonly Query[] = ['blue', 'green'].map((tag) => ({ service: 'web', tag }));
export const ZONE_QUERIES: readonly Query[] = ['a', 'b'].map((zone) => ({ service: 'web', zone }));

/** An interface through which users get instance lists. */
export interface Output {
  readonly name: string;
  readonly queries: readonly Query[];
  /** `hidden`: the output reads only the `address` layout. `applied`: it omits instances with weight 0. */
  readonly weights: 'hidden' | 'shown' | 'applied';
  /** Handling of unmarked instances. `guard`: kept if most of them disappear. `retain`: kept if lost in a restore. */
  readonly unmarkedPolicy?: 'guard' | 'retain';
  /** Whether consumers keep the previous list when no new one is available. */
  readonly isFile?: true;
}

export interface ProgramContext {
  readonly client: Client;
  readonly log: Logger;
  /** Persists across process restarts. */
  readonly storage: CatalogStorage;
  reportResult(output: Output, query: Query, ports: readonly number[]): void;
}

/** Returns the freshness of a service's lists, or undefined if there are none yet. */
export type ReadFreshness = (service: string) => Freshness | undefined;

/** A process that reads from the store and exposes outputs. */
export interface Program {
  readonly name: string;
  readonly outputs: readonly Output[];
  /**
   * Whether a single catalog covers all services, so that the reader notices when another service reuses an address.
   */
  readonly seesAllServices: boolean;
  start(context: ProgramContext): ReadFreshness;
}

/** Returns a function that runs `task` once per event loop turn, however often it is called. */
export function coalesce(task: () => void): () => void {
  let isDue = false;
  return () => {
    if (isDue) return;
    isDue = true;
    setImmediate(() => {
      isDue = false;
      task();
    });
  };
}

/** What the simulated readers have in common. */
import type { Client } from '../../../../client/etcd/client.ts';
import type { Freshness } from '../../../../client/mirror/freshness.ts';
import type { Logger } from '../../../../lib/host/log.ts';

/** A list that a user asks for. `lock` is not a service, but a leased key outside of them. */
export interface Query {
  readonly service: string;
  readonly tag?: string;
  readonly zone?: string;
}

export const formatQuery = ({ service, tag, zone }: Query): string =>
  `${tag === undefined ? '' : `${tag}.`}${service}${zone === undefined ? '' : ` zone=${zone}`}`;

/** The service of the programs that reuse addresses. Its lists are read, but not checked. */
export const TENANT_SERVICE = 'batch';

export const SERVICES: readonly Query[] = ['web', 'api', 'cache', 'db', 'legacy', 'pods'].map((service) => ({
  service,
}));
export const BY_TAG: readonly Query[] = ['blue', 'green'].map((tag) => ({ service: 'web', tag }));
export const BY_ZONE: readonly Query[] = ['a', 'b'].map((zone) => ({ service: 'web', zone }));

/** One interface through which users get lists. */
export interface Output {
  readonly name: string;
  readonly queries: readonly Query[];
  /** `hidden`: it reads only the `address` layout. `applied`: it omits instances with weight 0. */
  readonly weights: 'hidden' | 'shown' | 'applied';
  /** For instances without a marker. `guard`: kept if most disappear. `retain`: kept if a restore has lost them. */
  readonly unmarked?: 'guard' | 'retain';
  /** Without a list, its users keep the previous one. */
  readonly isFile?: true;
}

export interface ProgramContext {
  readonly client: Client;
  readonly log: Logger;
  /** Outlives the process. */
  readonly storage: { load(): Promise<unknown>; save(state: unknown): Promise<void> };
  show(output: Output, query: Query, ports: readonly number[]): void;
}

/** Returns the freshness of a service's lists, or undefined if there are none yet. */
export type ReadFreshness = (service: string) => Freshness | undefined;

/** A process that reads the store and has outputs. */
export interface Program {
  readonly name: string;
  readonly outputs: readonly Output[];
  /** Whether one catalog has all services, so that it sees another service reuse an address. */
  readonly seesAllServices: boolean;
  start(context: ProgramContext): ReadFreshness;
}

/** Returns a function that runs `task` once for all calls in one turn of the event loop. */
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

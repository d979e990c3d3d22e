/** Finds the service and the instances behind a proxy's backend. */
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { canonicalizeAddress } from '../../model/routes/address-class.ts';
import type { Claim, RoutedInstance } from '../../model/routes/claims.ts';
import { formatRouteKey } from '../../model/routes/route.ts';
import type { RouteTable } from '../../model/routes/table.ts';
import { formatUpstreamName } from '../../model/routes/upstream.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { formatEndpoint } from '../../model/services/instance.ts';

export interface KnownInstance {
  readonly service: string;
  readonly id: string;
  /** Changes with the instance's record, as it does whenever the instance stops or starts. */
  readonly incarnation: string;
}

export interface KnownBackend {
  /** The host and path of a declared route, or else the backend's name. */
  readonly route: string;
  readonly service: string;
  /** Those that are meant to receive requests, by endpoint. */
  readonly instances: ReadonlyMap<string, KnownInstance>;
}

export interface TrafficCatalog {
  readonly routes: { readonly table: RouteTable | undefined };
  select(name: string): CatalogInstance[];
}

const claimsByTable = new WeakMap<RouteTable, ReadonlyMap<string, Claim>>();

/** A held instance has its own report. */
function indexInstances(
  service: string,
  all: readonly (RoutedInstance & { modified?: number })[],
): [string, KnownInstance][] {
  return all
    .filter((instance) => !instance.held && isUsable(instance))
    .map(({ id, ip, port, modified }) => [
      formatEndpoint({ ip: canonicalizeAddress(ip), port }),
      { service, id, incarnation: `${id} ${modified}` },
    ]);
}

/** Valid for one tick. */
export class BackendIndex {
  readonly #claims: ReadonlyMap<string, Claim> | undefined;
  readonly #listInstances: () => [string, KnownInstance][];
  #byEndpoint: ReadonlyMap<string, KnownInstance> | undefined;

  /** `listServices` returns the services that the proxy's templates have read. */
  constructor(catalog: TrafficCatalog, listServices: () => readonly string[]) {
    const { table } = catalog.routes;
    if (table !== undefined && !claimsByTable.has(table))
      claimsByTable.set(table, new Map(table.routes.map((claim) => [formatUpstreamName(claim.route), claim])));
    this.#claims = table && claimsByTable.get(table);
    this.#listInstances = () => listServices().flatMap((name) => indexInstances(name, catalog.select(name)));
  }

  /** Returns undefined if none of `endpoints` belongs to a known instance. */
  find(backend: string, endpoints: Iterable<string>): KnownBackend | undefined {
    const claim = this.#claims?.get(backend);
    if (claim !== undefined) {
      const { route, service, usable } = claim;
      return { route: formatRouteKey(route), service, instances: new Map(indexInstances(service, usable)) };
    }
    const known = [...endpoints].flatMap((endpoint) => {
      this.#byEndpoint ??= new Map(this.#listInstances());
      const instance = this.#byEndpoint.get(endpoint);
      return instance === undefined ? [] : [[endpoint, instance] as const];
    });
    // Only the instances of one service are comparable.
    const [service] = known.map(([, instance]) => instance.service).sort();
    if (service === undefined) return undefined;
    return { route: backend, service, instances: new Map(known.filter(([, each]) => each.service === service)) };
  }
}

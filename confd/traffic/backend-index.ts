/** Finds the service and the instances behind a proxy's backend. */
import { groupBy } from '../../model/grouping.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { canonicalizeAddress } from '../../model/routes/address-class.ts';
import type { Claim, RoutedInstance } from '../../model/routes/claims.ts';
import { formatRouteKey } from '../../model/routes/route.ts';
import type { RouteTable } from '../../model/routes/table.ts';
import { formatUpstreamName } from '../../model/routes/upstream.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import type { AnalysisRecord } from '../../model/traffic/analysis-records.ts';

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
  readonly isSticky: boolean;
  /** Those that are meant to receive requests, by endpoint. */
  readonly instances: ReadonlyMap<string, KnownInstance>;
}

type Claims = ReadonlyMap<string, Claim>;

export interface TrafficCatalog {
  readonly routes: { readonly table: RouteTable | undefined; setAnalyses(records: readonly AnalysisRecord[]): void };
  select(name: string): CatalogInstance[];
}

/** The routes of each table, by each way of naming them. */
const claimsByTable = { backend: new WeakMap<RouteTable, Claims>(), route: new WeakMap<RouteTable, Claims>() };

/** HAProxy reports the name of a route's backend, and the other proxies its host and path. */
function indexClaims(table: RouteTable, naming: keyof typeof claimsByTable): Claims {
  const format = naming === 'backend' ? formatUpstreamName : formatRouteKey;
  const claims = claimsByTable[naming].get(table) ?? new Map(table.routes.map((claim) => [format(claim.route), claim]));
  claimsByTable[naming].set(table, claims);
  return claims;
}

/** A held instance has its own report. */
function indexInstances(service: string, all: readonly RoutedInstance[]): [string, KnownInstance][] {
  return all
    .filter((instance) => !instance.held && isUsable(instance))
    .map(({ id, ip, port, modified }) => [
      formatEndpoint({ ip: canonicalizeAddress(ip), port }),
      { service, id, incarnation: `${id} ${modified}` },
    ]);
}

/** Valid for one tick. */
export class BackendIndex {
  readonly #claims: Claims | undefined;
  readonly #listInstances: () => [string, KnownInstance][];
  #byEndpoint: ReadonlyMap<string, KnownInstance> | undefined;
  #byService: ReadonlyMap<string, readonly [string, KnownInstance][]> | undefined;

  /** `listServices` returns the services that the proxy's templates have read. */
  constructor(catalog: TrafficCatalog, naming: keyof typeof claimsByTable, listServices: () => readonly string[]) {
    const { table } = catalog.routes;
    this.#claims = table && indexClaims(table, naming);
    this.#listInstances = () => listServices().flatMap((name) => indexInstances(name, catalog.select(name)));
  }

  findService(endpoint: string): string | undefined {
    return endpoint === '' ? undefined : this.#instances.get(endpoint)?.service;
  }

  /** Returns the declared route, also for the copy that HAProxy has for a host with its own include file. */
  findRoute(backend: string): Pick<KnownBackend, 'route' | 'service'> | undefined {
    const claim = this.#claims?.get(backend) ?? this.#claims?.get(backend.replace(/__on\..*/, ''));
    return claim && { route: formatRouteKey(claim.route), service: claim.service };
  }

  /** Returns undefined if none of `endpoints` belongs to a known instance. `lastService` applies to an idle backend. */
  find(backend: string, endpoints: Iterable<string>, lastService?: string): KnownBackend | undefined {
    const claim = this.#claims?.get(backend);
    if (claim !== undefined) {
      const { route, service, usable } = claim;
      const isSticky = route.options?.sticky ?? false;
      return { route: formatRouteKey(route), service, isSticky, instances: new Map(indexInstances(service, usable)) };
    }
    // Only the instances of one service are comparable.
    const [service = lastService] = [...endpoints].flatMap((endpoint) => this.findService(endpoint) ?? []).sort();
    return service === undefined ? undefined : this.#describeService(backend, service);
  }

  get #instances(): ReadonlyMap<string, KnownInstance> {
    this.#byEndpoint ??= new Map(this.#listInstances());
    return this.#byEndpoint;
  }

  #describeService(route: string, service: string): KnownBackend | undefined {
    this.#byService ??= groupBy([...this.#instances], ([, instance]) => instance.service);
    const instances = this.#byService.get(service);
    return instances && { route, service, isSticky: false, instances: new Map(instances) };
  }
}

/** Derives a renderer's routes from its instances. Does nothing until a template asks for them. */
import { join } from 'node:path';
import type { Logger } from '../../lib/log/log.ts';
import { ProblemLog } from '../../lib/log/problem-log.ts';
import type { InstanceFilter } from '../../model/holds/instance-list.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { AddressHolders } from '../../model/routes/address-holders.ts';
import {
  type Claim,
  collectClaims,
  declaresRoutes,
  type RouteProblem,
  type ServiceClaims,
} from '../../model/routes/claims.ts';
import { DEFAULT_POLICY, isInDomains } from '../../model/routes/policy.ts';
import { formatRoute, INSTANCE_ROUTES_MAX } from '../../model/routes/route.ts';
import { arrangeSites } from '../../model/routes/sites.ts';
import { buildRouteTable, type RouteTable } from '../../model/routes/table.ts';
import {
  REPORTED_ITEMS_MAX,
  type RoutePolicy,
  type RoutingReport,
  type TakenAddress,
} from '../../model/routing-report.ts';
import type { CertificateSet, RoutedSite } from '../templates/sources/routes.ts';
import { AddressGuard } from './address-guard.ts';
import type { AddressStore } from './address-store.ts';
import { AdmissionGate } from './admission-gate.ts';
import { type HttpsOptions, SiteCertificates } from './https/site-certificates.ts';
import { type Refusals, refuseOptions } from './refusals.ts';
import { RouteMemory } from './route-memory.ts';
import { RouteProbe } from './route-probe.ts';
import { toSiteView } from './site-view.ts';

export interface RouteCatalogOptions extends HttpsOptions {
  readonly policy?: RoutePolicy;
  /** Holds the remembered routes and the validated certificates. */
  readonly stateDir?: string;
  /** The port on which the proxy is asked whether it serves the routes. */
  readonly probePort?: number | undefined;
  /** Without it, no instance has a known user. */
  readonly addressStore?: AddressStore | undefined;
}

/** The part of the service catalog that routes need. */
export interface InstanceSource {
  names(): string[];
  select(name: string, filter?: InstanceFilter): CatalogInstance[];
  /** Includes the instances that only some filters select. */
  listHeld(name: string): CatalogInstance[];
}

export interface RouteListener {
  /** Called when the routes change although no instance has. */
  readonly onChange: () => void;
  /** Called when the probe changes the report, which needs no render. */
  readonly onProbe: () => void;
}

export interface ServedRoutes {
  /** For a template that does not apply options. */
  readonly sites: readonly RoutedSite[];
  readonly sitesWithOptions: readonly RoutedSite[];
  /** The services that declare routes, each with the IDs of the held instances that receive traffic. */
  readonly services: ReadonlyMap<string, readonly string[]>;
}

export class RouteCatalog {
  /** Undefined without a state directory. */
  readonly https: SiteCertificates | undefined;
  readonly #source: InstanceSource;
  readonly #policy: RoutePolicy;
  readonly #memory: RouteMemory;
  readonly #gate: AdmissionGate;
  readonly #probe: RouteProbe | undefined;
  /** Renders every template that uses routes again. */
  readonly notifyChange: () => void;
  readonly #problemLog: ProblemLog<RouteProblem>;
  /** Cached per service until it changes. */
  readonly #claims = new Map<string, ServiceClaims>();
  readonly #options: RouteCatalogOptions;
  /** Both are undefined until a template uses routes. */
  #holders: AddressHolders<CatalogInstance> | undefined;
  #guard: AddressGuard | undefined;
  #taken: readonly TakenAddress[] = [];
  #summary: Pick<RoutingReport, 'retained' | 'held'> = { retained: [], held: [] };
  #refusals: Refusals = new Map();
  #table: RouteTable | undefined;
  #status: 'unused' | 'requested' | 'loaded' = 'unused';
  #loading: Promise<void> | undefined;

  constructor(source: InstanceSource, options: RouteCatalogOptions, log: Logger, { onChange, onProbe }: RouteListener) {
    const { policy = DEFAULT_POLICY, stateDir, probePort, isPreview = false } = options;
    this.#source = source;
    this.#policy = policy;
    this.notifyChange = onChange;
    this.#memory = new RouteMemory(stateDir && !isPreview ? join(stateDir, 'routes.json') : undefined, log, onChange);
    this.#gate = new AdmissionGate(log, onChange);
    this.#options = options;
    this.#problemLog = new ProblemLog(log, 'a declared route is not served');
    const onRouteProbe = (): void => {
      onProbe();
      this.https?.requestReview();
    };
    const probe = probePort === undefined ? undefined : new RouteProbe(probePort, log, onRouteProbe);
    this.#probe = probe;
    const isServed = probe && ((host: string) => probe.getState(host).isServed);
    if (stateDir !== undefined)
      this.https = new SiteCertificates(stateDir, options, log, { onChange, onReport: onProbe, isServed });
  }

  get report(): Omit<RoutingReport, 'refused'> {
    const certificates = this.https?.report ?? { certificateProblems: [] };
    const taken = this.#taken.length === 0 ? {} : { taken: this.#taken.slice(0, REPORTED_ITEMS_MAX) };
    return { policy: this.#policy, ...this.#summary, ...taken, unserved: this.#probe?.unserved, ...certificates };
  }

  /** That of the last render, with the problems of its sites. */
  get table(): RouteTable | undefined {
    return this.#table;
  }

  /** What a template that does not apply options refuses. */
  get refusals(): Refusals {
    return this.#refusals;
  }

  get certificates(): CertificateSet | undefined {
    return this.https?.store.summary;
  }

  get certificateChoices(): ReadonlyMap<string, string> | undefined {
    return this.https?.store.choices;
  }

  /** Returns false if {@link load} has to run first. */
  request(): boolean {
    if (this.#status === 'unused') this.#status = 'requested';
    return this.#status === 'loaded' && this.#guard?.isLoaded !== false;
  }

  async load(): Promise<void> {
    if (this.#status === 'unused') return;
    this.#loading ??= Promise.all([this.#memory.load(), this.https?.start()]).then(() => {
      this.#status = 'loaded';
      this.#guardAddresses();
    });
    await this.#loading;
    await this.#guard?.load();
  }

  /** The IDs of the service's usable instances that the last render left out. */
  listDelayed(name: string): readonly string[] {
    return this.#gate.listDelayed(name);
  }

  /** Set while recent reloads have used up the memory for the proxy's old workers. */
  setOverloaded(isOverloaded: boolean): void {
    this.#gate.setOverloaded(isOverloaded);
  }

  invalidate(name: string): void {
    this.#claims.delete(name);
    this.#updateHolders(name);
  }

  read(includeHeld: boolean): ServedRoutes {
    const taken = this.#guard?.taken ?? [];
    for (const { service } of [...this.#taken, ...taken]) this.#claims.delete(service);
    this.#taken = taken;
    const names = this.#source.names();
    const claims = new Map(names.map((name) => [name, this.#getClaims(name)]));
    this.#gate.update(claims);
    const full = this.#buildTable(claims);
    this.#memory.update(full.routes, this.#holders?.admitted);
    const table = includeHeld ? full : this.#buildTable(new Map(names.map((name) => [name, this.#collect(name, [])])));
    this.#summary = summarize(table);
    const { sites, problems } = arrangeSites(table, this.#policy, [...(this.certificateChoices?.keys() ?? [])]);
    this.#problemLog.update([...full.problems, ...problems]);
    this.#table = { routes: table.routes, problems: [...table.problems, ...problems] };
    const services = new Map(names.filter((name) => isRouted(this.#getClaims(name))).map(withoutHeld));
    for (const { service, usable } of table.routes)
      for (const { id, held } of usable) if (held) services.get(service)!.push(id);
    const { domains = [], thumbprint = '' } = this.https?.challenge ?? {};
    const findCertificate = (host: string): string | undefined => this.https?.store.find(host);
    const views = sites.map((site) =>
      toSiteView(site, findCertificate, isInDomains(site.host, domains) ? thumbprint : ''),
    );
    const declared = views.filter(({ routes }) => routes.some(({ inherited }) => !inherited));
    this.#probe?.update(new Map(declared.map(({ host, digest, routesDigest }) => [host, [digest, routesDigest]])));
    this.https?.setRoutes(full.routes);
    const plain = refuseOptions(views);
    this.#refusals = plain.refusals;
    return { sites: plain.sites, sitesWithOptions: views, services };
  }

  async close(): Promise<void> {
    await this.#gate.close();
    await this.#loading;
    await Promise.all([this.#memory.close(), this.#guard?.close(), this.https?.close(), this.#probe?.close()]);
  }

  #guardAddresses(): void {
    const { addressStore: store, isPreview = false } = this.#options;
    if (store === undefined) return;
    this.#holders = new AddressHolders(() => performance.now(), this.#memory.addressUsers);
    for (const name of this.#source.names()) this.#updateHolders(name);
    this.#guard = new AddressGuard(this.#holders, { store, isPreview, onChange: this.notifyChange });
  }

  #updateHolders(name: string): void {
    if (this.#holders === undefined) return;
    const registered = this.#source.select(name).filter((instance) => !instance.held);
    this.#holders.update(name, [...registered, ...this.#source.listHeld(name)]);
  }

  #buildTable(claims: ReadonlyMap<string, ServiceClaims>): RouteTable {
    return buildRouteTable(this.#gate.filter(claims), this.#policy, this.#memory.list());
  }

  #getClaims(name: string): ServiceClaims {
    const claims = this.#claims.get(name) ?? this.#collect(name, this.#selectHeld(name));
    this.#claims.set(name, claims);
    return claims;
  }

  #collect(name: string, held: readonly CatalogInstance[]): ServiceClaims {
    const registered = this.#source.select(name).filter((instance) => !instance.held);
    const instances = [...registered, ...held].filter(declaresRoutes);
    return collectClaims(name, instances, this.#policy, this.#taken);
  }

  /** A route is a filter, so an instance can be held for one of its routes and replaced in another. */
  #selectHeld(name: string): CatalogInstance[] {
    const listRoutes = ({ routes = [] }: CatalogInstance): string[] => routes.slice(0, INSTANCE_ROUTES_MAX);
    return [...new Set(this.#source.listHeld(name).flatMap(listRoutes))].flatMap((route) =>
      this.#source
        .select(name, ({ routes }) => routes?.includes(route) ?? false)
        .filter(({ held }) => held)
        .map((instance) => ({ ...instance, routes: [route] })),
    );
  }
}

/** Returns the parts of the table that cannot be derived from the store. */
function summarize({ routes }: RouteTable): Pick<RoutingReport, 'retained' | 'held'> {
  const identify = ({ route, service }: Claim) => ({ route: formatRoute(route), service });
  const held = routes.flatMap((claim) => {
    const count = claim.usable.filter((instance) => instance.held).length;
    return count === 0 ? [] : { ...identify(claim), count };
  });
  const retained = routes.filter(({ instances }) => instances.length === 0).map(identify);
  return { retained: retained.slice(0, REPORTED_ITEMS_MAX), held: held.slice(0, REPORTED_ITEMS_MAX) };
}

const isRouted = ({ claims, problems }: ServiceClaims): boolean => claims.length + problems.length > 0;
const withoutHeld = (name: string): [string, string[]] => [name, []];

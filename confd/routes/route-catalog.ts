/** Derives a renderer's routes from its instances. Does nothing until a template asks for them. */
import { join } from 'node:path';
import type { Client } from '../../client/etcd/client.ts';
import type { RosterError } from '../../core/errors.ts';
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
import { RouteOwnership } from '../../model/routes/ownership.ts';
import { DEFAULT_POLICY, isInDomains } from '../../model/routes/policy.ts';
import { formatRoute, formatRouteKey, INSTANCE_ROUTES_MAX, omitOptions } from '../../model/routes/route.ts';
import { arrangeSites } from '../../model/routes/sites.ts';
import { buildRouteTable, type RouteOwners, type RouteTable } from '../../model/routes/table.ts';
import { isTcpRoute } from '../../model/routes/tcp-port.ts';
import {
  REPORTED_ITEMS_MAX,
  REPORTED_OWNERS_MAX,
  type RoutePolicy,
  type RoutingReport,
  type TakenAddress,
} from '../../model/routing-report.ts';
import type { OwnerRecord } from '../../model/routes/owner-record.ts';
import type { AnalysisRecord } from '../../model/traffic/analysis-records.ts';
import type { CertificateSet, RoutedPort, RoutedSite } from '../templates/sources/routes.ts';
import { AddressGuard } from './address-guard.ts';
import { lookUpUsers } from './address-users.ts';
import { AdmissionGate } from './admission-gate.ts';
import { DecisionStore } from './decision-store.ts';
import { type HttpsOptions, SiteCertificates } from './https/site-certificates.ts';
import { OwnerGuard } from './owner-guard.ts';
import { listPortViews } from './port-view.ts';
import { type Refusals, refuseOptions, refusePorts, refuseRedirects, UNSERVED_PORTS_REASON } from './refusals.ts';
import { RouteMemory } from './route-memory.ts';
import { RouteProbe } from './route-probe.ts';
import { toSiteView } from './site-view.ts';

export interface RouteCatalogOptions extends HttpsOptions {
  readonly policy?: RoutePolicy;
  /** Holds the remembered routes and the validated certificates. */
  readonly stateDir?: string;
  /** The port on which the proxy is asked whether it serves the routes. */
  readonly probePort?: number | undefined;
  /** Without it, no route has an owner, and no instance has a known user. */
  readonly decisionClient?: Client | undefined;
}

/** The part of the service catalog that routes need. */
export interface InstanceSource {
  names(): string[];
  select(name: string, filter?: InstanceFilter): CatalogInstance[];
  /** Includes the instances that only some filters select. */
  listHeld(name: string): CatalogInstance[];
  /** Whether the store has recently confirmed the routes of all services. */
  readonly hasCurrentRoutes?: boolean;
}

export interface RouteListener {
  /** Called when the routes change although no instance has. */
  readonly onChange: () => void;
  /** Called when the probe changes the report, which needs no render. */
  readonly onProbe: () => void;
  /** Called when {@link RouteCatalog.isLoading} may have changed, or with the error that prevents it. */
  readonly onLoad?: (error?: RosterError) => void;
}

export interface ServedRoutes {
  /** For a template that does not apply options. */
  readonly sites: readonly RoutedSite[];
  readonly sitesWithOptions: readonly RoutedSite[];
  readonly ports: readonly RoutedPort[];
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
  readonly #onLoad: RouteListener['onLoad'];
  /** These four are undefined until a template uses routes. */
  #decisions: DecisionStore | undefined;
  #ownerGuard: OwnerGuard | undefined;
  #holders: AddressHolders<CatalogInstance> | undefined;
  #guard: AddressGuard | undefined;
  /** By service. */
  #analyses: ReadonlyMap<string, AnalysisRecord> = new Map();
  #taken: readonly TakenAddress[] = [];
  #summary: Pick<RoutingReport, 'retained' | 'held' | 'owners'> = { retained: [], held: [] };
  #refusals: Refusals = new Map();
  #table: RouteTable | undefined;
  #status: 'unused' | 'requested' | 'loaded' = 'unused';
  #loading: Promise<void> | undefined;

  constructor(source: InstanceSource, options: RouteCatalogOptions, log: Logger, listener: RouteListener) {
    const { onChange, onProbe, onLoad } = listener;
    const { policy = DEFAULT_POLICY, stateDir, probePort, isPreview = false } = options;
    this.#source = source;
    this.#policy = policy;
    this.notifyChange = onChange;
    this.#memory = new RouteMemory(stateDir && !isPreview ? join(stateDir, 'routes.json') : undefined, log, onChange);
    this.#gate = new AdmissionGate(log, onChange);
    this.#options = options;
    this.#onLoad = onLoad;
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
    const access = this.#decisions?.state === 'readable' && { readsOwners: true };
    return {
      policy: this.#policy,
      ...this.#summary,
      ...access,
      ...taken,
      unserved: this.#probe?.unserved,
      ...certificates,
    };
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

  /** Whether the owners are still unknown. A render without them could give a route to the wrong service. */
  get isLoading(): boolean {
    return this.#decisions?.state === 'loading';
  }

  /** Returns false if {@link load} has to run first. */
  request(): boolean {
    if (this.#status === 'unused') this.#status = 'requested';
    return this.#status === 'loaded' && !this.isLoading && this.#guard?.isLoaded !== false;
  }

  async load(): Promise<void> {
    if (this.#status === 'unused') return;
    this.#loading ??= Promise.all([this.#memory.load(), this.https?.start()]).then(() => {
      this.#status = 'loaded';
      this.#watchDecisions();
    });
    await this.#loading;
    if (!this.isLoading) await this.#guard?.load();
  }

  /** The IDs of the service's usable instances that the last render left out. */
  listDelayed(name: string): readonly string[] {
    return this.#gate.listDelayed(name);
  }

  /** Set while recent reloads have used up the memory for the proxy's old workers. */
  setOverloaded(isOverloaded: boolean): void {
    this.#gate.setOverloaded(isOverloaded);
  }

  setAnalyses(records: readonly AnalysisRecord[]): void {
    const [before, after] = [this.#analyses, new Map(records.map((record) => [record.service, record]))];
    const changed = [...before.keys(), ...after.keys()].filter((name) =>
      (['since', 'share'] as const).some((field) => before.get(name)?.[field] !== after.get(name)?.[field]),
    );
    this.#analyses = after;
    for (const name of changed) this.#claims.delete(name);
    if (changed.length > 0) this.notifyChange();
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
    const unclaimed = this.#ownerGuard?.owners;
    let full = this.#buildTable(claims);
    this.#ownerGuard?.update(full.routes);
    // A conflict over a new route names its owner.
    if (unclaimed !== this.#ownerGuard?.owners && full.problems.some(({ kind }) => kind === 'conflict'))
      full = this.#buildTable(claims);
    this.#memory.update(full.routes, this.#holders?.admitted);
    const table = includeHeld ? full : this.#buildTable(new Map(names.map((name) => [name, this.#collect(name, [])])));
    this.#summary = { ...summarize(table), ...listContested(claims, this.#ownerGuard?.owners) };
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
    const ports = listPortViews(table.routes, this.#policy);
    const answers = new Map(declared.map(({ host, digest, routesDigest }) => [host, [digest, routesDigest]]));
    for (const { name, isClaimed } of ports) if (isClaimed) answers.set(name, []);
    this.#probe?.update(answers);
    this.https?.setRoutes(full.routes.filter(({ route }) => !isTcpRoute(route.host)));
    const plain = refuseOptions(views);
    this.#refusals = new Map([
      ...plain.refusals,
      ...refuseRedirects(views),
      ...refusePorts(ports, UNSERVED_PORTS_REASON),
    ]);
    return { sites: plain.sites, sitesWithOptions: views, ports, services };
  }

  async close(): Promise<void> {
    await this.#gate.close();
    await this.#loading;
    await this.#ownerGuard?.close();
    this.#decisions?.close();
    await Promise.all([this.#memory.close(), this.#guard?.close(), this.https?.close(), this.#probe?.close()]);
  }

  #watchDecisions(): void {
    const { decisionClient: client, isPreview = false } = this.#options;
    if (client === undefined) return;
    const store = new DecisionStore(client, isPreview);
    const onChange = this.notifyChange;
    this.#holders = new AddressHolders(() => performance.now(), this.#memory.addressUsers);
    for (const name of this.#source.names()) this.#updateHolders(name);
    this.#decisions = store;
    this.#guard = new AddressGuard(this.#holders, {
      store,
      lookUpUsers: (each) => lookUpUsers(client, each),
      onChange,
    });
    this.#ownerGuard = new OwnerGuard(new RouteOwnership(this.#policy, this.#memory.owners), {
      store,
      served: this.#memory.owners.length === 0 ? this.#memory.list() : [],
      readDeclarations: () => this.#readDeclarations(),
      onChange,
      onSave: (records) => this.#memory.setOwners(records),
    });
    void store.watch({
      onDecisions: (decisions, isList) => {
        this.#guard?.adopt(decisions, isList);
        this.#ownerGuard?.adopt(decisions, isList);
      },
      onAccessChange: () => {
        this.#onLoad?.();
        if (this.#table !== undefined) onChange();
      },
      onError: (error) => this.#onLoad?.(error),
    });
  }

  /** Includes rejected declarations, because another load balancer may accept them. */
  #readDeclarations(): ((record: OwnerRecord) => boolean) | undefined {
    if (!this.#source.hasCurrentRoutes) return undefined;
    const declared = new Set<string>();
    for (const name of this.#source.names()) {
      const { claims, problems } = this.#getClaims(name);
      for (const { route } of claims) declared.add(`${formatRouteKey(route)},${name}`);
      for (const { route, kind } of problems) if (kind === 'rejected') declared.add(`${omitOptions(route)},${name}`);
    }
    return ({ route, service }) => declared.has(`${route},${service}`);
  }

  #updateHolders(name: string): void {
    if (this.#holders === undefined) return;
    const registered = this.#source.select(name).filter((instance) => !instance.held);
    this.#holders.update(name, [...registered, ...this.#source.listHeld(name)]);
  }

  #buildTable(claims: ReadonlyMap<string, ServiceClaims>): RouteTable {
    return buildRouteTable(this.#gate.filter(claims), this.#policy, this.#memory.list(), this.#ownerGuard?.owners);
  }

  #getClaims(name: string): ServiceClaims {
    const claims = this.#claims.get(name) ?? this.#collect(name, this.#selectHeld(name));
    this.#claims.set(name, claims);
    return claims;
  }

  #collect(name: string, held: readonly CatalogInstance[]): ServiceClaims {
    const registered = this.#source.select(name).filter((instance) => !instance.held);
    const instances = [...registered, ...held].filter(declaresRoutes);
    const collected = collectClaims(name, instances, this.#policy, this.#taken);
    const analysis = this.#analyses.get(name);
    return analysis ? { ...collected, claims: collected.claims.map((claim) => ({ ...claim, analysis })) } : collected;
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

function listContested(
  claims: ReadonlyMap<string, ServiceClaims>,
  owners: RouteOwners | undefined,
): Pick<RoutingReport, 'owners'> {
  const contested = new Map<string, string>();
  for (const { route, service } of claims.values().flatMap((each) => each.claims)) {
    const key = formatRouteKey(route);
    const owner = owners?.get(key)?.service ?? service;
    if (owner !== service && contested.size < REPORTED_OWNERS_MAX) contested.set(key, owner);
  }
  return contested.size === 0 ? {} : { owners: [...contested].map(([route, service]) => ({ route, service })) };
}

const isRouted = ({ claims, problems }: ServiceClaims): boolean => claims.length + problems.length > 0;
const withoutHeld = (name: string): [string, string[]] => [name, []];

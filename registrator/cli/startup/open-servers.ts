/** Starts the agent's servers: the operator endpoints, the API, DNS and xDS. */

import { join } from 'node:path';
import { Hono } from 'hono';
import { createCatalogFileStorage } from '../../../client/catalog/catalog-storage.ts';
import { mergeHolds } from '../../../client/catalog/report.ts';
import type { Client } from '../../../client/etcd/client.ts';
import type { Readers } from '../../../client/mirror/report.ts';
import type { NodeReporter } from '../../../client/presence/node-reporter.ts';
import type { Credentials } from '../../../client/transport/login.ts';
import { probeAnyAddress } from '../../../client/transport/tcp-probe.ts';
import { UsageError } from '../../../core/util/usage-error.ts';
import type { ListenAddress, TcpAddress } from '../../../lib/http/address.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { DEFAULT_DATACENTER } from '../../../model/fleet/catalog-node.ts';
import type { RunningAgent } from '../../agent/agent.ts';
import type { AgentOptions } from '../../agent/agent-options.ts';
import { findOwnAddress } from '../../agent/agent-options.ts';
import type { OverrideWatch } from '../../agent/overrides.ts';
import { Catalog, type CatalogStore } from '../../catalog/catalog.ts';
import { NodeDirectory } from '../../catalog/nodes.ts';
import { OnDemandCatalog } from '../../catalog/on-demand.ts';
import type { ServiceLookup } from '../../catalog/service-lookup.ts';
import type { KubernetesStatus } from '../../replication/status.ts';
import { serveApi } from '../../serve/api-server.ts';
import { CallerCache } from '../../serve/consul/access/callers.ts';
import { createLocalChecks } from '../../serve/consul/agent/local-checks.ts';
import { createMemberLister } from '../../serve/consul/catalog/access.ts';
import { createCatalogRoutes } from '../../serve/consul/catalog/routes.ts';
import { createExternalRoutes } from '../../serve/consul/external/routes.ts';
import { createRouteGuard } from '../../serve/consul/guard.ts';
import { type OpenedKv, openKv } from '../../serve/consul/kv/open.ts';
import { BlockingQueryLimiter } from '../../serve/consul/protocol/blocking-query-limiter.ts';
import { createLeaderCheck } from '../../serve/consul/protocol/quorum.ts';
import { QueryCounts } from '../../serve/dns/query-counts.ts';
import { serveDns } from '../../serve/dns/server.ts';
import { Zone } from '../../serve/dns/zone.ts';
import { defaultBodyLimit } from '../../serve/http/body.ts';
import { serveApp } from '../../serve/http/listen.ts';
import { createMonitoringRoutes } from '../../serve/monitoring/routes.ts';
import { createPrometheusRoutes } from '../../serve/prometheus/targets.ts';
import { serveXds } from '../../serve/xds/server.ts';
import { XdsUsage } from '../../serve/xds/usage.ts';
import type { ApiSources } from '../../sources/api/sources.ts';
import { CATALOG_FILE } from '../../sources/api/state-directory.ts';
import { type ListenerTlsFlags, resolveServerTls } from '../flags/server-tls.ts';

export interface ServerFlags extends ListenerTlsFlags {
  listen?: TcpAddress;
  api?: ListenAddress[];
  apiRequireToken?: boolean;
  allowHost?: string[];
  hostname?: string;
  dnsListen?: TcpAddress;
  dnsDomain: string;
  datacenter?: string;
  xdsListen?: TcpAddress;
  stateDir?: string;
  catalog?: 'full' | 'on-demand';
  maxHold?: number;
  holdProbes?: boolean;
  consulKv?: string;
  consulKvWrites?: boolean;
}

export interface AgentServerDeps {
  agent: RunningAgent;
  /** Undefined unless `--api` is set. */
  api: ApiSources | undefined;
  /** Undefined if the registry is Redis. */
  store: Client | undefined;
  /** Connects to the store with a caller's credentials. */
  connect: (credentials: Credentials) => Client;
  /** Whether the agent identifies itself to the store. */
  hasCredentials: boolean;
  overrides?: OverrideWatch | undefined;
  kubernetes?: KubernetesStatus | undefined;
  /** Reports stale readers and holds. */
  reporter?: NodeReporter | undefined;
  log: Logger;
}

interface OpenServer {
  readonly port: number;
  close(): Promise<void>;
}

/** Resolves to a function that closes all servers. Rejects with a UsageError if an address is unusable. */
export async function openServers(
  flags: ServerFlags,
  options: AgentOptions,
  deps: AgentServerDeps,
): Promise<() => Promise<void>> {
  const { listen, api = [], allowHost = [], hostname, dnsListen, dnsDomain, xdsListen } = flags;
  const { datacenter = DEFAULT_DATACENTER } = flags;
  const { agent, api: sources, store, kubernetes, log } = deps;
  const tls = resolveServerTls('api', flags);
  const xdsTls = resolveServerTls('xds', flags);
  const waits = new BlockingQueryLimiter();
  const { layouts = [] } = options;
  checkFlags(flags, deps);
  const callers = new CallerCache(store, {
    connect: deps.connect,
    hasCredentials: deps.hasCredentials,
    requireToken: flags.apiRequireToken ?? false,
  });
  const kv = openKvIfEnabled(flags, options, deps, waits, callers);
  const open: OpenServer[] = [];
  const { catalog, onDemand } = createCatalogs(flags, options, store, log);
  const nodes = catalog && new NodeDirectory(catalog, { client: store, local: agent.node, log });
  const close = async (): Promise<void> => {
    await Promise.all([
      ...open.map((server) => server.close()),
      catalog?.close(),
      onDemand?.close(),
      nodes?.close(),
      kv?.close(),
    ]);
    callers.close();
  };
  const add = async (flag: string, opening: Promise<OpenServer>): Promise<void> => {
    try {
      const server = await opening;
      open.push(server);
      log.info({ flag, port: server.port }, 'listening');
    } catch (error) {
      await close();
      throw new UsageError(`${flag}: ${toErrorMessage(error)}; choose a different address or port`);
    }
  };
  const readers = (): Readers => ({
    overrides: deps.overrides?.freshness,
    catalog: catalog?.freshness,
    services: onDemand?.freshness,
    kubernetes: kubernetes?.freshness,
    ...kv?.readers(),
  });
  // Each catalog can hold only the instances that it has seen, so merge their holds.
  const holds = () => mergeHolds([catalog, onDemand].flatMap((each) => each?.holds ?? []));
  deps.reporter?.addSources({ readers, holds });
  if (deps.reporter !== undefined) agent.node.reportTo(deps.reporter);
  const queries = dnsListen === undefined ? undefined : new QueryCounts();
  const xds = xdsListen === undefined ? undefined : new XdsUsage();
  const observed = { queries, xds, kubernetes, readers, holds, catalogWarning: () => onDemand?.warning };
  const targets = catalog === undefined ? new Hono() : createPrometheusRoutes(catalog);
  const allowedHosts = hostname === undefined ? allowHost : [hostname, ...allowHost];
  const guard = createRouteGuard({ agent, sources, callers, client: store, layouts, catalogRoot: catalog?.root });
  if (listen !== undefined || sources !== undefined) callers.start();
  if (listen !== undefined) {
    const app = new Hono()
      .use(defaultBodyLimit)
      .route('/', guard)
      .route('/', createMonitoringRoutes(agent, observed))
      .route('/', targets);
    await add('--listen', serveApp(app, listen, { allowedHosts }));
  }
  if (sources !== undefined) {
    const discoveryRoutes = new Hono().route('/', targets);
    const discovery = catalog && nodes && { catalog, nodes, waits, callers };
    const listMembers = discovery && createMemberLister(discovery);
    if (discovery !== undefined) discoveryRoutes.route('/', createCatalogRoutes(discovery));
    if (discovery !== undefined && store !== undefined) {
      discoveryRoutes.route('/', createExternalRoutes({ ...discovery, client: store, layouts, log }));
    }
    if (kv !== undefined) discoveryRoutes.route('/', kv.routes);
    const hasLeader = createLeaderCheck(agent, store, layouts);
    const settings = {
      allowedHosts,
      tls,
      log,
      waits,
      guard,
      observed,
      hasLeader,
      listMembers,
      datacenter,
      dnsAddress: dnsListen,
    };
    for (const address of api) await add('--api', serveApi(agent, sources, address, discoveryRoutes, settings));
  }
  const requireCatalog = async (flag: string): Promise<ServiceLookup> => {
    if (onDemand !== undefined) return onDemand;
    if (catalog !== undefined) {
      catalog.start();
      return catalog;
    }
    await close();
    const requirement = store === undefined ? 'an etcd v3 store, not Redis' : 'the json or address layout';
    throw new UsageError(`${flag} requires ${requirement}`);
  };
  if (dnsListen !== undefined) {
    const services = await requireCatalog('--dns-listen');
    if (onDemand === undefined) nodes?.start();
    const zone = new Zone({
      domain: dnsDomain,
      catalog: services,
      nodes,
      datacenter,
      ownAddress: () => findOwnAddress(options),
    });
    await add('--dns-listen', serveDns(zone, dnsListen, queries));
  }
  if (xdsListen !== undefined) {
    const services = await requireCatalog('--xds-listen');
    await add('--xds-listen', serveXds(xdsListen, { catalog: services, log, tls: xdsTls, usage: xds }));
  }
  return close;
}

/** @throws UsageError if the flags are inconsistent */
function checkFlags(
  { api, listen, apiRequireToken, consulKv, consulKvWrites }: ServerFlags,
  { store }: AgentServerDeps,
): void {
  if (consulKv !== undefined) {
    if (api === undefined) throw new UsageError('--consul-kv requires --api ADDRESS to serve the KV store');
    if (store === undefined) throw new UsageError('--consul-kv requires an etcd v3 store, not Redis');
  }
  if (!apiRequireToken) return;
  if (api === undefined && listen === undefined) throw new UsageError('--api-require-token requires --api or --listen');
  if (store === undefined) throw new UsageError('--api-require-token requires an etcd v3 store, not Redis');
  if (consulKvWrites) {
    throw new UsageError('--consul-kv-writes allows writes without a token; remove it to use --api-require-token');
  }
}

function openKvIfEnabled(
  { consulKv: prefix, consulKvWrites: anyoneWrites = false }: ServerFlags,
  { hostname: node }: AgentOptions,
  { store, api, log }: AgentServerDeps,
  waits: BlockingQueryLimiter,
  callers: CallerCache,
): OpenedKv | undefined {
  if (prefix === undefined || store === undefined) return undefined;
  return openKv(store, {
    prefix,
    node,
    allowAnonymousWrites: anyoneWrites,
    callers,
    log,
    waits,
    ...(api && { checks: createLocalChecks(api) }),
  });
}

/** A catalog merges the first `json` layout and the first `address` layout. */
function createCatalogs(
  { catalog: scope, stateDir, maxHold: maxMs, holdProbes = true }: ServerFlags,
  { layouts = [], allowLinkLocalChecks }: AgentOptions,
  store: CatalogStore | undefined,
  log: Logger,
): { catalog?: Catalog; onDemand?: OnDemandCatalog } {
  const roots = ['json', 'address'].flatMap((kind) => layouts.find((layout) => layout.kind === kind) ?? []);
  if (roots.length === 0 || store === undefined) return {};
  const probe = holdProbes && (allowLinkLocalChecks ? probeAnyAddress : undefined);
  const storage = stateDir === undefined ? undefined : createCatalogFileStorage(join(stateDir, CATALOG_FILE));
  const catalog = new Catalog(store, roots, log, { hold: { maxMs, probe, storage } });
  if (scope !== 'on-demand') return { catalog };
  const directory = stateDir === undefined ? undefined : join(stateDir, 'catalog.d');
  return { catalog, onDemand: new OnDemandCatalog(store, roots, log, { hold: { maxMs, probe }, directory }) };
}

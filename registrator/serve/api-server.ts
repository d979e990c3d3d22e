/** Serves the agent's API on TCP ports and Unix sockets. */
import { Hono, type MiddlewareHandler } from 'hono';
import type { ListenAddress } from '../../lib/http/address.ts';
import { CONNECTIONS_MAX, type Listener, type ListenerOptions } from '../../lib/http/listener.ts';
import { DEFAULT_DATACENTER } from '../../model/fleet/catalog-node.ts';
import type { RunningAgent } from '../agent/agent.ts';
import { RequestError } from '../request-error.ts';
import type { ApiSources } from '../sources/api/sources.ts';
import { createServiceRoutes } from './api/routes.ts';
import type { DnsAddress } from './consul/agent/route-helpers.ts';
import type { ListMembers } from './consul/catalog/access.ts';
import { BLOCKING_QUERIES_MAX, type BlockingQueryLimiter } from './consul/protocol/blocking-query-limiter.ts';
import { provideDatacenter } from './consul/protocol/datacenter.ts';
import { rejectOtherTenants } from './consul/protocol/tenancy.ts';
import { createConsulRoutes } from './consul/routes.ts';
import { createUnavailableRoutes } from './consul/unavailable.ts';
import { defaultBodyLimit } from './http/body.ts';
import { serveApp } from './http/listen.ts';
import { Pacer } from './http/pacer.ts';
import { createMonitoringRoutes, type MonitoringSources } from './monitoring/routes.ts';

const HELP = `GET, POST      /services
GET, DELETE    /services/NAME/ID
PUT            /services/NAME/ID/pass, warn?reason=TEXT, fail?reason=TEXT
PUT, DELETE    /services/NAME/ID/maintenance
GET            /sd/prometheus
GET            /health, /ready, /metrics
Consul API     /v1/agent/..., /v1/catalog/..., /v1/health/..., /v1/kv/..., /v1/session/..., /v1/txn
`;

/** Routes whose cost grows with the number of instances. The catalog routes do their own pacing. */
const PACED_ROUTES = ['/services/*', '/sd/*', '/metrics', '/v1/agent/*'];

export interface ApiOptions extends Omit<ListenerOptions, 'connectionsMax'> {
  /** Tracks blocking queries across all listeners. */
  readonly waits: BlockingQueryLimiter;
  /** Checks permissions before any route runs. */
  readonly guard: Hono;
  readonly datacenter?: string | undefined;
  readonly observed?: MonitoringSources;
  readonly hasLeader: () => Promise<boolean>;
  readonly listMembers?: ListMembers | undefined;
  readonly dnsAddress?: DnsAddress | undefined;
}

/** Rejects if the server cannot listen on the address. */
export function serveApi(
  agent: RunningAgent,
  sources: ApiSources,
  address: ListenAddress,
  extraRoutes: Hono,
  {
    waits,
    guard,
    hasLeader,
    listMembers,
    dnsAddress,
    observed,
    datacenter = DEFAULT_DATACENTER,
    ...options
  }: ApiOptions,
): Promise<Listener> {
  const app = new Hono();
  app.onError((error, context) => {
    if (error instanceof RequestError) return context.text(`${error.message}\n`, error.status);
    throw error;
  });
  app.use(closeIfOverloaded);
  app.use(provideDatacenter(datacenter));
  app.use(defaultBodyLimit);
  app.route('/', guard);
  app.use('/v1/*', rejectOtherTenants);
  app.on('GET', PACED_ROUTES, paceWith(waits.pacer));
  // Heartbeats must not wait behind a flood of reads.
  app.on(['PUT', 'POST', 'DELETE'], PACED_ROUTES, paceWith(new Pacer()));
  app.route('/', createServiceRoutes(agent, sources.registrations));
  app.route('/', createConsulRoutes(agent, sources, { waits, hasLeader, listMembers, dnsAddress }));
  app.route('/', createMonitoringRoutes(agent, observed));
  app.route('/', extraRoutes);
  app.route('/', createUnavailableRoutes(extraRoutes.routes.some(({ path }) => path === '/v1/catalog/services')));
  app.get('/', (context) => context.text(HELP));
  app.notFound((context) => {
    const { method, path } = context.req;
    return context.text(`unknown endpoint: ${method} ${path}; GET / lists the available endpoints\n`, 404);
  });
  return serveApp(app, address, { ...options, connectionsMax: CONNECTIONS_MAX + BLOCKING_QUERIES_MAX });
}

/** Closes the connection after a 429. Otherwise, idle connections from rejected queries could lock out heartbeats. */
const closeIfOverloaded: MiddlewareHandler = async (context, next) => {
  await next();
  if (context.res.status === 429) context.header('connection', 'close');
};

function paceWith(pacer: Pacer): MiddlewareHandler {
  return async (_context, next) => {
    await pacer.waitForTurn();
    await next();
  };
}

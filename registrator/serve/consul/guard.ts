/**
 * Defines the permissions required by each agent route, in both the Consul and native APIs. The first matching rule
 * wins. A route with no rule requires only a valid token.
 */
import { type Context, Hono } from 'hono';
import { parseConsulCheck } from '../../definitions/consul/schema.ts';
import { type AgentService, fullName } from '../../service/service.ts';
import { readJson } from '../http/body.ts';
import { type KeyAccess, prefixAccess } from './access/caller.ts';
import { listLayoutAccesses, listServiceAccesses } from './access/service-keys.ts';
import { LocalServices } from './agent/local-services.ts';
import { type AnonymousGuardDeps, createAnonymousGuard } from './anonymous-guard.ts';
import { toErrorResponse } from './kv/route-helpers.ts';

/** Checking a write permission costs a Raft entry, so heartbeats reuse a grant for Consul's default token TTL. */
const HEARTBEAT_GRANT_MS = 30_000;

/** Probes and metrics. Consul also serves `/v1/status/` without a token. */
const PUBLIC_ROUTES = ['/health', '/ready', '/metrics', '/v1/status/*'];
/** These routes authorize the keys that they access themselves. */
const SELF_AUTHORIZED_ROUTES = ['/v1/kv/*', '/v1/session/*', '/v1/txn'];
/** These routes and their rules look up the agent's own services and checks. */
const LOCAL_ROUTES = ['/services/*', '/v1/agent/*'];

export interface GuardDeps extends AnonymousGuardDeps {
  /** The prefix from which the agent reads the services of all hosts. */
  readonly catalogRoot: string | undefined;
}

type AccessResolver = (context: Context) => Promise<readonly KeyAccess[]> | readonly KeyAccess[];
type Rule = readonly [methods: string[], paths: string[], needs: AccessResolver, maxAgeMs?: number];

/** Returns middleware to mount before the routes. */
export function createRouteGuard(deps: GuardDeps): Hono {
  const app = new Hono();
  app.get('/v1/*', (context, next) =>
    isBlocking(context) ? respondIfRejected(context, deps.callers.runBlocking(context, next)) : next(),
  );
  for (const path of LOCAL_ROUTES) {
    // Wait for services to load: clients treat a 404 as final, and a service that is not loaded yet would bypass
    // authorization.
    app.use(path, async (_context, next) => {
      await deps.agent.loaded;
      await next();
    });
  }
  const handled = new WeakSet<Context>();
  for (const path of [...PUBLIC_ROUTES, ...SELF_AUTHORIZED_ROUTES]) {
    app.use(path, (context, next) => {
      handled.add(context);
      return next();
    });
  }
  const fallbackRule: Rule = [['ALL'], ['*'], () => []];
  for (const [methods, paths, needs, maxAgeMs] of [
    ...buildCatalogRules(deps),
    ...buildNativeRules(deps),
    ...buildApiRules(deps),
    fallbackRule,
  ]) {
    app.on(methods, paths, async (context, next) => {
      if (handled.has(context)) return next();
      handled.add(context);
      const listAccesses = (): ReturnType<AccessResolver> => needs(context);
      try {
        await deps.callers.checkLocal(context, listAccesses, maxAgeMs);
      } catch (error) {
        return toErrorResponse(error as Error, context);
      }
      if (!isBlocking(context)) return next();
      return respondIfRejected(context, deps.callers.recheckAfter(context, listAccesses, next));
    });
  }
  return app.route('/', createAnonymousGuard(deps));
}

const isBlocking = ({ req }: Context): boolean =>
  req.method === 'GET' && Boolean(req.query('index') || req.query('hash'));

/** Sending the error also cancels the query, as if the client had disconnected. */
async function respondIfRejected(context: Context, query: Promise<void>): Promise<void> {
  try {
    await query;
  } catch (error) {
    // Hono would otherwise copy the headers of a discarded response.
    context.res = undefined;
    context.res = toErrorResponse(error as Error, context);
  }
}

/** `/v1/catalog/register` and `deregister` also check the keys that they write. */
function buildCatalogRules({ catalogRoot: root }: GuardDeps): Rule[] {
  if (root === undefined) return [];
  const read = (name: string | undefined) => [prefixAccess(name === undefined ? root : `${root}${name}/`, false)];
  const byName = ['catalog/service', 'catalog/connect', 'health/service', 'health/checks', 'health/connect'];
  return [
    [['GET'], ['/v1/catalog/datacenters'], () => []],
    [['GET'], byName.map((path) => `/v1/${path}/:name`), ({ req }) => read(req.param('name'))],
    [['GET'], ['/v1/catalog/*', '/v1/health/*'], () => read(undefined)],
    [['GET'], ['/sd/prometheus'], ({ req }) => read(req.query('service'))],
  ];
}

function buildNativeRules({ agent, sources, layouts }: GuardDeps): Rule[] {
  const byService =
    (writes: boolean): AccessResolver =>
    ({ req }) => {
      const name = `${req.param('name')!}/${req.param('id')!}`;
      const service = agent.services().get(name) ?? sources?.registrations.get(name)?.service;
      return service === undefined ? [] : listServiceAccesses([service], layouts, writes);
    };
  return [
    [['GET'], ['/services'], () => listLayoutAccesses(layouts, false)],
    [['GET'], ['/services/:name/:id'], byService(false)],
    [['PUT'], ['/services/:name/:id/:word{pass|warn|fail}'], byService(true), HEARTBEAT_GRANT_MS],
    [['PUT', 'DELETE'], ['/services/:name/:id', '/services/:name/:id/maintenance'], byService(true)],
  ];
}

function buildApiRules({ agent, sources, layouts }: GuardDeps): Rule[] {
  if (sources === undefined) return [];
  const { registrations, hostChecks } = sources;
  const services = new LocalServices(agent, sources);
  const reads = (found: readonly AgentService[]) => listServiceAccesses(found, layouts, false);
  const writes = (...found: (AgentService | undefined)[]) =>
    listServiceAccesses(
      found.filter((service) => service !== undefined),
      layouts,
      true,
    );
  const byId = ({ req }: Context): AgentService => services.find(req.param('id')!).service;
  // Host checks and node maintenance affect every service on the host.
  const wholeHost = () => listLayoutAccesses(layouts, true);
  const byCheck: AccessResolver = ({ req }) => {
    const id = req.param('id')!;
    return hostChecks.get(id) ? wholeHost() : writes(registrations.findByCheck(id)?.service);
  };
  const register =
    (form: string): AccessResolver =>
    async (context) => {
      const { service } = registrations.parse(form, await readJson(context));
      const replaced = [registrations.get(fullName(service)), registrations.findByAlias(service.consul?.id ?? '')];
      return writes(service, ...replaced.map((entry) => entry?.service));
    };
  const registerCheck: AccessResolver = async (context) => {
    const { serviceid } = parseConsulCheck(await readJson(context));
    return serviceid ? writes(registrations.findByAlias(serviceid)?.service) : wholeHost();
  };
  const byName: AccessResolver = ({ req }) =>
    reads([...agent.services().values()].filter(({ name }) => name === req.param('name')));
  return [
    [['POST', 'PUT'], ['/services'], register('api')],
    [['GET'], ['/v1/agent/services', '/v1/agent/checks'], () => listLayoutAccesses(layouts, false)],
    [
      ['GET'],
      ['/v1/agent/service/:id{.+}', '/v1/agent/health/service/id/:id{.+}'],
      (context) => reads([byId(context)]),
    ],
    [['GET'], ['/v1/agent/health/service/name/:name'], byName],
    [['PUT'], ['/v1/agent/service/register'], register('consul')],
    [
      ['PUT'],
      ['/v1/agent/service/deregister/:id{.+}', '/v1/agent/service/maintenance/:id{.+}'],
      (context) => writes(byId(context)),
    ],
    [['PUT'], ['/v1/agent/check/register'], registerCheck],
    [['PUT'], ['/v1/agent/check/deregister/:id{.+}'], byCheck],
    [
      ['PUT'],
      ['/v1/agent/check/:word{pass|warn|fail}/:id{.+}', '/v1/agent/check/update/:id{.+}'],
      byCheck,
      HEARTBEAT_GRANT_MS,
    ],
    [['PUT'], ['/v1/agent/*'], wholeHost],
  ];
}

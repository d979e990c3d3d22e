/**
 * Defines the permissions required by each agent route, in both the Consul and native APIs. The first matching rule
 * wins. A route with no rule requires only a valid token.
 */
import { type Context, Hono } from 'hono';
import type { RunningAgent } from '../../agent/agent.ts';
import { readConsulCheck } from '../../definitions/consul/schema.ts';
import type { Layout } from '../../layouts/layout.ts';
import { fullName, type Service } from '../../service/service.ts';
import type { ApiSources } from '../../sources/api/sources.ts';
import { readJson } from '../http/body.ts';
import { type Access, prefixAccess } from './access/caller.ts';
import type { Callers } from './access/callers.ts';
import { layoutAccesses, serviceAccesses } from './access/service-keys.ts';
import { LocalServices } from './agent/local-services.ts';
import { answerError } from './kv/parts.ts';

/** Checking a write permission costs a Raft entry, so heartbeats reuse a grant for Consul's default token TTL. */
const HEARTBEAT_GRANT_MS = 30_000;

/** Probes and metrics. Consul also serves `/v1/status/` without a token. */
const OPEN = ['/health', '/ready', '/metrics', '/v1/status/*'];
/** These routes authorize the keys that they access themselves. */
const SELF_CHECKED = ['/v1/kv/*', '/v1/session/*', '/v1/txn'];
/** These routes and their rules look up the agent's own services and checks. */
const LOCAL = ['/services/*', '/v1/agent/*'];

export interface GuardParts {
  readonly agent: RunningAgent;
  /** Undefined unless `--api` is set. */
  readonly sources: ApiSources | undefined;
  readonly callers: Callers;
  readonly layouts: readonly Layout[];
  /** The prefix from which the agent reads the services of all hosts. */
  readonly catalogRoot: string | undefined;
}

type Needs = (context: Context) => Promise<readonly Access[]> | readonly Access[];
type Rule = readonly [methods: string[], paths: string[], needs: Needs, maxAgeMs?: number];

/** Returns middleware to mount before the routes. */
export function guardRoutes(parts: GuardParts): Hono {
  const app = new Hono();
  for (const path of LOCAL) {
    // Wait for services to load: clients treat a 404 as final, and a service that is not loaded yet would bypass
    // authorization.
    app.use(path, async (_context, next) => {
      await parts.agent.loaded;
      await next();
    });
  }
  const decided = new WeakSet<Context>();
  for (const path of [...OPEN, ...SELF_CHECKED]) {
    app.use(path, (context, next) => {
      decided.add(context);
      return next();
    });
  }
  const otherwise: Rule = [['ALL'], ['*'], () => []];
  for (const [methods, paths, needs, maxAgeMs] of [
    ...catalogRules(parts),
    ...nativeRules(parts),
    ...apiRules(parts),
    otherwise,
  ]) {
    app.on(methods, paths, async (context, next) => {
      if (decided.has(context)) return next();
      decided.add(context);
      try {
        await parts.callers.checkLocal(context, () => needs(context), maxAgeMs);
      } catch (error) {
        return answerError(error as Error, context);
      }
      return next();
    });
  }
  return app;
}

/** `/v1/catalog/register` and `deregister` also check the keys that they write. */
function catalogRules({ catalogRoot: root }: GuardParts): Rule[] {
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

function nativeRules({ agent, sources, layouts }: GuardParts): Rule[] {
  const named =
    (writes: boolean): Needs =>
    ({ req }) => {
      const name = `${req.param('name')!}/${req.param('id')!}`;
      const service = agent.services().get(name) ?? sources?.registrations.get(name)?.service;
      return service === undefined ? [] : serviceAccesses([service], layouts, writes);
    };
  return [
    [['GET'], ['/services'], () => layoutAccesses(layouts, false)],
    [['GET'], ['/services/:name/:id'], named(false)],
    [['PUT'], ['/services/:name/:id/:word{pass|warn|fail}'], named(true), HEARTBEAT_GRANT_MS],
    [['PUT', 'DELETE'], ['/services/:name/:id', '/services/:name/:id/maintenance'], named(true)],
  ];
}

function apiRules({ agent, sources, layouts }: GuardParts): Rule[] {
  if (sources === undefined) return [];
  const { registrations, hostChecks } = sources;
  const services = new LocalServices(agent, sources);
  const reads = (found: readonly Service[]) => serviceAccesses(found, layouts, false);
  const writes = (...found: (Service | undefined)[]) =>
    serviceAccesses(
      found.filter((one) => one !== undefined),
      layouts,
      true,
    );
  const byId = ({ req }: Context): Service => services.find(req.param('id')!).service;
  // Host checks and node maintenance affect every service on the host.
  const wholeHost = () => layoutAccesses(layouts, true);
  const byCheck: Needs = ({ req }) => {
    const id = req.param('id')!;
    return hostChecks.get(id) ? wholeHost() : writes(registrations.byCheck(id)?.service);
  };
  const register =
    (form: string): Needs =>
    async (context) => {
      const { service } = registrations.parse(form, await readJson(context));
      const replaced = [registrations.get(fullName(service)), registrations.byAlias(service.consul?.id ?? '')];
      return writes(service, ...replaced.map((one) => one?.service));
    };
  const registerCheck: Needs = async (context) => {
    const { serviceid } = readConsulCheck(await readJson(context));
    return serviceid ? writes(registrations.byAlias(serviceid)?.service) : wholeHost();
  };
  const byName: Needs = ({ req }) =>
    reads([...agent.services().values()].filter(({ name }) => name === req.param('name')));
  return [
    [['POST', 'PUT'], ['/services'], register('api')],
    [['GET'], ['/v1/agent/services', '/v1/agent/checks'], () => layoutAccesses(layouts, false)],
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

/** Applies the rules for anonymous callers to the agent's own services and checks, in the Consul and native APIs. */
import { type Context, Hono } from 'hono';
import type { RunningAgent } from '../../agent/agent.ts';
import { normalizeFieldNames, parseConsulCheck } from '../../definitions/consul/schema.ts';
import { fullName } from '../../service/service.ts';
import type { RegisteredService } from '../../sources/api/registrations.ts';
import type { ApiSources } from '../../sources/api/sources.ts';
import { readJson } from '../http/body.ts';
import {
  describeChange,
  describeRoutedService,
  findRefusedRegistration,
  hasRoutes,
  type InstanceStore,
} from './access/anonymous.ts';
import type { CallerCache } from './access/callers.ts';
import { LocalServices } from './agent/local-services.ts';
import { toErrorResponse } from './kv/route-helpers.ts';

const API_ORIGINS = ['api', 'consul'];
const NODE_CHANGE = 'change the node or its checks, which affect all of its services';

export interface AnonymousGuardDeps extends InstanceStore {
  readonly agent: RunningAgent;
  /** Undefined unless `--api` is set. */
  readonly sources: ApiSources | undefined;
  readonly callers: CallerCache;
}

/** Returns the refused action, if there is one. */
type RefusalFinder = (context: Context) => Promise<string | undefined> | string | undefined;
type Rule = readonly [paths: string[], findRefusal: RefusalFinder];

const allow: RefusalFinder = () => undefined;

/** Returns middleware to mount after the check of the token. The first matching rule wins. */
export function createAnonymousGuard(deps: AnonymousGuardDeps): Hono {
  const app = new Hono();
  const handled = new WeakSet<Context>();
  for (const [paths, findRefusal] of [...buildNativeRules(deps), ...buildApiRules(deps)]) {
    app.on(['PUT', 'POST', 'DELETE'], paths, async (context, next) => {
      if (handled.has(context) || !deps.callers.isAnonymous(context)) return next();
      handled.add(context);
      try {
        const action = await findRefusal(context);
        if (action !== undefined) await deps.callers.refuseAnonymous(action);
      } catch (error) {
        return toErrorResponse(error as Error, context);
      }
      return next();
    });
  }
  return app;
}

function findRefusedChange(registered: RegisteredService | undefined): string | undefined {
  if (registered === undefined) return undefined;
  const { service, request } = registered;
  const isOpen = API_ORIGINS.includes(service.origin) && !request.isProtected && !hasRoutes(service);
  return isOpen ? undefined : describeChange(service);
}

/** An unknown instance is left to the route, which answers 404. */
function findRefusedChangeByName({ agent, sources }: AnonymousGuardDeps, name: string): string | undefined {
  const registered = sources?.registrations.get(name);
  const other = registered === undefined ? agent.services().get(name) : undefined;
  return other === undefined ? findRefusedChange(registered) : describeChange(other);
}

/** The Consul API finds an instance by its ID alone, so a namesake would intercept the calls for it. */
function findShadowed(deps: AnonymousGuardDeps, consulId: string | undefined): string | undefined {
  return [...deps.agent.services().values()]
    .filter(({ id }) => id === consulId)
    .map((service) => findRefusedChangeByName(deps, fullName(service)))
    .find((refusal) => refusal !== undefined);
}

function buildNativeRules(deps: AnonymousGuardDeps): Rule[] {
  return [
    // An instance whose heartbeats were refused would leave, whoever has registered it.
    [['/services/:name/:id/pass', '/services/:name/:id/warn'], allow],
    [
      ['/services/:name/:id', '/services/:name/:id/*'],
      ({ req }) => findRefusedChangeByName(deps, `${req.param('name')!}/${req.param('id')!}`),
    ],
  ];
}

function buildApiRules(deps: AnonymousGuardDeps): Rule[] {
  const { agent, sources } = deps;
  if (sources === undefined) return [];
  const { registrations, hostChecks } = sources;
  const services = new LocalServices(agent, sources);
  const register =
    (form: string): RefusalFinder =>
    async (context) => {
      const { service } = registrations.parse(form, await readJson(context));
      const refusal = await findRefusedRegistration(service, registrations.hostname, API_ORIGINS, deps);
      const isRouted = [...agent.services().values()].some((each) => each.name === service.name && hasRoutes(each));
      return (
        refusal ??
        (isRouted ? describeRoutedService(service.name) : undefined) ??
        findRefusedChangeByName(deps, fullName(service)) ??
        findRefusedChange(registrations.findByAlias(service.consul?.id ?? '')) ??
        findShadowed(deps, service.consul?.id)
      );
    };
  const byId: RefusalFinder = ({ req }) =>
    findRefusedChangeByName(deps, fullName(services.find(req.param('id')!).service));
  const byCheck: RefusalFinder = ({ req }) => {
    const id = req.param('id')!;
    return hostChecks.get(id) ? NODE_CHANGE : findRefusedChange(registrations.findByCheck(id));
  };
  const updateCheck: RefusalFinder = async (context) => {
    const { status } = Object(normalizeFieldNames(await readJson(context))) as Record<string, unknown>;
    return status === 'critical' ? byCheck(context) : undefined;
  };
  const registerCheck: RefusalFinder = async (context) => {
    const { serviceid } = parseConsulCheck(await readJson(context));
    return serviceid ? findRefusedChange(registrations.findByAlias(serviceid)) : NODE_CHANGE;
  };
  return [
    [['/services'], register('api')],
    [['/v1/agent/service/register'], register('consul')],
    [['/v1/agent/service/deregister/:id{.+}', '/v1/agent/service/maintenance/:id{.+}'], byId],
    [['/v1/agent/check/register'], registerCheck],
    [['/v1/agent/check/deregister/:id{.+}', '/v1/agent/check/fail/:id{.+}'], byCheck],
    [['/v1/agent/check/update/:id{.+}'], updateCheck],
    // A reload applies only what the operator has written to the files.
    [['/v1/agent/check/pass/*', '/v1/agent/check/warn/*', '/v1/agent/reload'], allow],
    [['/v1/agent/*'], () => NODE_CHANGE],
  ];
}

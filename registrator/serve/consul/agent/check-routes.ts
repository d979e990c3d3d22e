/** Routes for registering this agent's service and node checks and reporting their status. */
import { Hono } from 'hono';
import { CHECK_STATUSES, type CheckStatus } from '../../../../model/services/check-result.ts';
import { waitForStore } from '../../../agent/store-wait.ts';
import { fromRequest } from '../../../definitions/consul/form.ts';
import {
  type ConsulService,
  normalizeFieldNames,
  parseConsulCheck,
  withChecks,
} from '../../../definitions/consul/schema.ts';
import { RequestError } from '../../../request-error.ts';
import { fullName } from '../../../service/service.ts';
import type { RegisteredService } from '../../../sources/api/registrations.ts';
import { OUTPUT_CHARS_MAX } from '../../api/routes.ts';
import { readJson } from '../../http/body.ts';
import { viewCheck } from '../../http/check-output.ts';
import { CHECK_FIELDS } from '../filter/fields.ts';
import { consulJson, toHostCheckView } from '../protocol/views.ts';
import type { RequestedDefinition } from './local-services.ts';
import { type AgentRouteDeps, filterEntries } from './route-helpers.ts';
import { toCheckViews } from './views.ts';

const STATUS_BY_VERB = { pass: 'passing', warn: 'warning', fail: 'critical' } as const;

export function createCheckRoutes(deps: AgentRouteDeps): Hono {
  const { agent, services, registrations, hostChecks } = deps;
  const app = new Hono();
  app.get('/agent/checks', (context) => {
    const { hostname } = registrations;
    const views = [
      ...services.listAll().flatMap((entry) => toCheckViews(context, entry, hostname)),
      ...hostChecks.all('result').map((check) => toHostCheckView(hostname, viewCheck(context, check))),
    ];
    return consulJson(
      context,
      filterEntries(
        context,
        CHECK_FIELDS,
        views.map((view) => [view.CheckID, view]),
      ),
    );
  });
  app.put('/agent/check/register', async (context) => {
    const check = parseConsulCheck(await readJson(context));
    const { id, name, serviceid } = check;
    if (!name) throw new RequestError(400, 'Missing check name');
    if (serviceid) {
      await services.register(() => {
        const registered = registrations.findByAlias(serviceid);
        if (registered === undefined)
          throw new RequestError(400, `ServiceID ${JSON.stringify(serviceid)} does not exist`);
        return editDefinition(registered, (definition) => withChecks(definition, [check]));
      });
    } else if (registrations.findByCheck(id) === undefined) await hostChecks.register(check);
    else
      throw new RequestError(
        409,
        `the check ID ${JSON.stringify(id)} is already used by a service; choose a different ID`,
      );
    await waitForStore(agent);
    return context.body(null);
  });
  app.put('/agent/check/deregister/:id{.+}', async (context) => {
    const id = context.req.param('id');
    if (hostChecks.get(id) !== undefined) await hostChecks.deregister(id);
    else {
      await services.register(() =>
        editDefinition(registrations.findByCheck(id) ?? throwUnknownCheck(id), (definition) => ({
          ...definition,
          checks: definition.checks.filter((check) => check.id !== id),
        })),
      );
    }
    await waitForStore(agent);
    return context.body(null);
  });
  app.put('/agent/check/:word{pass|warn|fail}/:id{.+}', async (context) => {
    const { word, id } = context.req.param();
    await reportCheckStatus(
      deps,
      id,
      STATUS_BY_VERB[word as keyof typeof STATUS_BY_VERB],
      context.req.query('note') ?? '',
    );
    return context.body(null);
  });
  app.put('/agent/check/update/:id{.+}', async (context) => {
    const { status, output } = Object(normalizeFieldNames(await readJson(context))) as Record<string, unknown>;
    const checkStatus = CHECK_STATUSES.find((candidate) => candidate === status);
    if (checkStatus === undefined) throw new RequestError(400, `Invalid check status: '${String(status)}'`);
    await reportCheckStatus(deps, context.req.param('id'), checkStatus, typeof output === 'string' ? output : '');
    return context.body(null);
  });
  return app;
}

function editDefinition(
  { service, request }: RegisteredService,
  change: (definition: ConsulService) => ConsulService,
): RequestedDefinition {
  if (service.consul === undefined) {
    throw new RequestError(
      409,
      `${fullName(service)} was registered with POST /services; use that endpoint to change its checks`,
    );
  }
  const { definition, file } = fromRequest(request);
  return { definition: change(definition), file, isProtected: request.isProtected };
}

/** Heartbeating clients re-register when they see either of these messages. */
function throwUnknownCheck(check: string): never {
  const id = JSON.stringify(check);
  throw new RequestError(404, `Unknown check ID ${id}. CheckID ${id} does not have associated TTL`);
}

async function reportCheckStatus(
  { agent, registrations, hostChecks }: AgentRouteDeps,
  id: string,
  status: CheckStatus,
  output: string,
): Promise<void> {
  const check = hostChecks.get(id) ?? registrations.findCheck(id) ?? throwUnknownCheck(id);
  if (!check.hasTtl) throw new RequestError(500, `CheckID ${JSON.stringify(id)} does not have associated TTL`);
  const previousStatus = check.status;
  check.report(status, output.slice(0, OUTPUT_CHARS_MAX));
  // A repeated failure may be a retry of a report that is still pending.
  if (check.status !== previousStatus || status === 'critical') await waitForStore(agent);
}

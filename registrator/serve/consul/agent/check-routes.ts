/** Routes for registering this agent's service and node checks and reporting their status. */
import { Hono } from 'hono';
import { CHECK_STATUSES, type CheckStatus } from '../../../../model/services/check-result.ts';
import { waitForStore } from '../../../agent/store-wait.ts';
import { type Defined, fromRequest } from '../../../definitions/consul/form.ts';
import { type ConsulService, plainFields, readConsulCheck, withChecks } from '../../../definitions/consul/schema.ts';
import { Refusal } from '../../../request-error.ts';
import { fullName } from '../../../service/service.ts';
import type { Registered } from '../../../sources/api/registrations.ts';
import { OUTPUT_CHARS_MAX } from '../../api/routes.ts';
import { readJson } from '../../http/body.ts';
import { CHECK_FIELDS } from '../filter/fields.ts';
import { consulJson, hostCheckView } from '../protocol/views.ts';
import { type AgentParts, selected } from './parts.ts';
import { checkViews } from './views.ts';

const REPORTS = { pass: 'passing', warn: 'warning', fail: 'critical' } as const;

export function checkRoutes(parts: AgentParts): Hono {
  const { agent, services, registrations, hostChecks } = parts;
  const app = new Hono();
  app.get('/agent/checks', (context) => {
    const { hostname } = registrations;
    const views = [
      ...services.all().flatMap((one) => checkViews(one, hostname)),
      ...hostChecks.all('result').map((check) => hostCheckView(hostname, check)),
    ];
    return consulJson(
      context,
      selected(
        context,
        CHECK_FIELDS,
        views.map((view) => [view.CheckID, view]),
      ),
    );
  });
  app.put('/agent/check/register', async (context) => {
    const check = readConsulCheck(await readJson(context));
    const { id, name, serviceid } = check;
    if (!name) throw new Refusal(400, 'Missing check name');
    if (serviceid) {
      await services.register(() => {
        const registered = registrations.byAlias(serviceid);
        if (registered === undefined) throw new Refusal(400, `ServiceID ${JSON.stringify(serviceid)} does not exist`);
        return edit(registered, (definition) => withChecks(definition, [check]));
      });
    } else if (registrations.byCheck(id) === undefined) await hostChecks.register(check);
    else
      throw new Refusal(409, `the check ID ${JSON.stringify(id)} is already used by a service; choose a different ID`);
    await waitForStore(agent);
    return context.body(null);
  });
  app.put('/agent/check/deregister/:id{.+}', async (context) => {
    const id = context.req.param('id');
    if (hostChecks.get(id) !== undefined) await hostChecks.deregister(id);
    else {
      await services.register(() =>
        edit(registrations.byCheck(id) ?? rejectUnknown(id), (definition) => ({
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
    await report(parts, id, REPORTS[word as keyof typeof REPORTS], context.req.query('note') ?? '');
    return context.body(null);
  });
  app.put('/agent/check/update/:id{.+}', async (context) => {
    const { status, output } = Object(plainFields(await readJson(context))) as Record<string, unknown>;
    const known = CHECK_STATUSES.find((one) => one === status);
    if (known === undefined) throw new Refusal(400, `Invalid check status: '${String(status)}'`);
    await report(parts, context.req.param('id'), known, typeof output === 'string' ? output : '');
    return context.body(null);
  });
  return app;
}

function edit({ service, request }: Registered, change: (definition: ConsulService) => ConsulService): Defined {
  if (service.consul === undefined) {
    throw new Refusal(
      409,
      `${fullName(service)} was registered with POST /services; use that endpoint to change its checks`,
    );
  }
  const { definition, file } = fromRequest(request);
  return { definition: change(definition), file };
}

/** Heartbeating clients re-register when they see either of these messages. */
function rejectUnknown(check: string): never {
  const id = JSON.stringify(check);
  throw new Refusal(404, `Unknown check ID ${id}. CheckID ${id} does not have associated TTL`);
}

async function report(
  { agent, registrations, hostChecks }: AgentParts,
  id: string,
  status: CheckStatus,
  output: string,
): Promise<void> {
  const check = hostChecks.get(id) ?? registrations.findCheck(id) ?? rejectUnknown(id);
  if (!check.hasTtl) throw new Refusal(500, `CheckID ${JSON.stringify(id)} does not have associated TTL`);
  const before = check.status;
  check.report(status, output.slice(0, OUTPUT_CHARS_MAX));
  // A repeated failure may be a retry of a report that is still pending.
  if (check.status !== before || status === 'critical') await waitForStore(agent);
}

/** The checks of this agent's services, and those of the host: how programs add them and report their status. */
import { Hono } from 'hono';
import { readJson } from '../../api/body.ts';
import { Refusal } from '../../api/refusal.ts';
import type { Registered, Registrations } from '../../api/registrations.ts';
import { OUTPUT_CHARS_MAX } from '../../api/routes.ts';
import type { CheckStatus } from '../../api/tracked-check.ts';
import { fullName } from '../../desired.ts';
import { CHECK_FIELDS } from '../filter-fields.ts';
import { CONSUL_STATUSES, checksWithIds, readConsulCheck, readConsulService } from '../form.ts';
import { checkViews, consulJson, hostCheckView } from '../views.ts';
import { type AgentParts, selected } from './parts.ts';

const REPORTS = { pass: 'passing', warn: 'warning', fail: 'critical' } as const;

export function checkRoutes(parts: AgentParts): Hono {
  const { services, registrations, hostChecks } = parts;
  const app = new Hono();
  app.get('/agent/checks', (context) => {
    const { hostname } = registrations;
    const views = [
      ...services.all().flatMap((one) => Object.entries(checkViews(one, hostname))),
      ...hostChecks.all().map((check): [string, object] => {
        const { id } = check;
        return [id, hostCheckView(hostname, { ...check, output: hostChecks.outputOf(id) })];
      }),
    ];
    return consulJson(context, selected(context, CHECK_FIELDS, views));
  });
  app.put('/agent/check/register', async (context) => {
    const check = readConsulCheck(await readJson(context));
    const { name, serviceid } = check;
    if (!name) throw new Refusal(400, 'Missing check name');
    const id = check.checkid || check.id || name;
    if (serviceid) await addCheck(parts, serviceid, { ...check, id });
    else if (registrations.byCheck(id) === undefined) await hostChecks.register({ ...check, id });
    else
      throw new Refusal(409, `the check ID ${JSON.stringify(id)} is already used by a service; choose a different ID`);
    return context.body(null);
  });
  app.put('/agent/check/deregister/:id{.+}', async (context) => {
    const id = context.req.param('id');
    if (hostChecks.has(id)) await hostChecks.deregister(id);
    else {
      await services.register(() => {
        const service = readConsulService(consulBody(ownerOf(id, registrations)));
        return { ...service, check: null, checks: checksWithIds(service).filter((check) => check.id !== id) };
      });
    }
    return context.body(null);
  });
  app.put('/agent/check/:word{pass|warn|fail}/:id{.+}', (context) => {
    const { word, id } = context.req.param();
    report(parts, id, REPORTS[word as keyof typeof REPORTS], context.req.query('note') ?? '');
    return context.body(null);
  });
  app.put('/agent/check/update/:id{.+}', async (context) => {
    const { Status: status, Output: output } = Object(await readJson(context)) as Record<string, unknown>;
    const known = CONSUL_STATUSES.find((one) => one === status);
    if (known === undefined) throw new Refusal(400, `Invalid check status: '${String(status)}'`);
    report(parts, context.req.param('id'), known, typeof output === 'string' ? output : '');
    return context.body(null);
  });
  return app;
}

/** Adds a check to a service, or replaces the one with its id. */
function addCheck(
  { services, registrations }: AgentParts,
  serviceId: string,
  check: ReturnType<typeof checksWithIds>[number],
): Promise<void> {
  return services.register(() => {
    const registered = registrations.byAlias(serviceId);
    if (registered === undefined) throw new Refusal(400, `ServiceID ${JSON.stringify(serviceId)} does not exist`);
    const service = readConsulService(consulBody(registered));
    const others = checksWithIds(service).filter((other) => other.id !== check.id);
    return { ...service, check: null, checks: [...others, check] };
  });
}

/** Programs that send heartbeats register again when they see either of these messages. */
function ownerOf(check: string, registrations: Registrations): Registered {
  const owner = registrations.byCheck(check);
  if (owner !== undefined) return owner;
  const id = JSON.stringify(check);
  throw new Refusal(404, `Unknown check ID ${id}. CheckID ${id} does not have associated TTL`);
}

function consulBody({ service, request }: Registered): unknown {
  if (request.form === 'consul') return request.body;
  throw new Refusal(
    409,
    `${fullName(service)} was registered with POST /services; use that endpoint to change its checks`,
  );
}

function report({ registrations, hostChecks }: AgentParts, id: string, status: CheckStatus, output: string): void {
  const text = output.slice(0, OUTPUT_CHARS_MAX);
  if (hostChecks.has(id)) {
    hostChecks.report(id, status, text);
    return;
  }
  const { service, checks } = ownerOf(id, registrations);
  if (!checks.some((check) => check.id === id && check.hasTtl)) {
    throw new Refusal(500, `CheckID ${JSON.stringify(id)} does not have associated TTL`);
  }
  registrations.report(fullName(service), status, text, id);
}

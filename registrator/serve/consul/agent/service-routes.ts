/** Routes for listing, health-checking and registering this agent's services. */
import { createHash } from 'node:crypto';
import { type Context, Hono } from 'hono';
import { sleep } from '../../../../lib/host/wait.ts';
import { consulIdOf } from '../../../../model/services/consul-view.ts';
import { waitForStore } from '../../../agent/store-wait.ts';
import { fromRequest } from '../../../definitions/consul/form.ts';
import { readConsulService, withChecks } from '../../../definitions/consul/schema.ts';
import { Refusal } from '../../../request-error.ts';
import { fullName } from '../../../service/service.ts';
import { deregister, refuseDenied } from '../../api/routes.ts';
import { readJson } from '../../http/body.ts';
import { SERVICE_FIELDS } from '../filter/fields.ts';
import { datacenterOf } from '../protocol/datacenter.ts';
import { readBlocking, readFlag } from '../protocol/query.ts';
import { consulJson, hostCheckView } from '../protocol/views.ts';
import { clientGone } from '../protocol/waits.ts';
import { type AgentParts, readReason, readSwitch, selected } from './parts.ts';
import { aggregatedStatus, checkViews, type Known, serviceView } from './views.ts';

/** How often a blocking query rechecks a service's content hash. */
const HASH_MS = 250;
const ERRORS_SHOWN_MAX = 20;
type Status = ReturnType<typeof aggregatedStatus>;
const WORST_FIRST = ['maintenance', 'critical', 'warning', 'passing'] as const satisfies readonly Status[];
const HEALTH_CODES = { passing: 200, warning: 429, critical: 503, maintenance: 503 } as const;

export function serviceRoutes(parts: AgentParts): Hono {
  return new Hono().route('/', readRoutes(parts)).route('/', healthRoutes(parts)).route('/', changeRoutes(parts));
}

function readRoutes({ services, waits }: AgentParts): Hono {
  const app = new Hono();
  app.get('/agent/services', (context) => {
    const views = services
      .all()
      .map((one): [string, object] => [consulIdOf(one.service), serviceView(one, datacenterOf(context))]);
    return consulJson(context, selected(context, SERVICE_FIELDS, views));
  });
  app.get('/agent/service/:id{.+}', async (context) => {
    const view = () => withHash(serviceView(services.find(context.req.param('id')), datacenterOf(context)));
    const { hash } = context.req.query();
    // Hash-based blocking: wait until the content hash differs from the client's.
    if (hash !== undefined && hash === view().ContentHash) {
      const signal = clientGone(context);
      const endMs = performance.now() + readBlocking(context).waitMs;
      await waits.during(async () => {
        while (!signal.aborted && performance.now() < endMs && view().ContentHash === hash) {
          await sleep(HASH_MS, signal);
          await waits.pacer.turn();
        }
      });
    }
    const found = view();
    context.header('x-consul-contenthash', found.ContentHash);
    return consulJson(context, found);
  });
  return app;
}

function healthRoutes({ services, registrations, hostChecks }: AgentParts): Hono {
  const app = new Hono();
  const health = (one: Known, context: Context): { AggregatedStatus: Status; Service: object; Checks: object[] } => ({
    AggregatedStatus: aggregatedStatus(one),
    Service: serviceView(one, datacenterOf(context)),
    Checks: [
      ...hostChecks.all('result').map((check) => hostCheckView(registrations.hostname, check)),
      ...checkViews(one, registrations.hostname),
    ],
  });
  const answer = (context: Context, status: Status, body: object): Response => {
    context.header('x-consul-reason', status);
    const { accept = '' } = context.req.header();
    return accept.startsWith('text/plain') || context.req.query('format') === 'text'
      ? context.text(status, HEALTH_CODES[status])
      : consulJson(context, body, HEALTH_CODES[status]);
  };
  app.get('/agent/health/service/id/:id{.+}', (context) => {
    const one = health(services.find(context.req.param('id')), context);
    return answer(context, one.AggregatedStatus, one);
  });
  app.get('/agent/health/service/name/:name', (context) => {
    const named = services.all().filter(({ service }) => service.name === context.req.param('name'));
    if (named.length === 0) return consulJson(context, [], 404);
    const all = named.map((one) => health(one, context));
    const worst = WORST_FIRST.find((status) => all.some((one) => one.AggregatedStatus === status))!;
    return answer(context, worst, all);
  });
  return app;
}

function changeRoutes({ agent, services, registrations }: AgentParts): Hono {
  const app = new Hono();
  app.put('/agent/service/register', async (context) => {
    const definition = readConsulService(await readJson(context));
    const replaces = readFlag(context, 'replace-existing-checks');
    await services.register(() => {
      const before = replaces ? undefined : registrations.byAlias(definition.id);
      const checks = before === undefined ? [] : fromRequest(before.request).definition.checks;
      return { definition: withChecks({ ...definition, checks }, definition.checks) };
    });
    // Consul models maintenance mode as a check, so replacing the checks also ends maintenance.
    const replaced = replaces && registrations.byAlias(definition.id);
    if (replaced) agent.maintain(fullName(replaced.service), false);
    await waitForStore(agent);
    refuseDenied(agent, definition.name);
    return context.body(null);
  });
  app.put('/agent/service/deregister/:id{.+}', async (context) => {
    await deregister(fullName(services.find(context.req.param('id')).service), agent, registrations);
    await waitForStore(agent);
    return context.body(null);
  });
  app.put('/agent/service/maintenance/:id{.+}', async (context) => {
    const { service } = services.find(context.req.param('id'));
    agent.maintain(fullName(service), readSwitch(context), readReason(context));
    await waitForStore(agent);
    return context.body(null);
  });
  app.put('/agent/reload', async (context) => {
    await agent.reload();
    await waitForStore(agent);
    const errors = [...agent.definitionErrors(), ...agent.writes.denials.values()];
    if (errors.length > 0)
      throw new Refusal(500, `some definitions were not loaded:\n${errors.slice(0, ERRORS_SHOWN_MAX).join('\n')}`);
    return context.body(null);
  });
  return app;
}

function withHash(view: object): { ContentHash: string } {
  return { ...view, ContentHash: createHash('sha256').update(JSON.stringify(view)).digest('hex').slice(0, 16) };
}

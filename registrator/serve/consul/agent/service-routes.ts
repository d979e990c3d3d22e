/** Routes for listing, health-checking and registering this agent's services. */
import { createHash } from 'node:crypto';
import { type Context, Hono } from 'hono';
import { sleep } from '../../../../lib/async/wait.ts';
import { resolveConsulId } from '../../../../model/services/consul-view.ts';
import { waitForStore } from '../../../agent/store-wait.ts';
import { fromRequest } from '../../../definitions/consul/form.ts';
import { parseConsulService, withChecks } from '../../../definitions/consul/schema.ts';
import { RequestError } from '../../../request-error.ts';
import { fullName } from '../../../service/service.ts';
import { assertNotDenied, deregister } from '../../api/routes.ts';
import { readJson } from '../../http/body.ts';
import { viewCheck } from '../../http/check-output.ts';
import { isLocal, isTrusted } from '../../http/trust.ts';
import { SERVICE_FIELDS } from '../filter/fields.ts';
import { createDisconnectSignal } from '../protocol/blocking-query-limiter.ts';
import { getDatacenter } from '../protocol/datacenter.ts';
import { readBlockingParams, readFlag } from '../protocol/query.ts';
import { consulJson, toHostCheckView } from '../protocol/views.ts';
import { type AgentRouteDeps, filterEntries, readEnableParam, readReason } from './route-helpers.ts';
import { aggregateStatus, type LocalService, toAgentServiceView, toCheckViews } from './views.ts';

/** How often a blocking query rechecks a service's content hash. */
const HASH_POLL_INTERVAL_MS = 250;
const ERRORS_SHOWN_MAX = 20;
type Status = ReturnType<typeof aggregateStatus>;
const STATUSES_BY_SEVERITY = ['maintenance', 'critical', 'warning', 'passing'] as const satisfies readonly Status[];
const HEALTH_CODES = { passing: 200, warning: 429, critical: 503, maintenance: 503 } as const;

export function createAgentServiceRoutes(deps: AgentRouteDeps): Hono {
  return new Hono()
    .route('/', createReadRoutes(deps))
    .route('/', createHealthRoutes(deps))
    .route('/', createWriteRoutes(deps));
}

function createReadRoutes({ services, waits }: AgentRouteDeps): Hono {
  const app = new Hono();
  app.get('/agent/services', (context) => {
    const views = services
      .listAll()
      .map((entry): [string, object] => [
        resolveConsulId(entry.service),
        toAgentServiceView(entry, getDatacenter(context)),
      ]);
    return consulJson(context, filterEntries(context, SERVICE_FIELDS, views));
  });
  app.get('/agent/service/:id{.+}', async (context) => {
    const view = () =>
      withContentHash(toAgentServiceView(services.find(context.req.param('id')), getDatacenter(context)));
    const { hash } = context.req.query();
    // Hash-based blocking: wait until the content hash differs from the client's.
    if (hash !== undefined && hash === view().ContentHash) {
      const signal = createDisconnectSignal(context);
      const endMs = performance.now() + readBlockingParams(context).waitMs;
      await waits.run(async () => {
        while (!signal.aborted && performance.now() < endMs && view().ContentHash === hash) {
          await sleep(HASH_POLL_INTERVAL_MS, signal);
          await waits.pacer.waitForTurn();
        }
      });
    }
    const found = view();
    context.header('x-consul-contenthash', found.ContentHash);
    return consulJson(context, found);
  });
  return app;
}

function createHealthRoutes({ services, registrations, hostChecks }: AgentRouteDeps): Hono {
  const app = new Hono();
  const toHealthView = (
    entry: LocalService,
    context: Context,
  ): { AggregatedStatus: Status; Service: object; Checks: object[] } => ({
    AggregatedStatus: aggregateStatus(entry),
    Service: toAgentServiceView(entry, getDatacenter(context)),
    Checks: [
      ...hostChecks.all('result').map((check) => toHostCheckView(registrations.hostname, viewCheck(context, check))),
      ...toCheckViews(context, entry, registrations.hostname),
    ],
  });
  const respond = (context: Context, status: Status, body: object): Response => {
    context.header('x-consul-reason', status);
    const { accept = '' } = context.req.header();
    return accept.startsWith('text/plain') || context.req.query('format') === 'text'
      ? context.text(status, HEALTH_CODES[status])
      : consulJson(context, body, HEALTH_CODES[status]);
  };
  app.get('/agent/health/service/id/:id{.+}', (context) => {
    const view = toHealthView(services.find(context.req.param('id')), context);
    return respond(context, view.AggregatedStatus, view);
  });
  app.get('/agent/health/service/name/:name', (context) => {
    const named = services.listAll().filter(({ service }) => service.name === context.req.param('name'));
    if (named.length === 0) return consulJson(context, [], 404);
    const all = named.map((entry) => toHealthView(entry, context));
    const worst = STATUSES_BY_SEVERITY.find((status) => all.some((view) => view.AggregatedStatus === status))!;
    return respond(context, worst, all);
  });
  return app;
}

function createWriteRoutes({ agent, services, registrations }: AgentRouteDeps): Hono {
  const app = new Hono();
  app.put('/agent/service/register', async (context) => {
    const definition = parseConsulService(await readJson(context));
    const replaces = readFlag(context, 'replace-existing-checks');
    await services.register(() => {
      const previous = replaces ? undefined : registrations.findByAlias(definition.id);
      const checks = previous === undefined ? [] : fromRequest(previous.request).definition.checks;
      return { definition: withChecks({ ...definition, checks }, definition.checks), isProtected: isTrusted(context) };
    });
    // Consul models maintenance mode as a check, so replacing the checks also ends maintenance.
    const replaced = replaces && registrations.findByAlias(definition.id);
    if (replaced) agent.setMaintenance(fullName(replaced.service), false);
    await waitForStore(agent);
    assertNotDenied(agent, definition.name);
    return context.body(null);
  });
  app.put('/agent/service/deregister/:id{.+}', async (context) => {
    await deregister(fullName(services.find(context.req.param('id')).service), agent, registrations);
    await waitForStore(agent);
    return context.body(null);
  });
  app.put('/agent/service/maintenance/:id{.+}', async (context) => {
    const { service } = services.find(context.req.param('id'));
    agent.setMaintenance(fullName(service), readEnableParam(context), readReason(context));
    await waitForStore(agent);
    return context.body(null);
  });
  app.put('/agent/reload', async (context) => {
    await agent.reload();
    await waitForStore(agent);
    const errors = [...agent.definitionErrors(), ...agent.writes.denials.values()];
    if (errors.length === 0) return context.body(null);
    // An error may quote the file.
    const details = isLocal(context) ? `:\n${errors.slice(0, ERRORS_SHOWN_MAX).join('\n')}` : "; see the agent's log";
    throw new RequestError(500, `some definitions were not loaded${details}`);
  });
  return app;
}

function withContentHash(view: object): { ContentHash: string } {
  return { ...view, ContentHash: createHash('sha256').update(JSON.stringify(view)).digest('hex').slice(0, 16) };
}

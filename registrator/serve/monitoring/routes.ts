/**
 * The agent's HTTP endpoints: health, readiness, metrics, services, heartbeats and maintenance.
 */

import { Hono } from 'hono';
import { describeHolds, formatHoldMetrics, type HoldStatus } from '../../../client/catalog/report.ts';
import type { Freshness } from '../../../client/mirror/freshness.ts';
import {
  describeStaleReaders,
  formatFreshnessMetrics,
  isVerbose,
  type Readers,
  reportHealth,
} from '../../../client/mirror/report.ts';
import { REPORTED_FAILURE_MESSAGE } from '../../../health-checks/heartbeats.ts';
import type { RunningAgent } from '../../agent/agent.ts';
import { waitForStore } from '../../agent/store-wait.ts';
import { viewService } from '../http/check-output.ts';
import { type ComponentCounters, createAgentMetrics } from './metrics.ts';

/** Maximum length of the reason in a heartbeat. */
const REASON_CHARS_MAX = 1_000;

export interface MonitoringSources extends ComponentCounters {
  readonly readers?: (() => Readers) | undefined;
  readonly catalogWarning?: () => string | undefined;
  readonly holds?: (() => readonly HoldStatus[]) | undefined;
}

/** Kubernetes needs its own message, because the message for other stale readers refers to the store. */
function describeKubernetes(freshness: Freshness | undefined): string | undefined {
  return freshness?.state === 'stale' ? `kubernetes is stale: ${freshness.reason}` : undefined;
}

export function createMonitoringRoutes(
  agent: RunningAgent,
  { readers = () => ({}), holds = () => [], catalogWarning, ...counts }: MonitoringSources = {},
): Hono {
  let ready = false;
  void agent.ready.then(() => {
    ready = true;
  });
  const app = new Hono();
  const metrics = createAgentMetrics(agent, counts);
  app.get('/health', (context) => {
    const { url } = context.req;
    const held = holds();
    const { kubernetes, ...storeReaders } = readers();
    const warning =
      [describeKubernetes(kubernetes), describeStaleReaders(storeReaders), describeHolds(held), catalogWarning?.()]
        .filter(Boolean)
        .join('. ') || undefined;
    if (isVerbose(url))
      return context.json({ ...reportHealth(url, readers(), warning), ...(held.length > 0 && { holds: held }) });
    return context.text(warning === undefined ? 'ok\n' : `ok\nwarning: ${warning}\n`);
  });
  app.get('/ready', (context) => {
    const denials = [...agent.writes.denials.values()];
    // With Kubernetes, denials are only warnings: anyone can annotate a Service, and an unready replica would block
    // eviction of the other replica.
    const warnings = counts.kubernetes === undefined ? [] : denials.splice(0);
    const failure = agent.writes.trouble || denials.join('\n');
    const { length: errors } = agent.definitionErrors();
    if (errors > 0) warnings.push(`invalid service definitions: ${errors}; see the agent's log`);
    if (ready && failure === '')
      return context.text(`ready\n${warnings.map((warning) => `warning: ${warning}\n`).join('')}`);
    const reason = failure || describeKubernetes(readers().kubernetes) || 'not all services are registered yet';
    return context.text(`${reason}\n`, 503);
  });
  app.get('/metrics', async (context) => {
    const text = `${await metrics.metrics()}\n${formatFreshnessMetrics(readers())}${formatHoldMetrics(holds())}`;
    return context.body(text, 200, { 'content-type': metrics.contentType });
  });
  app.get('/services', (context) => {
    const services = [...agent.services().values()].map((service) => viewService(context, service));
    return context.json(services.map(({ checks: _checks, ...service }) => service));
  });
  if (counts.kubernetes !== undefined) {
    // A change made here would affect only this replica.
    return app.on(['PUT', 'DELETE'], '/services/*', (context) =>
      context.text('not supported with --kubernetes; use rosterctl service drain\n', 409),
    );
  }
  app.put('/services/:name/:id/:word{pass|fail|maintenance}', async (context) => {
    const { name, id, word } = context.req.param();
    const service = `${name}/${id}`;
    if (!agent.services().has(service)) return context.text(`service ${service} not found\n`, 404);
    const reason = (context.req.query('reason') ?? '').slice(0, REASON_CHARS_MAX);
    if (word === 'maintenance') agent.setMaintenance(service, true);
    else agent.heartbeat(service, word === 'pass' ? '' : reason || REPORTED_FAILURE_MESSAGE);
    return context.text('ok\n', word === 'pass' || (await waitForStore(agent, name)) ? 200 : 202);
  });
  app.delete('/services/:name/:id/maintenance', (context) => {
    const { name, id } = context.req.param();
    return agent.setMaintenance(`${name}/${id}`, false)
      ? context.text('ok\n')
      : context.text(`service ${name}/${id} not found\n`, 404);
  });
  return app;
}

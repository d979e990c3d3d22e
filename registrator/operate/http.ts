/**
 * The agent's HTTP endpoints: health, readiness, metrics, services, heartbeats and maintenance. They need no token by
 * default, so the default address is loopback.
 */
import { Hono } from 'hono';
import type { RunningAgent } from '../agent.ts';
import { agentMetrics, type ServerCounts } from './metrics.ts';

/** Limit on the reason in a heartbeat, in characters. */
const REASON_CHARS_MAX = 1_000;

export function endpoints(agent: RunningAgent, counts?: ServerCounts): Hono {
  let ready = false;
  void agent.ready.then(() => {
    ready = true;
  });
  const app = new Hono();
  const metrics = agentMetrics(agent, counts);
  app.get('/health', (context) => context.text('ok\n'));
  app.get('/ready', (context) => {
    const { trouble } = agent.writes;
    if (ready && trouble === '') return context.text('ready\n');
    return context.text(`${trouble === '' ? 'not all services are registered yet' : trouble}\n`, 503);
  });
  app.get('/metrics', async (context) => {
    return context.body(await metrics.metrics(), 200, { 'content-type': metrics.contentType });
  });
  app.get('/services', (context) => {
    return context.json([...agent.services().values()].map(({ checks: _checks, ...service }) => service));
  });
  app.put('/services/:name/:id/:word{pass|fail|maintenance}', (context) => {
    const { name, id, word } = context.req.param();
    const service = `${name}/${id}`;
    if (!agent.services().has(service)) return context.text(`no service ${service}\n`, 404);
    const reason = (context.req.query('reason') ?? '').slice(0, REASON_CHARS_MAX);
    if (word === 'maintenance') agent.maintain(service, true);
    else agent.heartbeat(service, word === 'pass' ? '' : reason || 'the service reported a failure');
    return context.text('ok\n');
  });
  app.delete('/services/:name/:id/maintenance', (context) => {
    const { name, id } = context.req.param();
    return agent.maintain(`${name}/${id}`, false)
      ? context.text('ok\n')
      : context.text(`no service ${name}/${id}\n`, 404);
  });
  return app;
}

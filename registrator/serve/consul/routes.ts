/**
 * The part of Consul's agent API that registers services and reports their health. gliderlabs/registrator and other
 * tools that register with a local Consul agent work unchanged. Discovery endpoints are served elsewhere.
 */
import { Hono } from 'hono';
import type { RunningAgent } from '../../agent/agent.ts';
import { Refusal } from '../../request-error.ts';
import type { ApiSources } from '../../sources/api/sources.ts';
import { checkRoutes } from './agent/check-routes.ts';
import { LocalServices } from './agent/local-services.ts';
import type { AgentParts } from './agent/parts.ts';
import { selfRoutes } from './agent/self-routes.ts';
import { serviceRoutes } from './agent/service-routes.ts';

/** Mutating endpoints. As in Consul, they accept only PUT. */
const CHANGES = [
  '/agent/service/register',
  '/agent/service/:word{deregister|maintenance}/*',
  '/agent/check/*',
  '/agent/maintenance',
  '/agent/reload',
];

export function consulRoutes(
  agent: RunningAgent,
  sources: ApiSources,
  shared: Pick<AgentParts, 'waits' | 'hasLeader' | 'listMembers' | 'dnsAddress'>,
): Hono {
  const app = new Hono().basePath('/v1');
  const parts = { agent, ...sources, services: new LocalServices(agent, sources), ...shared };
  app.onError((error, context) => {
    if (error instanceof Refusal) return context.text(error.message, error.status);
    throw error;
  });
  app.on(['GET', 'POST', 'DELETE'], CHANGES, (context) =>
    context.text(`method ${context.req.method} not allowed`, 405, { allow: 'PUT' }),
  );
  app.route('/', selfRoutes(parts));
  app.route('/', serviceRoutes(parts));
  app.route('/', checkRoutes(parts));
  return app;
}

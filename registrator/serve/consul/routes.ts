/**
 * The part of Consul's agent API that registers services and reports their health. gliderlabs/registrator and other
 * tools that register with a local Consul agent work unchanged. Discovery endpoints are served elsewhere.
 */
import { Hono } from 'hono';
import type { RunningAgent } from '../../agent/agent.ts';
import { RequestError } from '../../request-error.ts';
import type { ApiSources } from '../../sources/api/sources.ts';
import { createCheckRoutes } from './agent/check-routes.ts';
import { LocalServices } from './agent/local-services.ts';
import type { AgentRouteDeps } from './agent/route-helpers.ts';
import { createSelfRoutes } from './agent/self-routes.ts';
import { createAgentServiceRoutes } from './agent/service-routes.ts';

/** Mutating endpoints. As in Consul, they accept only PUT. */
const MUTATING_PATHS = [
  '/agent/service/register',
  '/agent/service/:word{deregister|maintenance}/*',
  '/agent/check/*',
  '/agent/maintenance',
  '/agent/reload',
];

export function createConsulRoutes(
  agent: RunningAgent,
  sources: ApiSources,
  shared: Pick<AgentRouteDeps, 'waits' | 'hasLeader' | 'listMembers' | 'dnsAddress'>,
): Hono {
  const app = new Hono().basePath('/v1');
  const parts = { agent, ...sources, services: new LocalServices(agent, sources), ...shared };
  app.onError((error, context) => {
    if (error instanceof RequestError) return context.text(error.message, error.status);
    throw error;
  });
  app.on(['GET', 'POST', 'DELETE'], MUTATING_PATHS, (context) =>
    context.text(`method ${context.req.method} not allowed`, 405, { allow: 'PUT' }),
  );
  app.route('/', createSelfRoutes(parts));
  app.route('/', createAgentServiceRoutes(parts));
  app.route('/', createCheckRoutes(parts));
  return app;
}

/**
 * Handles Consul API requests that this agent does not support. The status is not 404, which Consul clients interpret
 * as "no such key" or "no such service".
 */
import { Hono } from 'hono';

const CATALOG_PATH_PATTERN = /^\/v1\/(?:catalog|health)\//;
const KV_PATH_PATTERN = /^\/v1\/(?:kv|session|txn)(?:\/|$)/;

/** Catch-all routes, to be mounted last. `hasCatalog` is true if the agent tracks services on other hosts. */
export function createUnavailableRoutes(hasCatalog: boolean): Hono {
  const app = new Hono().basePath('/v1');
  // Consul's response when no prepared queries are defined.
  app.get('/query', (context) => context.json([]));
  app.all('/acl/*', (context) => context.text('ACL support disabled', 401));
  app.all('/*', (context) => {
    const { method, path } = context.req;
    return context.text(`${method} ${path}: ${explainUnavailable(path, hasCatalog)}`, 501);
  });
  return app;
}

function explainUnavailable(path: string, hasCatalog: boolean): string {
  if (CATALOG_PATH_PATTERN.test(path) && !hasCatalog) {
    return 'this agent has no service catalog; start it with --layout json and an etcd v3 store';
  }
  if (KV_PATH_PATTERN.test(path))
    return 'the KV API is not enabled on this agent; start it with --consul-kv PREFIX and an etcd v3 store';
  if (path.startsWith('/v1/agent/force-leave/')) return 'remove a failed node with "rosterctl node forget"';
  return 'this Consul API endpoint is not supported';
}

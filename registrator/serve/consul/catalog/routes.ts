/** The read endpoints under `/v1/catalog/` and `/v1/health/`. */
import { Hono } from 'hono';
import { Refusal } from '../../../request-error.ts';
import { datacenterOf } from '../protocol/datacenter.ts';
import { consulJson } from '../protocol/views.ts';
import { ENDPOINTS } from './queries.ts';
import { type CatalogParts, Responder } from './responder.ts';

export function catalogRoutes(parts: CatalogParts): Hono {
  const app = new Hono().basePath('/v1');
  const responder = new Responder(parts);
  app.get('/catalog/datacenters', (context) => consulJson(context, [datacenterOf(context)]));
  for (const [path, endpoint] of Object.entries(ENDPOINTS)) {
    const { subject } = endpoint;
    if (subject !== undefined) app.get(`${path}/`, (context) => context.text(`Missing ${subject}`, 400));
    app.get(subject === undefined ? path : `${path}/:name`, (context) =>
      responder.respond(context, endpoint, context.req.param('name') ?? '').catch((error: unknown) => {
        if (error instanceof Refusal) return context.text(error.message, error.status);
        throw error;
      }),
    );
  }
  return app;
}

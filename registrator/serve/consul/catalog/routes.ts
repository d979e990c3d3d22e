/** The read endpoints under `/v1/catalog/` and `/v1/health/`. */
import { Hono } from 'hono';
import { RequestError } from '../../../request-error.ts';
import { getDatacenter } from '../protocol/datacenter.ts';
import { consulJson } from '../protocol/views.ts';
import { ENDPOINTS } from './queries.ts';
import { CatalogResponder, type CatalogRouteDeps } from './responder.ts';

export function createCatalogRoutes(deps: CatalogRouteDeps): Hono {
  const app = new Hono().basePath('/v1');
  const responder = new CatalogResponder(deps);
  app.get('/catalog/datacenters', (context) => consulJson(context, [getDatacenter(context)]));
  for (const [path, endpoint] of Object.entries(ENDPOINTS)) {
    const { subject } = endpoint;
    if (subject !== undefined) app.get(`${path}/`, (context) => context.text(`Missing ${subject}`, 400));
    app.get(subject === undefined ? path : `${path}/:name`, (context) =>
      responder.respond(context, endpoint, context.req.param('name') ?? '').catch((error: unknown) => {
        if (error instanceof RequestError) return context.text(error.message, error.status);
        throw error;
      }),
    );
  }
  return app;
}

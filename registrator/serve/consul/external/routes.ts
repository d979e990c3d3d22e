/** `/v1/catalog/register` and `/v1/catalog/deregister`: nodes and services without an agent, such as a hosted database. */
import { Hono } from 'hono';
import { RosterError } from '../../../../core/errors.ts';
import { RequestError } from '../../../request-error.ts';
import { consulJson } from '../protocol/views.ts';
import { readDeregistration, readRegistration } from './request.ts';
import { ExternalWriter, type ExternalWriterDeps } from './writer.ts';

export function createExternalRoutes(deps: ExternalWriterDeps): Hono {
  const app = new Hono().basePath('/v1');
  const writer = new ExternalWriter(deps);
  app.onError((error, context) => {
    if (error instanceof RequestError) return context.text(error.message, error.status);
    if (error instanceof RosterError) return context.text(error.message, 500);
    throw error;
  });
  app.put('/catalog/register', async (context) => {
    const request = await readRegistration(context);
    await writer.update(context, request.node, (draft) => draft.register(request));
    return consulJson(context, true);
  });
  app.put('/catalog/deregister', async (context) => {
    const request = await readDeregistration(context);
    await writer.update(context, request.node, (draft) => {
      if (!request.serviceid && !request.checkid && deps.nodes.get(request.node)?.isAlive === false) {
        throw new RequestError(
          409,
          `node ${draft.name} belongs to a failed agent; remove it with "rosterctl node forget"`,
        );
      }
      draft.deregister(request);
    });
    return consulJson(context, true);
  });
  for (const path of ['/catalog/register', '/catalog/deregister']) {
    app.all(path, (context) => context.text(`method ${context.req.method} not allowed`, 405, { allow: 'PUT' }));
  }
  return app;
}

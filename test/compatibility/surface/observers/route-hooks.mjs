/**
 * Module hooks that make every Hono app respond to an `x-list-routes` header with its route table. Hono is bundled, so
 * its source is the only place that all versions have in common.
 */
const DISPATCH = '#dispatch(request, executionCtx, env, method) {';
/** Like Hono's own route inspector, unwraps the handlers of mounted apps and recognizes middleware by its `next`. */
const LIST_ROUTES = `if (request.headers.has('x-list-routes')) {
  const isMiddleware = (fn) => (fn.__COMPOSED_HANDLER ? isMiddleware(fn.__COMPOSED_HANDLER) : fn.length > 1);
  return Response.json(this.routes.filter(({ handler }) => !isMiddleware(handler)));
}`;

export async function load(url, context, nextLoad) {
  const loaded = await nextLoad(url, context);
  if (loaded.format !== 'module') return loaded;
  return { ...loaded, source: String(loaded.source).replace(DISPATCH, DISPATCH + LIST_ROUTES) };
}

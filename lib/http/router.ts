/** Routes a few read-only endpoints, such as /health and /metrics, for processes that need no web framework. */
import type { IncomingMessage, RequestListener } from 'node:http';

export interface Reply {
  readonly status?: number;
  readonly type: string;
  readonly body: string;
}

export function json(value: object, status = 200): Reply {
  return { status, type: 'application/json', body: `${JSON.stringify(value)}\n` };
}

type Handler = (url: string, request: IncomingMessage) => Reply | Promise<Reply>;

/** Selects a route by path, for any method. The route gets the URL with its query. */
export function createRouter(routes: Record<string, Handler>): RequestListener {
  const notFound = json({ error: `not found; available endpoints: ${Object.keys(routes).join(', ')}` }, 404);
  const dispatch = async (request: IncomingMessage): Promise<Reply> => {
    const { url = '/' } = request;
    return routes[url.split('?')[0]!]?.(url, request) ?? notFound;
  };
  return (request, response) => {
    dispatch(request).then(
      ({ status = 200, type, body }) => response.writeHead(status, { 'content-type': type }).end(body),
      (error: unknown) => response.writeHead(500).end(`${String(error)}\n`),
    );
  };
}

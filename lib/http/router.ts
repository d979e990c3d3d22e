/** Routes a few read-only endpoints, such as /health and /metrics, for processes that need no web framework. */
import type { RequestListener } from 'node:http';

export interface Reply {
  readonly status?: number;
  readonly type: string;
  readonly body: string;
}

export function json(value: object, status = 200): Reply {
  return { status, type: 'application/json', body: `${JSON.stringify(value)}\n` };
}

/** Selects a route by path, for any method. The route gets the URL with its query. */
export function createRouter(routes: Record<string, (url: string) => Reply | Promise<Reply>>): RequestListener {
  const notFound = json({ error: `not found; available endpoints: ${Object.keys(routes).join(', ')}` }, 404);
  const dispatch = async (url: string): Promise<Reply> => routes[url.split('?')[0]!]?.(url) ?? notFound;
  return ({ url = '/' }, response) => {
    dispatch(url).then(
      ({ status = 200, type, body }) => response.writeHead(status, { 'content-type': type }).end(body),
      (error: unknown) => response.writeHead(500).end(`${String(error)}\n`),
    );
  };
}

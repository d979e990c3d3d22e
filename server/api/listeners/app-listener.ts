import type { IncomingMessage, RequestListener } from 'node:http';
import { getRequestListener } from '@hono/node-server';
import type { Hono } from 'hono';

/** The path of a key that has a backslash or an encoded dot. The adapter rejects some of these as path traversal. */
const UNUSUAL_KEY_PATH = /^\/kv\/[^?]*?(?:\\|%2e)[^?]*/i;

/** Serves `app` over HTTP/1.1. Keys may contain any bytes, so the app reads them from the target as it was sent. */
export function createAppListener(app: Hono): RequestListener {
  const targets = new WeakMap<object, string>();
  const listener = getRequestListener(
    (request, environment) => {
      const target = targets.get(environment.incoming);
      if (target !== undefined) (environment.incoming as IncomingMessage).url = target;
      return app.fetch(request, environment);
    },
    { overrideGlobalObjects: false },
  );
  return (request, response) => {
    const { url = '' } = request;
    if (UNUSUAL_KEY_PATH.test(url)) {
      targets.set(request, url);
      request.url = url.replace(UNUSUAL_KEY_PATH, '/kv/');
    }
    void listener(request, response);
  };
}

/** An HTTP app composed of features. Each feature adds its own routes, and the app has no knowledge of them. */
import { Hono } from 'hono';
import { getPath } from 'hono/utils/url';

/** Adds one feature's routes. The first feature that responds to a request wins. */
export type Feature = (app: Hono) => void;

/** Returns the path to route a request by, if it differs from the URL's path. */
export type PathReader = (request: Request, environment: unknown) => string | undefined;

export interface AppOptions {
  readonly features: readonly Feature[];
  /** The first reader that returns a path wins. */
  readonly paths?: readonly PathReader[];
  /** Called when a request fails unexpectedly, which is a bug. */
  readonly onBug: (error: Error) => void;
}

export function createApp({ features, paths = [], onBug }: AppOptions): Hono {
  const app = new Hono({
    getPath(request, options) {
      for (const read of paths) {
        const path = read(request, options?.env);
        if (path !== undefined) return path;
      }
      return getPath(request);
    },
  });
  app.onError((error, c) => {
    onBug(error);
    return c.text('internal error\n', 500);
  });
  for (const add of features) add(app);
  return app;
}

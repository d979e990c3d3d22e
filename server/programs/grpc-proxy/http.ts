/** The proxy's HTTP endpoints for metrics and health. Only members serve the JSON gateway. */
import { Hono } from 'hono';
import type { Registry } from 'prom-client';
import { isCrossOriginPage } from '../../api/http/browser-origin.ts';
import type { ClientApps } from '../../api/listeners/client-listeners.ts';
import { scrape } from '../../api/monitoring/scrape.ts';
import { ETCD_VERSION } from '../../config/version.ts';

/** `health` resolves to the reason the store is unavailable, or '' if it is healthy. */
export function createProxyApps(
  metrics: Registry,
  health: () => Promise<string>,
  onBug: (error: Error) => void,
): ClientApps {
  const app = new Hono();
  app.onError((error, c) => {
    onBug(error);
    return c.text('internal error\n', 500);
  });
  app.use(async (c, next) => (isCrossOriginPage(c) ? c.text('cross-origin requests are not allowed\n', 403) : next()));
  for (const path of ['/metrics', '/proxy/metrics']) {
    app.get(path, async (c) => c.text(await scrape(metrics), 200, { 'Content-Type': metrics.contentType }));
  }
  for (const path of ['/health', '/proxy/health']) {
    app.get(path, async (c) => {
      const reason = await health();
      if (reason === '') return c.json({ health: 'true', reason });
      return c.json({ health: 'false', reason }, 503);
    });
  }
  app.get('/version', (c) => c.json({ etcdserver: ETCD_VERSION, etcdcluster: 'not_decided' }));
  return { client: app, monitoring: app };
}

import { expect, it, onTestFinished } from 'vitest';
import { listenHttp } from '../../../lib/http/listener.ts';
import { createRouter, json } from '../../../lib/http/router.ts';

it('routes by path, lists its routes in a 404, and survives a route that throws', async () => {
  const router = createRouter({
    '/ready': (url) => json({ url }, 503),
    '/metrics': () => {
      throw new Error('broken');
    },
  });
  const listener = await listenHttp(router, { host: '127.0.0.1', port: 0 });
  onTestFinished(() => listener.close());
  const get = async (path: string) => {
    const response = await fetch(`http://127.0.0.1:${listener.port}${path}`);
    return [response.status, await response.text()];
  };
  expect(await get('/metrics')).toEqual([500, 'Error: broken\n']);
  expect(await get('/ready?verbose')).toEqual([503, '{"url":"/ready?verbose"}\n']);
  expect(await get('/')).toEqual([404, '{"error":"not found; available endpoints: /ready, /metrics"}\n']);
});

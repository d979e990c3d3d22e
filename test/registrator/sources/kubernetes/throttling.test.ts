import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { API_LIMITS, ApiClient } from '../../../../registrator/sources/kubernetes/api/client.ts';
import { KubeCredentials } from '../../../../registrator/sources/kubernetes/api/credentials.ts';
import { Reflector } from '../../../../registrator/sources/kubernetes/api/reflector.ts';
import { NODES } from '../../../../registrator/sources/kubernetes/api/resources.ts';
import { createTempDirFactory } from '../../../ctl/temp-dirs.ts';

type Responder = (response: ServerResponse) => void;

const createDirectory = createTempDirFactory();
const node = (name: string, resourceVersion = '1') => ({ metadata: { name, resourceVersion } });
const send =
  (...objects: object[]): Responder =>
  (response) =>
    response.end(objects.map((object) => `${JSON.stringify(object)}\n`).join(''));
const page = (name: string, next?: string) =>
  send({ metadata: { resourceVersion: '1', continue: next }, items: [node(name)] });
const throttle: Responder = (response) => response.writeHead(429, { 'retry-after': '1' }).end('Too many requests');

/** Starts an API server that uses the responders in order and leaves later requests pending. */
async function startApi(responders: Responder[], limits = API_LIMITS) {
  const requests: { what: string; atMs: number }[] = [];
  const server = createServer(({ url }, response) => {
    const query = new URL(url!, 'http://api').searchParams;
    const what = query.has('watch') ? `watch ${query.get('resourceVersion')}` : `page ${query.get('continue') ?? 1}`;
    requests.push({ what, atMs: performance.now() });
    responders.shift()?.(response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cluster = { server: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
  const config = {
    'current-context': 'c',
    contexts: [{ name: 'c', context: { cluster: 'c' } }],
    clusters: [{ name: 'c', cluster }],
  };
  const directory = await createDirectory({ config: JSON.stringify(config) });
  const api = new ApiClient(new KubeCredentials({ kubeconfig: `${directory}/config`, env: {} }), {
    ...limits,
    connectMs: 60_000,
  });
  onTestFinished(() => {
    api.close();
    server.close().closeAllConnections();
  });
  return { api, requests };
}

it('retries a throttled page and resumes a throttled watch after Retry-After', async () => {
  const events = send(
    { type: 'ADDED', object: node('c', '2') },
    { type: 'ERROR', object: { code: 429, message: 'busy' } },
  );
  const { api, requests } = await startApi([page('a', '2'), throttle, page('b'), throttle, events]);
  const reflector = new Reflector(api, NODES, { onChange() {}, onConfirmed() {}, onFailure() {} });
  const stop = new AbortController();
  const running = reflector.run(stop.signal);
  await expect.poll(() => requests.length).toBe(6);
  stop.abort();
  await running;
  expect(requests.map(({ what }) => what)).toEqual(['page 1', 'page 2', 'page 2', 'watch 1', 'watch 1', 'watch 2']);
  for (const retry of [2, 4, 5]) expect(requests[retry]!.atMs - requests[retry - 1]!.atMs).toBeGreaterThan(900);
  expect([...reflector.objects.keys()]).toEqual(['a', 'b', 'c']);
});

it('gives up on a request that stays throttled', async () => {
  const { api, requests } = await startApi([throttle, throttle], { ...API_LIMITS, throttledRetries: 1 });
  await expect(api.get('/api', {}, new AbortController().signal)).rejects.toMatchObject({ status: 429 });
  expect(requests).toHaveLength(2);
});

/**
 * Covers cases that the differential test does not generate: invalid requests, uncommon endpoints and blocking queries.
 */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { findPeer } from '../../../support/peers.ts';
import { STEPS } from './api-steps.ts';
import { type ConsulPair, startConsulPair } from './pair.ts';
import { fetchNormalized } from './responses.ts';

const consulBinary = findPeer('consul');

describe.skipIf(consulBinary === undefined)("Consul's API", () => {
  let pair: ConsulPair;

  beforeAll(async () => {
    pair = await startConsulPair(consulBinary!);
  });
  afterAll(() => pair?.stop());

  it.for(STEPS)(
    '$method $path $body',
    async ({ method, path, body, ignoredFields, expectedDifference: { why, ...own } = {} }) => {
      const request = {
        method,
        ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
      };
      const compare = async (): Promise<void> => {
        const consulResponse = await fetchNormalized(pair.consul, path, request, ignoredFields);
        const expected = { ...consulResponse, ...own };
        expect(await fetchNormalized(pair.agent, path, request, ignoredFields)).toEqual(expected);
        // Fail if a documented difference no longer exists.
        if (why !== undefined) expect(consulResponse).not.toEqual(expected);
      };
      // On both sides, a change takes a moment to become visible to other agents.
      if (method === 'GET') await vi.waitFor(compare, { timeout: 30_000 });
      else await compare();
    },
  );

  it('blocks a service query until the content hash changes', async () => {
    const send = (url: string, path: string, request: RequestInit = {}) =>
      fetch(`${url}/v1/agent/service/${path}`, request);
    const register = async (url: string, fields: object): Promise<void> => {
      const body = JSON.stringify({ Name: 'hashed', Port: 80, ...fields });
      expect((await send(url, 'register', { method: 'PUT', body })).status).toBe(200);
    };
    for (const url of [pair.consul, pair.agent]) {
      await register(url, {});
      const read = async (query = '') => {
        const response = await send(url, `hashed${query}`);
        const { ContentHash: hash, Tags: tags } = (await response.json()) as { ContentHash: string; Tags: string[] };
        expect(response.headers.get('x-consul-contenthash')).toBe(hash);
        return { hash, tags };
      };
      const before = await read();
      const changed = read(`?hash=${before.hash}&wait=2m`);
      await register(url, {});
      expect(await read()).toEqual(before);
      await register(url, { Tags: ['new'] });
      const after = await changed;
      expect(after.tags).toEqual(['new']);
      expect(after.hash).not.toBe(before.hash);
      expect(await read(`?hash=${before.hash}&wait=2m`)).toEqual(after);
    }
  });

  it("advances a service's index and wakes blocking queries only when that service changes", async () => {
    for (const url of [pair.consul, pair.agent]) {
      const read = async (path: string): Promise<{ index: number; size: number }> => {
        const response = await fetch(`${url}/v1/health/service/${path}`);
        const found = (await response.json()) as unknown[];
        return { index: Number(response.headers.get('x-consul-index')), size: found.length };
      };
      const put = (path: string, body = ''): Promise<Response> =>
        fetch(`${url}/v1/agent/service/${path}`, { method: 'PUT', body });
      /** Waits for `size` instances. Loops because Consul can wake a blocking query spuriously. */
      const waitForSize = async (path: string, { index }: { index: number }, size: number): ReturnType<typeof read> => {
        const next = await read(`${path}?index=${index}&wait=1m`);
        return next.size === size ? next : waitForSize(path, next, size);
      };
      const [web, before] = [await read('web'), await read('new')];
      const pendingAdd = waitForSize('new', before, 1);
      await put('register', JSON.stringify({ ID: 'h1:new:90', Name: 'new', Port: 90, Address: '10.0.0.7' }));
      const afterAdd = await pendingAdd;
      expect(afterAdd.index).toBeGreaterThan(before.index);
      const pendingRemove = waitForSize('new', afterAdd, 0);
      await put('deregister/h1:new:90');
      const afterRemove = await pendingRemove;
      expect(afterRemove.index).toBeGreaterThan(afterAdd.index);
      expect(await read('web')).toEqual(web);
    }
  });
});

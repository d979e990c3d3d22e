/**
 * Covers cases that the differential test does not generate: invalid requests, uncommon endpoints and blocking queries.
 */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { findPeer } from '../../../support/peers.ts';
import { answer } from './answers.ts';
import { STEPS } from './api-steps.ts';
import { type ConsulPair, startConsulPair } from './pair.ts';

const program = findPeer('consul');

describe.skipIf(program === undefined)("Consul's API", () => {
  let pair: ConsulPair;

  beforeAll(async () => {
    pair = await startConsulPair(program!);
  }, 120_000);
  afterAll(() => pair?.stop());

  it.for(STEPS)('$method $path $body', async ({ method, path, body, without, differs: { why, ...own } = {} }) => {
    const request = {
      method,
      ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
    };
    const compare = async (): Promise<void> => {
      const theirs = await answer(pair.consul, path, request, without);
      const expected = { ...theirs, ...own };
      expect(await answer(pair.agent, path, request, without)).toEqual(expected);
      // Fail if a documented difference no longer exists.
      if (why !== undefined) expect(theirs).not.toEqual(expected);
    };
    // On both sides, a change takes a moment to become visible to other agents.
    if (method === 'GET') await vi.waitFor(compare, { timeout: 30_000 });
    else await compare();
  });

  it('blocks a service query until the content hash changes', async () => {
    const ask = (url: string, path: string, request: RequestInit = {}) =>
      fetch(`${url}/v1/agent/service/${path}`, request);
    const register = async (url: string, fields: object): Promise<void> => {
      const body = JSON.stringify({ Name: 'hashed', Port: 80, ...fields });
      expect((await ask(url, 'register', { method: 'PUT', body })).status).toBe(200);
    };
    for (const url of [pair.consul, pair.agent]) {
      await register(url, {});
      const read = async (query = '') => {
        const response = await ask(url, `hashed${query}`);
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
      const changed = async (path: string, { index }: { index: number }, size: number): ReturnType<typeof read> => {
        const next = await read(`${path}?index=${index}&wait=1m`);
        return next.size === size ? next : changed(path, next, size);
      };
      const [web, before] = [await read('web'), await read('new')];
      const appears = changed('new', before, 1);
      await put('register', JSON.stringify({ ID: 'h1:new:90', Name: 'new', Port: 90, Address: '10.0.0.7' }));
      const there = await appears;
      expect(there.index).toBeGreaterThan(before.index);
      const leaves = changed('new', there, 0);
      await put('deregister/h1:new:90');
      const gone = await leaves;
      expect(gone.index).toBeGreaterThan(there.index);
      expect(await read('web')).toEqual(web);
    }
  });
});

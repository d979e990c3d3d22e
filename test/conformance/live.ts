import { mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type ClientOptions, connect, key, prefix, type RosterClient } from '../../client/index.ts';
import { parseLayout } from '../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../registrator/service/service.ts';
import type { Store } from './client.ts';

const schema = z.object({
  port: z.coerce.number<string>().int(),
  debug: z.stringbool().default(false),
  db: z.object({ host: z.string(), user: z.string() }),
});

/** Conformance suite for live-updating configurations and services. */
export function liveSuite(startStore: () => Promise<Store>): void {
  let store: Store;
  let directory: string;
  const clients: RosterClient[] = [];
  const open = (options: Partial<ClientOptions> = {}): RosterClient => {
    const client = connect({ endpoints: [store.endpoint], timeoutMs: 30_000, dialTimeoutMs: 20_000, ...options });
    clients.push(client);
    return client;
  };
  beforeAll(async () => {
    store = await startStore();
  });
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-live-'));
  });
  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    await rm(directory, { recursive: true });
  });
  afterAll(() => store?.stop());

  describe('a configuration', () => {
    const prefixes = ['/config/common', '/config/web/'];
    const write = (client: RosterClient, values: Record<string, string>) =>
      client.transaction({ do: Object.entries(values).map(([name, value]) => key(`/config/${name}`).put(value)) });
    const initialValues = { 'common/port': '80', 'common/db/host': 'a', 'common/db/user': 'web', 'web/port': '8080' };
    beforeEach(async () => {
      const client = open();
      await client.transaction({ do: [prefix('/config/').delete()] });
      await write(client, { ...initialValues, 'website/port': 'of a neighbour' });
    });

    it('merges multiple layers into one typed object that updates atomically', async () => {
      const client = open();
      const config = await client.config(prefixes, { schema });
      expect({ value: config.value, source: config.source, problem: config.problem }).toEqual({
        value: { port: 8080, debug: false, db: { host: 'a', user: 'web' } },
        source: 'store',
        problem: undefined,
      });
      config.value.port satisfies number;
      const seen: unknown[] = [];
      const watching = (async () => {
        for await (const { port, db } of config) {
          seen.push([port, db.host]);
          if (seen.length === 3) break;
        }
      })();
      await expect.poll(() => seen).toHaveLength(1);
      await write(client, { 'common/db/host': 'b', 'web/port': '9090' });
      await expect.poll(() => seen).toHaveLength(2);
      await client.delete('/config/web/port');
      await watching;
      expect(seen).toEqual([
        [8080, 'a'],
        [9090, 'b'],
        [80, 'b'],
      ]);
    });

    it('keeps its last value while the keys are invalid, and names the invalid key', async () => {
      const client = open();
      const config = await client.config(prefixes, { schema });
      const problems: string[] = [];
      const values: number[] = [];
      config.on('problem', ({ message }) => problems.push(message));
      config.on('change', ({ port }) => values.push(port));
      await write(client, { 'web/port': 'many', 'common/debug': 'true' });
      await expect.poll(() => problems).toHaveLength(1);
      expect(problems[0]).toMatch(/^invalid configuration: \/config\/web\/port: .*number/);
      expect({ value: config.value.debug, problem: config.problem?.message }).toEqual({
        value: false,
        problem: problems[0],
      });
      await write(client, { 'web/port': '1' });
      await expect.poll(() => values).toEqual([1]);
      expect({ debug: config.value.debug, problem: config.problem }).toEqual({ debug: true, problem: undefined });
      await write(client, { 'web/port': 'many' });
      await expect(client.config(prefixes, { schema })).rejects.toThrow('/config/web/port');
      await expect(client.config([])).rejects.toThrow('a configuration requires between 1 and 100 prefixes');
      await expect(client.config('a', { schema: {} as never })).rejects.toThrow('schema must be a Standard Schema');
    });

    it('starts from its snapshot while the store is unreachable, and resumes once it is back', async () => {
      const snapshot = join(directory, 'config.json');
      const client = open();
      const original = await client.config(prefixes, { schema, snapshot });
      original.on('problem', () => {});
      await write(client, { 'web/port': '2' });
      await expect.poll(() => readFile(snapshot, 'utf8')).toContain('"port": "2"');
      await write(client, { 'web/port': 'not valid, so not in the snapshot' });
      await expect.poll(() => original.problem).toBeDefined();
      expect((await stat(snapshot)).mode & 0o777).toBe(0o600);
      await write(client, { 'web/port': '3' });
      await expect.poll(() => readFile(snapshot, 'utf8')).toContain('"port": "3"');
      await store.kill();
      let isDown = true;
      try {
        const shortTimeoutClient = open({ dialTimeoutMs: 300 });
        const config = await shortTimeoutClient.config(prefixes, { schema, snapshot });
        expect({ port: config.value.port, source: config.source, problem: config.problem }).toMatchObject({
          port: 3,
          source: 'snapshot',
          problem: { kind: 'unreachable' },
        });
        await expect(shortTimeoutClient.config(prefixes, { schema })).rejects.toMatchObject({ kind: 'unreachable' });
        await expect(shortTimeoutClient.config('other', { snapshot })).rejects.toThrow(
          'it was saved for different prefixes',
        );
        await store.start();
        isDown = false;
        await expect.poll(() => config.source).toBe('store');
        expect({ port: config.value.port, problem: config.problem }).toEqual({ port: 3, problem: undefined });
        await write(client, { 'web/port': '4' });
        await expect.poll(() => config.value.port).toBe(4);
      } finally {
        if (isDown) await store.start();
      }
    });
  });

  describe('a service', () => {
    const registration = (name: string, id: string, overrides: Partial<AgentService> = {}): AgentService => ({
      name,
      id,
      ip: '10.0.0.1',
      port: 80,
      protocol: 'tcp',
      state: 'up',
      tags: [],
      attrs: {},
      origin: 'test',
      ...overrides,
    });
    const register = (client: RosterClient, layout: string, ...services: AgentService[]) => {
      const pairs = services.map((service) => parseLayout(layout).toKeyValue(service)!);
      return client.transaction({ do: pairs.map(({ key: name, value }) => key(name).put(value)) });
    };

    it('merges instances from both agent layouts, with weights and zones', async () => {
      const client = open();
      const heavy = registration('web', 'a', { ip: '10.0.0.2', attrs: { zone: 'x', weight: '3' } });
      const zeroWeight = registration('web', 'b', { attrs: { zone: 'x', weight: '0' } });
      const failing = registration('web', 'c', { state: 'failing' });
      await register(client, 'address', heavy, registration('web', 'd', { ip: 'fd00::1' }), registration('other', 'e'));
      await register(client, 'json', heavy, zeroWeight, failing);
      const web = await client.resolve('web', { zone: 'x' });
      expect(web.value.map(({ id, address, weight }) => ({ id, address, weight }))).toEqual([
        { id: 'a', address: '10.0.0.2:80', weight: 3 },
        { id: 'd', address: '[fd00::1]:80', weight: 1 },
        { id: 'b', address: '10.0.0.1:80', weight: 0 },
      ]);
      const picks = (options?: Parameters<typeof web.pick>[0]) =>
        [...new Set(Array.from({ length: 100 }, () => web.pick(options).id))].sort();
      expect({ own: picks(), unknown: picks({ zone: 'y' }), retry: picks({ except: [heavy] }) }).toEqual({
        own: ['a'],
        unknown: ['a', 'd'],
        retry: ['d'],
      });
      expect(() => web.pick({ except: web.value })).toThrow('service web has no available instances');
      await client.delete('/services/web/d');
      await expect.poll(() => web.value.map(({ id }) => id)).toEqual(['a', 'b']);
    });

    it('temporarily holds its instances if more than half of them disappear at the same time', async () => {
      const client = open();
      const ids = ['a', 'b', 'c', 'd'];
      const snapshot = join(directory, 'api.json');
      await register(client, 'json', ...ids.map((id) => registration('api', id)));
      const api = await client.resolve('api', { keepMs: 1_500, snapshot });
      const state = () => api.value.map(({ id, held }) => (held ? `${id} held` : id));
      await register(client, 'json', registration('api', 'a', { state: 'draining' }));
      await expect.poll(state).toEqual(['b', 'c', 'd']);
      await client.delete('/catalog/api/', { prefix: true });
      await expect.poll(state).toEqual(['b held', 'c held', 'd held']);
      expect(await readFile(snapshot, 'utf8')).toContain('10.0.0.1');
      await expect.poll(state).toEqual([]);
    });

    it('starts from its snapshot while the store is unreachable', async () => {
      const snapshot = join(directory, 'db.json');
      await register(open(), 'address', registration('db', 'a'));
      await open().resolve('db', { snapshot });
      await expect.poll(() => readFile(snapshot, 'utf8').catch(() => '')).toContain('10.0.0.1:80');
      await store.kill();
      try {
        const db = await open({ dialTimeoutMs: 300 }).resolve('db', { snapshot });
        expect({ source: db.source, address: db.pick().address }).toEqual({
          source: 'snapshot',
          address: '10.0.0.1:80',
        });
      } finally {
        await store.start();
      }
    });
  });
}

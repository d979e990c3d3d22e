import type { Hono } from 'hono';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Catalog } from '../../../../registrator/catalog/catalog.ts';
import { NodeDirectory } from '../../../../registrator/catalog/nodes.ts';
import { createCatalogRoutes } from '../../../../registrator/serve/consul/catalog/routes.ts';
import { BlockingQueryLimiter } from '../../../../registrator/serve/consul/protocol/blocking-query-limiter.ts';
import { jsonPair, startMutableCatalog } from '../dns/fake-catalog.ts';

describe('Consul discovery API', () => {
  let catalog: Catalog;
  let change: (pair: [string, string]) => void;
  let app: Hono;

  beforeEach(async () => {
    ({ catalog, change } = await startMutableCatalog([
      jsonPair('shop', 'h1:shop:8080', { port: 8080, tags: ['v1', 'blue'], attrs: { zone: 'eu' }, weight: 3 }),
      jsonPair('shop', 'b', { ip: '10.0.0.8', tags: ['v1'], state: 'failing', addresses: { lan: '[fd00::1]:81' } }),
      jsonPair('db', 'a'),
    ]));
    const callers = { checkLocal: async () => {} };
    app = createCatalogRoutes({
      catalog,
      nodes: new NodeDirectory(catalog),
      waits: new BlockingQueryLimiter(),
      callers,
    });
  });
  afterEach(() => catalog.close());

  const get = async (path: string) => {
    const response = await app.request(`/v1/${path}`);
    expect(response.status).toBe(200);
    return { index: response.headers.get('x-consul-index'), body: (await response.json()) as unknown };
  };

  it('lists service names with their tags, and the instances of a service', async () => {
    expect((await get('catalog/services')).body).toEqual({ shop: ['v1', 'blue'], db: [] });
    expect((await get('catalog/service/shop?tag=blue')).body).toMatchObject([
      {
        Node: 'h1',
        ServiceID: 'h1:shop:8080',
        ServiceAddress: '10.0.0.7',
        ServicePort: 8080,
        ServiceMeta: { zone: 'eu' },
      },
    ]);
    expect((await get('catalog/service/none')).body).toEqual([]);
  });

  it('shows instance health and filters for passing instances', async () => {
    const node = { CheckID: 'serfHealth', Status: 'passing' };
    expect((await get('health/service/shop')).body).toMatchObject([
      {
        Service: { ID: 'b', Address: '10.0.0.8', TaggedAddresses: { lan: { Address: 'fd00::1', Port: 81 } } },
        Checks: [node, { Status: 'critical', Output: 'failing' }],
      },
      { Service: { ID: 'h1:shop:8080', Weights: { Passing: 3 } }, Checks: [node, { Status: 'passing' }] },
    ]);
    expect((await get('health/service/shop?passing')).body).toHaveLength(1);
    expect((await get('health/service/shop?passing=false')).body).toHaveLength(2);
  });

  it('blocks a query until the next change', async () => {
    const { index } = await get('health/service/db');
    const waiting = get(`health/service/db?index=${index}&wait=1m`);
    change(jsonPair('db', 'b', { ip: '10.0.0.9' }));
    const { index: next, body } = await waiting;
    expect(Number(next)).toBe(Number(index) + 1);
    expect(body).toHaveLength(2);
    // Index 0 and older indexes return immediately, and a blocking query times out if nothing changes.
    await get('health/service/db?index=0');
    expect((await get(`health/service/db?index=${index}`)).index).toBe(next);
    expect((await get(`health/service/db?index=${next}&wait=10ms`)).index).toBe(next);
  });

  it('preserves a higher index that the client got from another agent', async () => {
    const before = await get('health/service/db');
    const { index } = await get('health/service/shop');
    const changed = get(`health/service/shop?index=${index}&wait=1m`);
    change(jsonPair('shop', 'c', { ip: '10.0.0.9' }));
    const later = (await changed).index;
    expect(Number(later)).toBeGreaterThan(Number(before.index));
    expect((await get(`health/service/db?index=${later}&wait=10ms`)).index).toBe(later);
    // An index that the store has not reached must have come from a different store.
    expect((await get(`health/service/db?index=${Number(later) + 100}&wait=10ms`)).index).toBe(before.index);
  });

  it('wakes only the queries affected by a change', async () => {
    const paths = ['health/service/db', 'health/service/shop', 'health/service/new', 'catalog/services'];
    const completed: string[] = [];
    const index = async (path: string) => Number((await get(path)).index);
    const waiting = [];
    for (const path of [...paths, 'health/state/any']) {
      const before = await index(path);
      waiting.push(
        get(`${path}?index=${before}&wait=1m`).then(({ index }) => {
          expect(Number(index)).toBeGreaterThan(before);
          completed.push(path);
        }),
      );
    }
    change(jsonPair('db', 'a', { state: 'failing' }));
    await expect.poll(() => completed.toSorted()).toEqual(['health/service/db', 'health/state/any']);
    change(jsonPair('new', 'a'));
    await expect.poll(() => completed.slice(2).toSorted()).toEqual(['catalog/services', 'health/service/new']);
    change(jsonPair('shop', 'b', { port: 81 }));
    await Promise.all(waiting);
  });

  it('never returns a lower index after the last instance is removed', async () => {
    const waiting = get(`health/service/db?index=${(await get('health/service/db')).index}`);
    change(jsonPair('db', 'a', { state: 'failing' }));
    const { index: before } = await waiting;
    const removal = get(`health/service/db?index=${before}`);
    // Overwrite the only instance with an invalid value.
    change([jsonPair('db', 'a')[0], '']);
    const { index: after, body } = await removal;
    expect(body).toEqual([]);
    expect(Number(after)).toBeGreaterThan(Number(before));
    expect((await get('health/service/unknown')).index).toBe(after);
  });

  it('keeps the index of a service unchanged since startup when another service is removed', async () => {
    const { index } = await get('health/service/shop');
    const removal = get(`health/service/db?index=${(await get('health/service/db')).index}`);
    change([jsonPair('db', 'a')[0], '']);
    await removal;
    expect((await get('health/service/shop')).index).toBe(index);
  });

  it('shows nodes and all checks', async () => {
    expect((await get('catalog/nodes')).body).toMatchObject([
      { Node: '10.0.0.7' },
      { Node: '10.0.0.8' },
      { Node: 'h1' },
    ]);
    expect((await get('catalog/node/h1')).body).toMatchObject({
      Node: { Node: 'h1', Address: '10.0.0.7' },
      Services: { 'h1:shop:8080': { Service: 'shop' } },
    });
    expect((await get('catalog/node/none')).body).toBeNull();
    const checks = async (path: string) =>
      ((await get(path)).body as { Node: string; CheckID: string }[]).map(({ Node, CheckID }) => `${Node} ${CheckID}`);
    const failing = '10.0.0.8 service:b';
    expect(await checks('health/state/critical')).toEqual([failing]);
    expect(await checks('health/state/any')).toHaveLength(6);
    expect(await checks('health/node/10.0.0.8')).toEqual(['10.0.0.8 serfHealth', failing]);
    expect(await checks('health/checks/shop')).toEqual([failing, 'h1 service:h1:shop:8080']);
  });

  it('filters every list', async () => {
    const countMatches = async (path: string, filter: string) => {
      const { body } = await get(`${path}?filter=${encodeURIComponent(filter)}`);
      return Object.keys(body as object).length;
    };
    expect(await countMatches('catalog/services', 'ServiceTags contains blue')).toBe(1);
    expect(await countMatches('catalog/service/shop', 'ServiceMeta.zone == eu')).toBe(1);
    expect(await countMatches('catalog/nodes', 'Node == h1')).toBe(1);
    expect(await countMatches('health/service/shop', 'Checks.Status == critical')).toBe(1);
    expect(await countMatches('health/checks/shop', 'Status == passing')).toBe(1);
    expect(await countMatches('health/node/h1', 'CheckID != serfHealth')).toBe(1);
    expect(await countMatches('health/state/any', 'ServiceName == db')).toBe(1);
    const { body } = await get('catalog/node/h1?filter=Service+==+db');
    expect(body).toMatchObject({ Services: {} });
  });

  it("rejects invalid parameters with Consul's error messages", async () => {
    const cases: [string, number, string][] = [
      ['health/service/db?index=abc', 400, 'Invalid index'],
      ['health/service/db?index=-1', 400, 'Invalid index'],
      ['health/service/db?index=99999999999999999999', 400, 'Invalid index'],
      ['health/service/db?wait=2', 400, 'Invalid wait time'],
      ['health/service/db?passing=x', 400, 'Invalid value for ?passing'],
      ['health/service/', 400, 'Missing service name'],
      ['catalog/services?stale&consistent', 400, 'Cannot specify ?stale with ?consistent, conflicting semantics.'],
      ['catalog/services?dc=dc2', 500, 'No path to datacenter'],
      [
        'catalog/services?filter=Foo+==+1',
        500,
        'Failed to create boolean expression evaluator: Selector "Foo" is not valid',
      ],
    ];
    for (const [path, status, text] of cases) {
      const response = await app.request(`/v1/${path}`);
      expect([path, response.status, await response.text()]).toEqual([path, status, text]);
    }
  });
});

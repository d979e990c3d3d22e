import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { MARKERS_PREFIX } from '../../../../model/services/hold-marker.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { agentRecord, LEASE, livenessRecord, startFakeFleet, type Write } from './fake-fleet.ts';

const PATHS = [
  ...['', 'pretty', 'passing', 'tag=v1', 'node-meta=rack:a', 'filter=Service.Port==81'].map(
    (parameters) => `health/service/web?${parameters}`,
  ),
  'catalog/service/web?',
  ...['', 'pretty', 'node-meta=rack:a', 'filter=ServicePort==81', 'filter=NodeMeta.rack==a'].map(
    (parameters) => `catalog/services?${parameters}`,
  ),
];
const MARKER = { leases: { '/catalog/': LEASE.toString(16) }, fixedMs: 3_600_000, writer: 'h1', writtenMs: 1 };

const node = fc.constantFrom('h1', 'H1', 'h2');
const path = fc.constantFrom('web/a', 'web/b', 'web/c', 'Web/a', 'db/a');
const instance = fc.record(
  {
    ip: fc.constantFrom('10.0.0.2', '10.0.0.3'),
    port: fc.constantFrom(80, 81),
    node,
    state: fc.constantFrom('up', 'up', 'failing', 'draining'),
    tags: fc.subarray(['v1', 'é']),
    consul: fc.constant({ id: 'x', checks: [] }),
  },
  { requiredKeys: ['ip', 'port', 'node'] },
);
const details = fc.record({ address: fc.constant('10.0.0.9'), meta: fc.constantFrom({}, { rack: 'a' }) });
const register = fc.tuple(path, instance).map(([at, value]): Write[] => [
  [`/catalog/${at}`, value],
  [MARKERS_PREFIX + at, MARKER],
]);
const change = fc.oneof(
  { weight: 3, arbitrary: register },
  // An instance that expires while it has a marker is held.
  { weight: 2, arbitrary: path.map((at): Write[] => [[`/catalog/${at}`]]) },
  path.map((at): Write[] => [[MARKERS_PREFIX + at]]),
  fc.tuple(node, details).map((args) => [agentRecord(...args)]),
  fc.tuple(node, fc.boolean()).map((args) => [livenessRecord(...args)]),
);

it('responds with the same bytes as a first query, after any changes, holds and drains', async () => {
  let holds = 0;
  const property = fc.property(fc.array(change, { minLength: 15, maxLength: 20 }), async (changes) => {
    const fleet = await startFakeFleet();
    try {
      for (const [step, writes] of changes.entries()) {
        await fleet.write(...writes);
        holds += fleet.catalog.holds.length;
        for (const query of PATHS) {
          const [{ text }, { body }] = await Promise.all([fleet.get(query), fleet.get(`${query}&nonce=${step}`)]);
          expect(text, query).toBe(`${JSON.stringify(body, null, query.endsWith('pretty') ? 4 : undefined)}\n`);
        }
      }
    } finally {
      await fleet.close();
    }
  });
  await fc.assert(property, { numRuns: Math.max(4, scaleRuns(15)) });
  expect(holds).toBeGreaterThan(0);
});

it('encodes only the rows that have changed', async () => {
  const fleet = await startFakeFleet();
  onTestFinished(fleet.close);
  const put = (port: number): Write => [`/catalog/web/${port}`, { ip: '10.0.0.2', port, node: `h${port}` }];
  await fleet.write(put(1), put(3));
  await fleet.get('health/service/web');
  await fleet.write(put(2));
  const stringify = vi.spyOn(JSON, 'stringify');
  onTestFinished(() => stringify.mockRestore());
  expect((await fleet.get('health/service/web')).body).toHaveLength(3);
  expect(stringify.mock.calls.flatMap(([rows]) => rows?.[0]?.Service?.Port ?? [])).toEqual([2]);
});

it('reads only the services that have changed to list all services', async () => {
  const fleet = await startFakeFleet();
  onTestFinished(fleet.close);
  const put = (name: string, ...tags: string[]): Write => [`/catalog/${name}/1`, { ip: '10.0.0.2', port: 80, tags }];
  await fleet.write(put('web', 'a'), put('db', 'b'));
  await fleet.get('catalog/services');
  await fleet.write(put('web', 'c'));
  const read = vi.spyOn(fleet.catalog, 'instancesOf');
  expect((await fleet.get('catalog/services')).body).toMatchObject({ db: ['b'], web: ['c'] });
  expect(read.mock.calls.map(([name]) => name)).toEqual(['web']);
});

it('drops the tags of an expired instance that is held but not listed', async () => {
  const fleet = await startFakeFleet();
  onTestFinished(fleet.close);
  const put = (id: string, port: number, ...tags: string[]): Write[] => [
    [`/catalog/web/${id}`, { ip: '10.0.0.2', port, tags }],
    [`${MARKERS_PREFIX}web/${id}`, MARKER],
  ];
  await fleet.write(...put('a', 80), ...put('b', 81), ...put('c', 82, 'v1'));
  await fleet.write(...put('a', 80), ...put('b', 81), ...put('c', 82, 'v1'));
  const before = await fleet.get('catalog/services');
  await fleet.write(['/catalog/web/c']);
  const after = await fleet.get('catalog/services');
  expect([before.body.web, after.body.web]).toEqual([['v1'], []]);
  expect(fleet.catalog.instancesOf('web', ({ tags }) => tags.includes('v1'))).toMatchObject([{ held: true }]);
  expect(after.index).toBeGreaterThan(before.index);
});

import { beforeEach, describe, expect, it } from 'vitest';

/** Tests outlier detection and service search, based on the documents that agents write. */

/** Browser modules are imported dynamically because their types are not available to the tests. */
const loadFleet = (name: string) => import(`../../console/fleet/${name}.ts`);
const loadScreen = (name: string) => import(`../../console/screens/services/${name}.ts`);
const loadStore = (name: string) => import(`../../console/store/${name}.ts`);
const [
  { toPlainText: plain },
  { failures, markers, nodeRecords },
  { summarizeError },
  { mirror, services },
  { mirror: overrides },
  { searchServices: find },
  unlike,
] = await Promise.all([
  ...['phrase', 'records', 'summaries', 'services'].map(loadFleet),
  loadStore('overrides'),
  ...['search', 'outliers'].map(loadScreen),
]);
const { listCommonTraits, describeOutlier, classifyServices: sorted } = unlike;

interface ServiceEntry {
  readonly service: { readonly name: string };
}
interface Document {
  readonly attrs?: object;
  readonly [field: string]: unknown;
}

const toPairs = (documents: Readonly<Record<string, unknown>>) =>
  new Map(
    Object.entries(documents).map(([key, value]) => [
      key,
      { key, value: JSON.stringify(value), createRevision: 1, modRevision: 1, version: 1, lease: '7' },
    ]),
  );

/** Builds `n` instances on hosts `h1`, `h2`, ... in zones a and b. `fields[i]` overrides the fields of instance `i`. */
const service = (name: string, n: number, ...fields: readonly Document[]) =>
  Object.fromEntries(
    Array.from({ length: n }, (_, i) => {
      const { attrs, ...rest } = fields[i] ?? {};
      const common = { ip: `10.0.0.${i + 1}`, port: 80, state: 'up', weight: 10, tags: [name] };
      const zone = i % 2 === 0 ? 'a' : 'b';
      return [`/catalog/${name}/h${i + 1}:${name}:80`, { ...common, ...rest, attrs: { zone, ...attrs } }];
    }),
  );
const register = (...parts: readonly object[]) => {
  mirror.pairs.value = toPairs(Object.assign({}, ...parts));
};
const typicalServices = [service('x1', 2), service('x2', 2), service('x3', 4)];
const describeOutliers = (overrideAuthors = new Map()) =>
  sorted(services.value).unlike.map(
    (entry: ServiceEntry) => `${entry.service.name}: ${plain(describeOutlier(entry, overrideAuthors))}`,
  );

beforeEach(() => {
  for (const { state } of [mirror, failures, markers, nodeRecords, overrides]) state.value = 'ready';
  failures.pairs.value = new Map();
  overrides.pairs.value = new Map();
});

describe('outlier services', () => {
  it('are described by how they differ, worst first', () => {
    register(
      ...typicalServices,
      service('heavy', 3, { weight: 2 }),
      service('old', 3, { attrs: { version: '1' } }, { attrs: { version: '2' } }, { attrs: { version: '2' } }),
      service('single', 1),
      service('narrow', 2, {}, { attrs: { zone: 'a' } }),
      service('out', 2, { state: 'draining' }),
      service('down', 1, { state: 'failing' }),
      service('partly', 2, { state: 'failing' }),
    );
    const since = '2026-03-03T07:12:04.000Z';
    const checks = [{ check: 'tcp', since, output: 'connect ECONNREFUSED 10.0.0.1:80' }];
    failures.pairs.value = toPairs({ '/_roster/failures/down/h1:down:80': { since, checks } });
    const author = { time: new Date(since), name: 'ana@laptop', claimed: false, reason: 'new disk' };
    const [down, partly, out, ...rest] = describeOutliers(new Map([['out/h1:out:80', author]]));
    expect(down).toMatch(/^down: Down since .*, connection refused on port 80$/);
    expect(partly).toBe('partly: 1 of 2 unhealthy');
    expect(out).toMatch(/^out: 1 of 2 drained since .* \(ana\): “new disk”$/);
    expect(rest).toEqual([
      'old: 1 of 3 on version 1, the rest on 2',
      'heavy: Weight 2 on h1, 10 elsewhere',
      'narrow: All 2 instances are in zone a',
      'single: Only one instance',
    ]);
    expect(listCommonTraits(sorted(services.value).alike)).toEqual(['each in at least 2 zones', 'weight 10']);
  });

  it('exclude services whose traits are shared by most others', () => {
    register(service('a', 1), service('b', 1), service('c', 1));
    expect(describeOutliers()).toEqual([]);
    register(...['a', 'b', 'c'].map((name) => service(name, 2, {}, { attrs: { zone: 'a' } })));
    expect(describeOutliers()).toEqual([]);
  });

  it('tell a drain from a maintenance, and two instances on one node apart', () => {
    register(
      ...typicalServices,
      service('mixed', 2, { state: 'draining' }, { state: 'maintenance' }),
      service('shared', 3, { weight: 5, node: 'vm' }, { node: 'vm' }),
    );
    expect(describeOutliers(new Map())).toEqual([
      'mixed: 1 of 2 drained, 1 in maintenance',
      'shared: Weight 5 on h1:shared:80, 10 elsewhere',
    ]);
  });

  it("use a drained instance's configured weight rather than 0", () => {
    const attrs = { weight: '10' };
    register(...typicalServices, service('y', 2, { state: 'draining', weight: 0, attrs }, { attrs }));
    expect(services.value.at(-1).instances.map((instance: Document) => instance.weight)).toEqual([10, 10]);
  });
});

it('finds services that match all search terms, in any order', () => {
  register(service('shop', 3), service('search', 1));
  const search = (text: string) =>
    find(services.value, text).map((entry: ServiceEntry & { instances: unknown[] }) => [
      entry.service.name,
      entry.instances.length,
    ]);
  expect(search('H3')).toEqual([['shop', 1]]);
  expect(search('10.0.0.2 sho')).toEqual([['shop', 1]]);
  expect(search('h1')).toEqual([
    ['search', 1],
    ['shop', 1],
  ]);
  expect(search('shop')).toEqual([['shop', 0]]);
  expect(search('h1:search:80')).toEqual([['search', 1]]);
  expect(search('shop search')).toEqual([]);
});

it.each([
  ['echo no; exit 1: exit status 1: no such directive', 'no such directive'],
  [
    'nginx -t: exit status 1: nginx: [emerg] unknown directive "x" in /etc/nginx/a.conf:3\nnginx: failed',
    'unknown directive "x" in /etc/nginx/a.conf:3',
  ],
  [
    "haproxy -c: exit status 1: [NOTICE]   (7) : version\n[ALERT]    (7) : config : parsing [/tmp/.a.cfg:9] : unknown keyword 'x'.",
    "line 9: unknown keyword 'x'",
  ],
  ['no such file', 'no such file'],
])('shortens %j', (message, gist) => {
  expect(summarizeError(message)).toBe(gist);
});

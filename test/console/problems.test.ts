import { effect } from '@preact/signals';
import { beforeEach, expect, it } from 'vitest';
import { buildProcessKeys } from '../model/fleet/keys.ts';

/** Tests the problems that the console derives from the keys written by agents and renderers. */

/** Browser modules are imported dynamically because their types are not available to the tests. */
const importModule = (name: string) => import(`../../console/fleet/${name}.ts`);
const loadStore = (name: string) => import(`../../console/store/${name}.ts`);
const [
  { cluster },
  { toPlainText: plain },
  { problems, deferredProblems },
  { failures, markers, nodeRecords, reads },
  { mirror: registered, services },
  files,
] = await Promise.all(['members', 'phrase', 'problems', 'records', 'services', 'files'].map(importModule));
const templates = files.filesMirror;
const { mirror: overrides } = await loadStore('overrides');
const { state: connection } = await loadStore('live');
const { recordProblems } = await importModule('record-problems');
effect(() => {
  deferredProblems.value = recordProblems.value;
});

interface Problem {
  readonly title: string;
  readonly sentence: unknown;
}

const SINCE = '2026-03-03T07:12:04.000Z';

function populate(
  mirror: Record<'pairs' | 'state', { value: unknown }>,
  pairs: Readonly<Record<string, unknown>>,
): void {
  const entries = Object.entries(pairs).map(([key, value]): [string, object] => {
    const text = typeof value === 'string' ? value : JSON.stringify(value);
    return [key, { key, value: text, createRevision: 1, modRevision: 1, version: 1, lease: '7' }];
  });
  mirror.pairs.value = new Map(entries);
  mirror.state.value = 'ready';
}

const instance = (fields: object = {}) => ({ ip: '10.0.0.7', port: 80, state: 'up', tags: [], attrs: {}, ...fields });
const failure = (fields: object = {}) => ({
  since: SINCE,
  address: '10.0.0.7:80',
  agent: 'h1',
  host: 'host-1',
  checks: [{ check: 'tcp 10.0.0.7:80', since: SINCE, output: 'connection refused' }],
  ...fields,
});
const member = (name: string, fields: object = {}) => ({
  id: name,
  name,
  address: '',
  role: 'follower',
  reachable: true,
  silentSince: null,
  behind: 0,
  bytes: 1,
  diskMs: 1,
  upSeconds: 1,
  release: '',
  commit: '',
  ...fields,
});
const setMembers = (...members: readonly ReturnType<typeof member>[]) => {
  const answering = members.filter(({ reachable }) => reachable).length;
  const quorum = { accepts: answering >= 2, voters: 3, answering, needed: 2, since: null };
  cluster.value = {
    members,
    quorum,
    alarms: [],
    store: { keys: 0, bytes: 0, quota: 0, firstRevision: 1 },
    samples: [],
  };
};
const listSentences = () => problems.value.map(({ sentence }: Problem) => plain(sentence));

beforeEach(() => {
  for (const mirror of [registered, failures, markers, nodeRecords, overrides, reads, templates]) populate(mirror, {});
  setMembers(member('a', { role: 'leader' }), member('b'), member('c'));
});

it('reports no problems for a healthy service', () => {
  populate(registered, { '/catalog/geo/h1:geo:80': instance(), '/services/geo/h1:geo:80': '10.0.0.7:80' });
  expect(problems.value).toEqual([]);
  expect(services.value).toMatchObject([{ name: 'geo', instances: [{ node: 'h1', address: '10.0.0.7:80' }] }]);
});

it('reports a service that is used by a renderer but has no instances', () => {
  populate(nodeRecords, buildProcessKeys('lb', { role: 'renderer', uses: ['geo'] }));
  expect(problems.value).toMatchObject([
    { level: 'bad', title: 'geo has no instances', why: 'Templates on lb use it.' },
  ]);
});

it('reports a service whose weights are all 0', () => {
  populate(registered, { '/catalog/geo/a': instance({ weight: 0 }), '/catalog/geo/b': instance({ weight: 0 }) });
  expect(problems.value).toMatchObject([{ level: 'bad', title: 'geo receives no traffic' }]);
});

it('reports how long a service has been down and why', () => {
  populate(registered, { '/catalog/geo/h1:geo:80': instance({ state: 'failing' }) });
  populate(failures, { '/_roster/failures/geo/h1:geo:80': failure() });
  expect(problems.value).toMatchObject([
    { kind: 'service', level: 'bad', title: 'geo is down', why: 'tcp 10.0.0.7:80: connection refused' },
  ]);
  expect(listSentences()[0]).toMatch(/^geo has been down since .*\d\d:\d\d.*\.$/);
});

it("detects a failing instance whose only key is its agent's failure record", () => {
  populate(failures, { '/_roster/failures/geo/h1:geo:80': failure() });
  expect(problems.value).toMatchObject([{ title: 'geo is down' }]);
});

it('counts the unhealthy instances of a partially healthy service', () => {
  populate(registered, { '/catalog/geo/a': instance({ state: 'failing' }), '/catalog/geo/b': instance({ port: 81 }) });
  expect(problems.value).toMatchObject([{ level: 'warn', title: '1 of 2 geo instances is unhealthy' }]);
});

it('counts every failing service in the badge, even if it still has healthy instances', () => {
  const failing = instance({ state: 'failing' });
  populate(registered, {
    '/catalog/geo/a': failing,
    '/catalog/web/a': failing,
    '/catalog/web/b': instance({ port: 81 }),
  });
  expect(problems.value).toMatchObject([{ kind: 'service' }, { kind: 'service' }]);
});

it('reports an unreachable node first, with the services that lost instances', () => {
  populate(registered, { '/catalog/web/h1:web:80': instance() });
  populate(nodeRecords, {
    '/_roster/nodes/h2/agent': { role: 'agent', version: '0.5.0', instances: 2, services: { web: 1, geo: 1 } },
  });
  expect(problems.value).toMatchObject([
    { level: 'bad', title: 'Node h2 is unreachable', why: expect.stringContaining('It had 2 instances.') },
    { level: 'bad', title: 'geo has no healthy instances', why: 'Registrations from h2 expired.' },
    { level: 'warn', title: 'web has lost 1 of 2 instances' },
  ]);
});

it('does not treat instances as expired while their keys are loading or unreadable', () => {
  populate(markers, {
    '/_roster/holds/instances/geo/h2:geo:80': { leases: { '/services/': '7' }, writer: 'h2', writtenMs: 1 },
  });
  expect(problems.value).toMatchObject([{ title: 'geo has no healthy instances' }]);
  for (const state of ['reading', 'failed']) {
    registered.state.value = state;
    expect(problems.value).toEqual([]);
  }
});

it('ignores the marker of an instance that is registered under another prefix', () => {
  populate(markers, {
    '/_roster/holds/instances/geo/h2:geo:80': { leases: { '/staging/': '7' }, writer: 'h2', writtenMs: 1 },
  });
  expect(services.value).toEqual([]);
});

it('reports a held service and a stale reader', () => {
  const holds = [{ service: 'geo', instances: ['h2:geo:80'], since: SINCE }];
  const stale = [{ reader: 'keys', cause: 'permission denied' }];
  populate(markers, {
    '/_roster/holds/instances/geo/h2:geo:80': { leases: { '/services/': '7' }, writer: 'h2', writtenMs: 1 },
  });
  populate(nodeRecords, {
    '/_roster/nodes/lb-1/renderer': { role: 'renderer', version: '0.5.0', holds, stale },
    '/_roster/nodes/lb-1/renderer/alive': '',
  });
  expect(problems.value).toMatchObject([
    { title: 'geo is held', why: '1 of 1 instances expired, but still receive traffic from lb-1.' },
    { title: 'lb-1 is serving stale data', why: 'The keys reader has never been current: permission denied.' },
  ]);
});

it('orders problems by cluster, services and files, with warnings last', () => {
  const file = { resource: 'x', dest: '/etc/x.cfg', prefixes: [], reloads: 0, failedAt: SINCE, writtenAt: SINCE };
  populate(templates, {
    '/_roster/renderers/web-1/x': {
      ...file,
      state: 'failed',
      error: 'check: haproxy -c x.cfg: exit status 1: no server in geo',
    },
    '/_roster/renderers/web-2/x': { ...file, state: 'ok', onDisk: 'differs' },
  });
  populate(registered, { '/catalog/geo/a': instance({ state: 'failing' }) });
  setMembers(member('a'), member('b', { reachable: false }), member('c', { reachable: false }));
  expect(problems.value.map(({ title }: Problem) => title)).toEqual([
    'Cluster has lost quorum',
    'geo is down',
    'x.cfg on web-1 failed to update',
    'x.cfg on web-2 differs from the rendered output',
  ]);
  expect(listSentences()[0]).toBe('Cluster has lost quorum: only 1 of 3 members is reachable.');
  expect(problems.value[0].why).toContain('Start 1 of these members to restore quorum: b, c.');
  expect(problems.value[2].why).toBe('HAProxy rejected the file: no server in geo.');
  setMembers(member('a'), member('b'), member('c', { reachable: false }));
  expect(problems.value.map(({ title }: Problem) => title).slice(0, 3)).toEqual([
    'geo is down',
    'x.cfg on web-1 failed to update',
    'c is unreachable',
  ]);
});

it('reports invalid instance records and ignores invalid reports', () => {
  populate(registered, { '/catalog/geo/a': '{"ip":', '/services/other/b': '' });
  populate(failures, {
    '/_roster/failures/geo/a': '[]',
    '/_roster/failures/x': failure(),
    '/_roster/failures/y/z': 'no',
  });
  populate(reads, { '/_roster/reads/geo/a': { keys: 'all' } });
  expect(problems.value).toMatchObject([
    { level: 'warn', title: 'geo has an invalid record', why: '/catalog/geo/a: the value is not valid JSON' },
    { level: 'warn', title: 'other has an invalid record' },
  ]);
});

it.each([
  ['one service that had no instances', { reads: ['/services/'], services: { web: {} } }, ['web']],
  ['one service, within wider prefixes', { prefixes: ['/services', '/catalog'], services: { web: {} } }, ['web']],
  ['all services', { reads: ['/services/'], services: { web: {} }, otherServices: {} }, ['pay', 'web']],
  ['more services than it reports', { reads: ['/services/'], services: {}, servicesTruncated: true }, ['pay', 'web']],
  ['one instance key', { reads: ['/services/pay/a'], services: {} }, ['pay']],
  ['unreported services', { reads: ['/services/'] }, ['pay', 'web']],
])('attributes a file that reads %s only to the services that it uses', async (_, fields, used) => {
  const { readsPrefix, readsService } = await importModule('file-details');
  const report = { resource: 'x', dest: '/etc/x.cfg', prefixes: [], reloads: 0, state: 'ok', ...fields };
  populate(templates, { '/_roster/renderers/lb/x': report });
  const [file] = files.files.value;
  expect(['pay', 'web'].filter((name) => readsService(file, name))).toEqual(used);
  expect(['pay', 'web'].filter((name) => readsPrefix(file, `/services/${name}/a`))).toEqual(used);
});

it('names the members whose failed enrollments are unknown', async () => {
  const { explainUnknownEnrollments } = await importModule('enrollment');
  const explain = (unchecked: readonly string[]) => {
    cluster.value = { ...cluster.value, enrollment: { failures: [], unchecked } };
    return explainUnknownEnrollments();
  };
  expect(explain([])).toBe('');
  expect(explain(['b', 'c'])).toBe('Failed to check b and c for hosts that cannot enroll.');
});

it('claims nothing but the lost connection while the server is unreachable', () => {
  populate(registered, { '/catalog/geo/a': instance({ state: 'failing' }) });
  connection.value = 'reconnecting';
  expect(problems.value).toMatchObject([{ level: 'bad', title: 'The server is unreachable' }]);
  connection.value = 'live';
  expect(problems.value).toMatchObject([{ title: 'geo is down' }]);
});

it('reports an invalid route and a conflict, although all instances are healthy', () => {
  populate(registered, {
    '/catalog/a/1': instance({ routes: ['shop.test'] }),
    '/catalog/b/1': instance({ routes: ['shop.test'] }),
    '/catalog/pay/1': instance({ routes: ['pay.test:stirp'] }),
  });
  expect(problems.value).toMatchObject([
    { title: 'The route pay.test:stirp of pay has a problem', why: expect.stringMatching(/^Invalid: unknown option/) },
    { title: 'The route shop.test of b has a problem', why: 'Conflict: the route is served by a.' },
  ]);
});

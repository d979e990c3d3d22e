import { expect, it } from 'vitest';
import type { CertificateEntry, CertificateState } from '../../../model/certificate-report.ts';
import {
  buildCertificateStatuses,
  type CertificateSources,
  createCertificateFinder,
  labelCertificateState,
} from '../../../model/fleet/certificate-status.ts';
import { buildFleet } from '../../../model/fleet/fleet.ts';
import { parseFleetKey } from '../../../model/fleet/records.ts';
import { formatPublishedKey } from '../../../model/renderer-report.ts';
import { buildReportKeys, buildValidEntry as valid } from './certificate-reports.ts';
import { buildProcessKeys, type Keys } from './keys.ts';

function build(keys: Keys, fields: Partial<CertificateSources> = {}) {
  const records = Object.entries(keys).flatMap(([key, value]) => parseFleetKey({ key, value, lease: '1' }) ?? []);
  const files = records.filter((part) => part.kind === 'file');
  const { nodes } = buildFleet(records);
  return buildCertificateStatuses({ files, nodes, hasAllFiles: true, nowMs: Date.now(), ...fields });
}

const summarize = (...args: Parameters<typeof build>): string[] =>
  build(...args).map((each) => `${each.name} ${each.served}/${each.total} ${labelCertificateState(each)}`);

const first = buildReportKeys('lb-1', { entries: [valid('a.test')] });
const second = (...entries: CertificateEntry[]) => buildReportKeys('lb-2', { entries });
const stale = [{ reader: 'renderer', cause: 'disconnected', since: '2027-01-01T00:00:00Z' }];

it.each<[string, Keys, string]>([
  ['agrees', second(valid('a.test')), '2/2 valid'],
  ['serves a wildcard', second(valid('*.test')), '2/2 valid'],
  ['is in another group', buildReportKeys('lb-2', { group: 'internal' }), '1/1 valid'],
  ['has an older certificate', second(valid('a.test', { state: 'expiring' })), '2/2 expires soon'],
  ['reported before the expiry', second(valid('a.test', { expiresMs: 1 })), '2/2 expired'],
  ['has none', second({ name: 'a.test', state: 'missing' }), '1/2 not issued'],
  ['reports a later state', second({ name: 'a.test', state: 'new' as CertificateState }), '1/2 not confirmed'],
  ['lacks the name', second(), '1/2 not confirmed'],
  ['is truncated', buildReportKeys('lb-2', { omitted: 1, access: 'denied' }), '1/2 not confirmed'],
  ['is denied', buildReportKeys('lb-2', { access: 'denied' }), '1/2 not served'],
  ['has no key file', buildReportKeys('lb-2', { access: 'no-key-file' }), '1/2 not served'],
  ['has not reached the store', buildReportKeys('lb-2', { access: 'unknown' }), '1/2 not confirmed'],
  ['does not report certificates', buildReportKeys('lb-2'), '1/2 not confirmed'],
  ['has an invalid report', { [formatPublishedKey('lb-2', 'r.toml')]: '{' }, '1/2 not confirmed'],
  [
    'is unreachable',
    { ...second(valid('a.test')), ...buildProcessKeys('lb-2', { role: 'renderer' }, false) },
    '1/2 not confirmed',
  ],
  [
    'has been unreachable for longer than its report lasts',
    buildProcessKeys('lb-2', { role: 'renderer', certificateGroup: 'default' }, false),
    '1/2 not confirmed',
  ],
  ['is no load balancer', buildProcessKeys('lb-2', { role: 'renderer' }, false), '1/1 valid'],
  [
    'is stale',
    { ...second(valid('a.test')), ...buildProcessKeys('lb-2', { role: 'renderer', stale }) },
    '1/2 not confirmed',
  ],
])('merges the reports when the second load balancer %s', (_, keys, expected) => {
  expect(summarize({ ...first, ...keys })).toContain(`a.test ${expected}`);
});

it('confirms nothing if some reports cannot be read', () => {
  expect(summarize(first, { hasAllFiles: false })).toEqual(['a.test 1/1 not confirmed']);
});

it("uses a service's records in place of the reports that cannot be read", () => {
  const certificates = { group: 'default', access: 'granted', entries: [valid('a.test')], omitted: 0 } as const;
  const fields = { hasAllFiles: false, verdicts: [{ node: 'lb-1', routes: [], certificates }] };
  expect(summarize({}, fields)).toEqual(['a.test 1/1 valid']);
  expect(summarize(first, fields)).toEqual(['a.test 1/1 valid']);
  for (const isAlive of [true, false]) {
    const silent = buildProcessKeys('lb-2', { role: 'renderer', certificateGroup: 'default' }, isAlive);
    expect(summarize(silent, fields)).toEqual(['a.test 1/2 not confirmed']);
  }
});

it.each(['missing', 'pending'] as const)("applies the issuer's explanation to a peer that reports %s", (state) => {
  const entry = { name: 'a.test', state, source: 'acme' } as const;
  const failed = { ...entry, state: 'missing', detail: 'rate limited', retryAtMs: 5 } as const;
  const issuer = buildReportKeys('lb-2', { isIssuer: true, entries: [failed] });
  expect(build({ ...buildReportKeys('lb-1', { entries: [entry] }), ...issuer })).toMatchObject([
    { retryAtMs: 5, details: [{ state: 'missing', text: 'rate limited', nodes: [] }] },
  ]);
});

it('adds stored certificates that nobody reports, without calling them valid', () => {
  const store = (group: string, name: string, validToMs = 9e12) =>
    ({ group, source: 'imported', names: [name], validFromMs: 0, validToMs }) as const;
  const stored = [
    store('default', 'a.test', 1),
    store('default', 'b.test'),
    store('x', 'c.test'),
    store('x', 'd.test', 1),
  ];
  expect(summarize(first, { stored })).toEqual([
    'a.test 1/1 valid',
    'b.test 0/1 not confirmed',
    'c.test 0/0 not confirmed',
    'd.test 0/0 expired',
  ]);
});

it("finds a route's certificate by its host, or else by the wildcard", () => {
  const unused: CertificateEntry = { name: 'u.test', state: 'unused' };
  const find = createCertificateFinder(build(second(valid('a.test'), valid('*.test'), unused)));
  const routes = ['a.test/api:strip', 'b.test', 'u.test', '*.test', 'x.b.test', '/all'];
  expect(routes.map((route) => find(route)?.name)).toEqual([
    'a.test',
    '*.test',
    '*.test',
    '*.test',
    undefined,
    undefined,
  ]);
});

import { expect, it } from 'vitest';
import { buildVerdicts } from '../../../confd/traffic/route-verdicts.ts';
import type { CertificateEntry } from '../../../model/certificate-report.ts';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { collectClaims } from '../../../model/routes/claims.ts';
import { DEFAULT_POLICY } from '../../../model/routes/policy.ts';
import { buildRouteTable } from '../../../model/routes/table.ts';

const policy = { ...DEFAULT_POLICY, domains: { 'secret.test': ['rival', 'ally'] } };
const declare = (service: string, created: number, routes: string[]) =>
  collectClaims(
    service,
    [{ id: '1', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1, routes, created }],
    policy,
  );
const table = buildRouteTable(
  [
    declare('rival', 1, ['taken.test', 'rival.test']),
    declare('shop', 2, ['shop.test', 'taken.test', 'secret.test', 'slow.test', 'owned.test']),
  ],
  policy,
  [],
  new Map([['owned.test', { service: 'rival' }]]),
);
const routing = {
  policy,
  retained: [],
  held: [],
  refused: [],
  certificateProblems: [],
  unserved: [{ host: 'slow.test' }],
};
const report: PublishedTemplate = { resource: 'r', prefixes: [], reloads: 0, state: 'ok', routing };

it.for<[Partial<PublishedTemplate>, string, string]>([
  [{}, 'active', 'pending'],
  [{ state: 'waiting', reload: 'x', verifiesReloads: true }, 'active', 'pending'],
  [{ reload: 'x' }, 'unconfirmed', 'unconfirmed'],
  [{ state: 'failed', error: 'check: error in backend host.rival.test' }, 'failed', 'failed'],
])(
  'gives a service the states of its routes, and names no other service, for the report %j',
  ([fields, served, probed]) => {
    const verdicts = buildVerdicts('lb', table, [{ ...report, ...fields }]).get('shop')!;
    expect(Object.fromEntries(verdicts.routes.map(({ route, state }) => [route, state]))).toEqual({
      'shop.test': served,
      'slow.test': probed,
      'taken.test': 'conflict',
      'owned.test': 'conflict',
      'secret.test': 'rejected',
    });
    expect(JSON.stringify(verdicts)).not.toMatch(/rival|ally/);
  },
);

it('gives a service the certificates of its accepted hosts only', () => {
  const select = (entries: CertificateEntry[], omitted = 0) => {
    const certificates = { group: 'default', access: 'granted', entries, omitted } as const;
    return buildVerdicts('lb', table, [{ ...report, routing: { ...routing, certificates } }]).get('shop')?.certificates;
  };
  const expired = (name: string): CertificateEntry => ({
    name,
    state: 'expired',
    expiresMs: 1,
    detail: `${name} fails`,
  });
  const wildcard = { ...expired('*.test'), detail: 'rival.test fails' };
  expect(select([...['shop.test', 'taken.test', 'rival.test'].map(expired), wildcard])?.entries).toEqual([
    expired('shop.test'),
    { name: 'slow.test', state: 'expired', expiresMs: 1 },
  ]);
  expect(select([])?.entries).toEqual([]);
  expect(select([expired('shop.test')], 1)?.entries).toMatchObject([{ state: 'expired' }, { state: 'unconfirmed' }]);
});

import { expect, it } from 'vitest';
import { collectClaims } from '../../../model/routes/claims.ts';
import {
  ABSENCE_DELAY_MS,
  OWNER_RECORDS_MAX,
  RouteOwnership,
  type StoredOwner,
} from '../../../model/routes/ownership.ts';
import { DEFAULT_POLICY } from '../../../model/routes/policy.ts';
import { formatRoute } from '../../../model/routes/route.ts';
import { buildRouteTable, RETENTION_MS } from '../../../model/routes/table.ts';
import { formatOwnerKey, parseOwnerRecord, serializeOwner } from '../../../model/routes/owner-record.ts';

const NOW_MS = 10 * RETENTION_MS;
const INSTANCE = { id: '1', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1 } as const;
const SHOP: StoredOwner = { route: 'a.com', service: 'shop', sinceMs: 1, created: 1, modified: 1 };
const STAGING: StoredOwner = { route: 'a.com', service: 'staging', sinceMs: 2, created: 2, modified: 2 };

function open(records: StoredOwner[], policy = DEFAULT_POLICY, saved: StoredOwner[] = []): RouteOwnership {
  const ownership = new RouteOwnership(policy, saved);
  ownership.replace(records, NOW_MS);
  return ownership;
}

/** Earlier services are older. */
function serve(ownership: RouteOwnership, declared: Record<string, string>, policy = DEFAULT_POLICY): string[] {
  const claims = Object.entries(declared).map(([service, route], created) =>
    collectClaims(service, [{ ...INSTANCE, created, routes: [route] }], policy),
  );
  const { routes } = buildRouteTable(claims, policy, [], ownership.owners);
  ownership.claim(routes.filter(({ instances }) => instances.length > 0));
  return routes.map(({ route, service, usable }) => `${formatRoute(route)} ${service} ${usable.length}`);
}

const review = (ownership: RouteOwnership, declaring: string[], afterMs = 0, isReadOnly = false) =>
  ownership.review(({ service }) => declaring.includes(service), isReadOnly, NOW_MS + afterMs).changes;

it('records the service that serves a route without an owner, and then writes nothing', () => {
  const ownership = open([]);
  expect(serve(ownership, { shop: 'a.com', staging: 'a.com' })).toEqual(['a.com shop 1']);
  expect(serve(ownership, { staging: 'a.com', shop: 'a.com' })).toEqual(['a.com shop 1']);
  expect(review(ownership, ['shop'])).toMatchObject([{ revision: 0, written: [{ service: 'shop', sinceMs: NOW_MS }] }]);
  ownership.apply([[formatOwnerKey(SHOP), SHOP]], NOW_MS);
  expect(review(ownership, ['shop'], 9 * RETENTION_MS)).toEqual([]);
});

it('yields an unrecorded choice to the record of another load balancer', () => {
  const ownership = open([]);
  serve(ownership, { staging: 'a.com' });
  ownership.apply([[formatOwnerKey(SHOP), SHOP]], NOW_MS);
  expect(serve(ownership, { staging: 'a.com' })).toEqual(['a.com shop 0']);
});

it.each([
  ['a.com/x:strip', 'a.com/x:strip shop 1'],
  ['a.com/x:sticky', 'a.com/x:sticky shop 1'],
  ['a.com/y', 'a.com/x shop 0'],
  ['a.com/x:typo', expect.stringMatching(/^a.com\/x\S* shop 0$/)],
])('keeps a route whose owner now declares %s', (route, expected) => {
  const ownership = open([{ ...SHOP, route: 'a.com/x' }]);
  expect(serve(ownership, { staging: 'a.com/x:grpc', shop: route })[0]).toEqual(expected);
});

it('gives no route to an invalid declaration', () => {
  const ownership = open([]);
  serve(ownership, { staging: 'a.com:typo' });
  expect(serve(ownership, { staging: 'a.com:typo', shop: 'a.com' })).toEqual(['a.com shop 1']);
});

it('marks an absence after a minute, and deletes the record after an hour', () => {
  const ownership = open([SHOP]);
  review(ownership, ['shop']);
  expect([review(ownership, []), review(ownership, [], ABSENCE_DELAY_MS - 1)]).toEqual([[], []]);
  expect(review(ownership, [], ABSENCE_DELAY_MS)).toMatchObject([{ revision: 1, written: [{ leftMs: NOW_MS }] }]);
  ownership.apply([[formatOwnerKey(SHOP), { ...SHOP, leftMs: NOW_MS, modified: 2 }]], NOW_MS + ABSENCE_DELAY_MS);
  expect(review(ownership, [], ABSENCE_DELAY_MS)).toEqual([]);
  expect(review(ownership, ['shop'], ABSENCE_DELAY_MS)).toMatchObject([{ written: [{ leftMs: undefined }] }]);
  expect(review(ownership, [], RETENTION_MS / 2)).toEqual([]);
  expect(review(ownership, [], RETENTION_MS - 1)).toEqual([]);
  expect(review(ownership, [], RETENTION_MS)).toMatchObject([{ revision: 2, deleted: [{ service: 'shop' }] }]);
});

it('lets a one-time run mark and delete a record', () => {
  expect(review(open([SHOP]), [])).toMatchObject([{ written: [{ leftMs: NOW_MS }] }]);
  expect(review(open([{ ...SHOP, leftMs: NOW_MS - RETENTION_MS }]), [])).toMatchObject([{ deleted: [{}] }]);
});

it('does not trust an old absence from a wrong clock or a restored snapshot', () => {
  const marked = { ...SHOP, leftMs: 1, modified: 5 };
  const watching = open([SHOP]);
  watching.apply([[formatOwnerKey(SHOP), marked]], NOW_MS);
  for (const ownership of [watching, open([marked], DEFAULT_POLICY, [SHOP])])
    expect([review(ownership, []), review(ownership, [], RETENTION_MS / 2)]).toEqual([[], []]);
});

it('forgets an absent owner by itself only if it cannot write', () => {
  for (const isReadOnly of [false, true]) {
    const ownership = open([SHOP]);
    for (const afterMs of [0, RETENTION_MS]) review(ownership, [], afterMs, isReadOnly);
    expect(ownership.owners.size).toBe(isReadOnly ? 0 : 1);
  }
});

it('overrides an owner that --assign-domain does not permit, and lets its record expire', () => {
  const policy = { ...DEFAULT_POLICY, domains: { 'a.com': ['staging'] } };
  const ownership = open([SHOP], policy);
  const both = ['shop', 'staging'];
  expect(serve(ownership, { shop: 'a.com', staging: 'a.com' }, policy)).toEqual(['a.com staging 1']);
  const written = [{ service: 'staging' }, { service: 'shop', leftMs: NOW_MS }];
  const [change] = review(ownership, both);
  expect([change?.written.toReversed(), change?.deleted]).toMatchObject([written, []]);
  // A load balancer without that assignment is not affected.
  const other = open([{ ...SHOP, leftMs: NOW_MS }, STAGING]);
  expect(other.owners.get('a.com')?.service).toBe('shop');
  expect(review(other, both)[0]?.written).toContainEqual({ ...SHOP, leftMs: undefined });
});

it('repeats a move that a restore has undone, but follows one that it has missed', () => {
  expect(review(open([SHOP], DEFAULT_POLICY, [STAGING]), ['shop', 'staging'])).toMatchObject([
    { written: [{ service: 'staging', sinceMs: 2 }], deleted: [{ service: 'shop' }] },
  ]);
  const behind = open([STAGING], DEFAULT_POLICY, [SHOP]);
  expect([behind.owners.get('a.com')?.service, review(behind, ['shop', 'staging'])]).toEqual(['staging', []]);
});

it('takes no new owner at the limit', () => {
  const ownership = open(Array.from({ length: OWNER_RECORDS_MAX }, (_, at) => ({ ...SHOP, route: `${at}.com` })));
  ownership.claim(collectClaims('shop', [{ ...INSTANCE, created: 1, routes: ['a.com'] }], DEFAULT_POLICY).claims);
  expect(ownership.owners.size).toBe(OWNER_RECORDS_MAX);
});

it('reads back a record, and rejects a route that is not in its normal form', () => {
  const parse = (route: string, text = serializeOwner(SHOP)) =>
    parseOwnerRecord(formatOwnerKey({ route, service: 'a,b' }), text);
  for (const route of ['/', '/x', '*.a.com/x']) expect(parse(route)).toEqual({ route, service: 'a,b', sinceMs: 1 });
  for (const route of ['A.com', 'a.com:strip', 'a.com;}', '']) expect(parse(route)).toBeUndefined();
  expect(parse('a.com', '{}')).toBeUndefined();
});

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { groupBy } from '../../../model/grouping.ts';
import { collectClaims, type RoutedInstance } from '../../../model/routes/claims.ts';
import { matchRequest, parseRequestUrl } from '../../../model/routes/match.ts';
import { DEFAULT_POLICY } from '../../../model/routes/policy.ts';
import { formatRoute, parseRoute, type Route } from '../../../model/routes/route.ts';
import { arrangeSites } from '../../../model/routes/sites.ts';
import { buildRouteTable, type RetainedRoute } from '../../../model/routes/table.ts';
import type { RoutePolicy } from '../../../model/routing-report.ts';
import { scaleRuns } from '../../support/tier.ts';
import * as oracle from './oracle.ts';

type Registration = Partial<RoutedInstance> & { service: string; routes: string[] };

/** Earlier registrations are older. */
function build(
  registrations: readonly Registration[],
  rules: Partial<RoutePolicy> = {},
  retained: RetainedRoute[] = [],
) {
  const policy = { ...DEFAULT_POLICY, ...rules };
  const instances = registrations.map((fields, created) => ({
    ...({ id: `${created}`, ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1, created } as const),
    ...fields,
  }));
  const services = [...groupBy(instances, ({ service }) => service)].reverse();
  const table = buildRouteTable(
    services.map(([service, own]) => collectClaims(service, own, policy)),
    policy,
    retained,
  );
  const { sites, problems } = arrangeSites(table, policy);
  const routes = table.routes.map(({ route, service, usable }) => `${formatRoute(route)} ${service} ${usable.length}`);
  return { routes, sites, problems: [...table.problems, ...problems] };
}

it('selects the service that the rules select, with any domain assignment', async () => {
  const requests = fc.array(oracle.request, { minLength: 40, maxLength: 40 });
  await fc.assert(
    fc.property(oracle.declarations, oracle.domains, requests, (declarations, domains, all) => {
      const registrations = declarations.map((each) => ({
        service: each.service,
        routes: [oracle.formatDeclaration(each)],
        state: each.isHealthy ? ('up' as const) : ('failing' as const),
      }));
      const { sites } = build(registrations, { domains, allowHostless: true });
      for (const { host, url } of all) {
        const { status, service } = oracle.predict(declarations, domains, host, url);
        const { claim, fault } = matchRequest(sites, parseRequestUrl(`${host}${url}`)!);
        const actual = fault ? 400 : claim === undefined ? 404 : claim.usable.length === 0 ? 503 : claim.service;
        expect(actual, `${host}${url}`).toBe(service ?? status);
      }
    }),
    { numRuns: scaleRuns(500) },
  );
});

describe('a conflict', () => {
  const [old, renamed] = ['old', 'new'].map((service) => ({ service, routes: ['a.com'] })) as [
    Registration,
    Registration,
  ];

  it('goes to the oldest registration, and is reported', () => {
    const { routes, problems } = build([old, renamed, renamed]);
    expect(routes).toEqual(['a.com old 1']);
    expect(problems).toEqual([
      { route: 'a.com', service: 'new', kind: 'conflict', reason: 'the route is served by old' },
    ]);
  });

  it.each([{ state: 'draining' }, { weight: 0 }] as const)(
    'goes to the other service once the oldest has %j',
    (fields) => {
      expect(build([{ ...old, ...fields }, renamed]).routes).toEqual(['a.com new 1']);
    },
  );

  it('about stripping sends no request to an instance that expects the other form', () => {
    const { routes, problems } = build(
      ['a.com/x', 'a.com/x:strip'].map((route) => ({ service: 'api', routes: [route] })),
    );
    expect(routes).toEqual(['a.com/x api 1']);
    expect(problems).toMatchObject([{ route: 'a.com/x:strip', reason: 'other instances declare it as a.com/x' }]);
  });
});

it.each([
  [{ routes: ['/x'] }, '--allow-hostless-routes'],
  [{ ip: '127.0.0.1' }, '--allow-loopback'],
  [{ ip: '169.254.169.254' }, 'link-local'],
  [{ port: 0 }, 'no TCP port'],
  [{ protocol: 'udp' as const }, 'no TCP port'],
  [{ routes: ['x.shop.com/admin'] }, 'shop.com is assigned to shop'],
])('rejects %j', (fields, reason) => {
  const { routes, problems } = build([{ service: 'web', routes: ['a.com'], ...fields }], {
    domains: { 'shop.com': ['shop'] },
  });
  expect(routes).toEqual([]);
  expect(problems).toMatchObject([{ kind: 'rejected', reason: expect.stringContaining(reason) }]);
});

it.each<[string, Partial<Registration>[], string[]]>([
  [
    'snippets, stickiness and the longest timeout apply to all',
    [{ routes: ['a:use=b:timeout=2m'] }, { routes: ['a:sticky:use=a:timeout=1m'] }, {}],
    ['a:sticky:timeout=2m:use=a:use=b web 3'],
  ],
  ['an instance that is not in use has no say', [{ routes: ['a:use=a'], state: 'draining' }, {}], ['a web 1']],
  [
    'the oldest healthy one decides the protocol',
    [{ state: 'failing' }, { routes: ['a:grpc'] }, { routes: ['a:use=a'] }],
    ['a:grpc:use=a web 1'],
  ],
  ['one with an invalid option gets no requests', [{ routes: ['a', 'a:ues=a'] }, {}], ['a web 1']],
  [
    "an invalid option yields to another service's unhealthy route",
    [{ routes: ['a:ues=a'] }, { service: 'other', state: 'failing' }],
    ['a other 0'],
  ],
  ['an invalid option otherwise keeps the route', [{ routes: ['a:ues=a'] }], ['a:invalid web 0']],
])('among instances that disagree, %s', (_name, registrations, expected) => {
  expect(build(registrations.map((fields) => ({ service: 'web', routes: ['a'], ...fields }))).routes).toEqual(expected);
});

it("does not let a service's broader routes expose its protected route that is over the limit", () => {
  const instances = Array.from({ length: 300 }, (_, port) => ({ port: port + 1, weight: 256 }));
  const routes = ['a.com', '*.com', 'c.com', 'a.com/admin:sticky:use=sso'];
  const registrations = [
    ...instances.map((fields) => ({ service: 'web', routes, ...fields })),
    { service: 'other', routes: ['b.com'] },
  ];
  expect(build(registrations).routes).toEqual(['b.com other 1', 'c.com web 300']);
});

it('retains a route unless it is declared again or the policy now rejects it', () => {
  const retained = ['a.com/x', 'a.com/y', 'b.com/x'].map((text) => ({
    route: parseRoute(text) as Route,
    service: 'old',
  }));
  const { routes } = build([{ service: 'new', routes: ['a.com/y'] }], { domains: { 'b.com': ['new'] } }, retained);
  expect(routes).toEqual(['a.com/x old 0', 'a.com/y new 1']);
});

describe('a flood of older routes', () => {
  const flood = (name: (index: number) => string, format: (index: number) => string): Registration[] =>
    Array.from({ length: 7_000 }, (_, index) => ({ service: name(index), routes: [format(index)] }));
  const shop = { service: 'shop', routes: ['shop.com/a', 'shop.com/b', '*.shop.com'] };
  const listVictims = ({ problems }: ReturnType<typeof build>) => new Set(problems.map(({ service }) => service));

  it('from one service displaces only its own', () => {
    const result = build([
      ...flood(
        () => 'flood',
        (index) => `h${index}.com`,
      ),
      shop,
    ]);
    expect(listVictims(result)).toEqual(new Set(['flood']));
    expect(result.routes.length).toBeLessThan(6_000);
  });

  it('from many services displaces none in an assigned domain', () => {
    const registrations = [
      ...flood(
        (index) => `f${index}`,
        (index) => `h${index}.com`,
      ),
      shop,
    ];
    const victims = listVictims(build(registrations, { domains: { 'shop.com': ['shop'] } }));
    expect(victims.size).toBeGreaterThan(1_000);
    expect(victims).not.toContain('shop');
  });

  it('that every host inherits is repeated only up to a limit', () => {
    const hosts = flood(
      () => 'flood',
      (index) => (index % 2 === 0 ? `h${index}.x.com/a` : `*.x.com/p${index}`),
    );
    const result = build([...hosts.slice(0, 1_000), shop, { service: 'shop', routes: ['a.shop.com/a'] }]);
    expect(result.sites.flatMap(({ inherited }) => inherited).length).toBeLessThan(3_000);
    expect(listVictims(result)).toEqual(new Set(['flood']));
  });
});

/** Checks include files, host groups and HAProxy's map against the plain rule: the first matching site and route win. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { groupSites, PATTERN_CHARS_MAX } from '../../../../confd/proxies/common/host-groups.ts';
import { applyIncludes } from '../../../../confd/proxies/common/sites.ts';
import { formatRouteMap } from '../../../../confd/proxies/haproxy/lookup-files.ts';
import { NO_INCLUDES } from '../../../../confd/proxies/includes/include-files.ts';
import { toSiteView } from '../../../../confd/routes/site-view.ts';
import { collectClaims } from '../../../../model/routes/claims.ts';
import { arrangeSites } from '../../../../model/routes/sites.ts';
import { buildRouteTable } from '../../../../model/routes/table.ts';
import { scaleRuns } from '../../../support/tier.ts';

function buildSites(routes: readonly string[], domains = {}) {
  const policy = { domains, allowHostless: true, allowLoopback: true };
  const instance = { id: '1', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1, created: 1 } as const;
  const claims = routes.map((route, at) => collectClaims(`s${at}`, [{ ...instance, routes: [route] }], policy));
  return arrangeSites(buildRouteTable(claims, policy), policy).sites.map((site) => toSiteView(site, () => undefined));
}

const join = (separator: string, item: fc.Arbitrary<string>, minLength: number) =>
  fc.array(item, { minLength, maxLength: 3 }).map((items) => items.join(separator));
const host = join('.', fc.constantFrom('a', 'ab', 'b'), 1);
const routeHost = fc.oneof(
  host,
  host.map((name) => `*.${name}`),
);
const path = join('/', fc.constantFrom('x', 'xy'), 0).map((text) => `/${text}`);
const route = fc.tuple(fc.oneof({ weight: 4, arbitrary: routeHost }, { weight: 1, arbitrary: fc.constant('') }), path);

const findFirst = <T extends { pattern: string }>(items: readonly T[], name: string) =>
  items.find(({ pattern }) => new RegExp(`^${pattern}$`).test(name));
const findRoute = (site: ReturnType<typeof buildSites>[number] | undefined, url: string) =>
  site?.routes.find(({ pattern }) => new RegExp(`^${pattern}(/|$)`).test(url));

it('never changes the route of a request, and applies exactly the include files that match its host', async () => {
  const inputs = fc.record({
    routes: fc.array(route, { maxLength: 12 }),
    domain: fc.option(host),
    files: fc.array(fc.tuple(fc.oneof(routeHost, fc.constant('all-hosts')), fc.boolean()), { maxLength: 5 }),
    requests: fc.array(fc.tuple(host, path), { minLength: 30, maxLength: 30 }),
  });
  await fc.assert(
    fc.property(inputs, ({ routes, domain, files, requests }) => {
      const plain = buildSites(
        routes.map((parts) => parts.join('')),
        domain === null ? {} : { [domain]: ['s0', 's1'] },
      );
      const usable = new Map(files);
      const texts = new Map([...usable].flatMap(([name, isUsable]) => (isUsable ? [[name, name] as const] : [])));
      const blocked = new Set([...usable.keys()].filter((name) => !texts.has(name)));
      const sites = applyIncludes(plain, { texts, blocked });
      const groups = groupSites(sites);
      const map = formatRouteMap(sites)
        .split('\n')
        .map((line) => line.split(' ') as [string, string]);
      const backends = sites.flatMap((site) =>
        site.routes.flatMap((each) => (each.inherited ? [] : { ...each, site })),
      );
      expect(new Set(backends.map(({ upstream }) => upstream)).size).toBe(backends.length);
      for (const [name, url] of requests) {
        const site = findFirst(sites, name);
        const [expected, actual] = [findRoute(findFirst(plain, name), url), findRoute(site, url)];
        expect(actual?.name).toBe(expected?.name);
        expect(findFirst(findFirst(groups, name)?.sites ?? [], name)).toBe(site);
        const matches = map.filter(([key]) => key.startsWith('/') && `/${site?.key}${url}/`.startsWith(key));
        expect(matches.sort(([a], [b]) => b.length - a.length)[0]?.[1]).toBe(actual?.upstream);
        if (actual === undefined) continue;
        const names = ['all-hosts', name.replace(/^[^.]+/, '*'), name];
        const backend = backends.find(({ upstream }) => upstream === actual.upstream)!;
        for (const { servers, site: owner } of [{ ...actual, site: site! }, backend]) {
          expect(owner.includes).toEqual(names.filter((each) => texts.has(each)));
          expect(servers.length === 0).toBe(names.some((each) => blocked.has(each)));
        }
      }
    }),
    { numRuns: scaleRuns(500) },
  );
});

it('compares 4,000 hosts in a few dozen patterns', () => {
  const sites = buildSites(Array.from({ length: 4_000 }, (_, index) => `site${index}.example.com`));
  expect(groupSites(applyIncludes(sites, NO_INCLUDES))).toHaveLength(32);
});

it('keeps the patterns of the longest hosts within the limit', () => {
  const hosts = Array.from({ length: 200 }, (_, index) => `${index}${'.a'.repeat(125)}`);
  const groups = groupSites(applyIncludes(buildSites(hosts), NO_INCLUDES));
  expect(Math.max(...groups.map(({ pattern }) => pattern.length))).toBeLessThanOrEqual(PATTERN_CHARS_MAX);
  expect(hosts.filter((name) => findFirst(groups, name) === undefined)).toEqual([]);
});

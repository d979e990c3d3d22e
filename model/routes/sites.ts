/**
 * Arranges a route table for proxies that first select a site by the request's host, and then never leave it. A site
 * therefore repeats the wildcard and hostless routes that its own routes do not cover.
 */
import { compareCodeUnits, groupBy } from '../grouping.ts';
import type { RoutePolicy } from '../routing-report.ts';
import type { Claim, RouteProblem } from './claims.ts';
import { ANY_DOMAIN, findOwners } from './policy.ts';
import { isWildcard, isWithinPath, parseHost, toWildcard } from './route.ts';
import { admitClaims, describeProblem, type RouteTable, toDemand } from './table.ts';
import { isTcpRoute } from './tcp-port.ts';

/** Like the table's own limit, for the repeated routes. */
export const INHERITED_COST_MAX = 30_000;

/** In matching order. `subdomains` matches at any depth, and only keeps hostless routes out of an assigned domain. */
const SITE_KINDS = ['exact', 'wildcard', 'subdomains', 'any'] as const;

export interface Site {
  readonly kind: (typeof SITE_KINDS)[number];
  /** As in a route. For `subdomains`, the parent domain. */
  readonly host: string;
  /** Longest path first. */
  readonly own: readonly Claim[];
  /** Tried in order after `own`. */
  readonly inherited: readonly Claim[];
}

type RoutesByHost = ReadonlyMap<string, readonly Claim[]>;

/**
 * Returns the sites in matching order, and the routes that could not be repeated. Each of `certificateNames` that a broader
 * route matches gets a site too, because nginx selects the certificate by site.
 */
export function arrangeSites(
  { routes }: RouteTable,
  policy: RoutePolicy,
  certificateNames: readonly string[] = [],
): { sites: Site[]; problems: RouteProblem[] } {
  const longestFirst = routes
    .filter(({ route }) => !isTcpRoute(route.host))
    .sort((a, b) => b.route.path.length - a.route.path.length);
  const byHost = groupBy(longestFirst, ({ route }) => route.host);
  const hosts = new Set([...byHost.keys(), ...listOwnTargets(routes)]);
  const guards = createGuards(byHost, policy).filter(({ kind, host }) => kind === 'subdomains' || !hosts.has(host));
  const required = [...[...hosts].map((host) => createSite(host, byHost)), ...guards];
  const named = new Set(required.flatMap(({ kind, host }) => (kind === 'subdomains' ? [] : host)));
  const optional = new Set(
    certificateNames
      .filter((name) => parseHost(name) === name && !named.has(name))
      .map((name) => createSite(name, byHost)),
  );
  const sites = [...required, ...optional].sort(compareSites);
  const copies = new Map<Claim, number>();
  for (const site of sites)
    for (const claim of listInheritable(site, byHost, policy)) copies.set(claim, (copies.get(claim) ?? 0) + 1);
  const admitted = admitClaims([...copies.keys()], INHERITED_COST_MAX, (claim) => {
    const demand = toDemand(claim, policy);
    return { ...demand, cost: demand.cost * (copies.get(claim) ?? 0) };
  });
  return {
    sites: sites.flatMap((site) => {
      const inheritable = listInheritable(site, byHost, policy);
      const inherited = inheritable.filter((claim) => admitted.has(claim));
      const isComplete = inherited.length > 0 && inherited.length === inheritable.length;
      return isComplete || !optional.has(site) ? { ...site, inherited } : [];
    }),
    problems: [...copies.keys()]
      .filter((claim) => !admitted.has(claim))
      .map((claim) =>
        describeProblem(claim, 'limit', 'too many hosts would inherit it, so hosts with their own routes do not'),
      ),
  };
}

/** A wildcard's redirect must not apply to its own target, so that host needs a site. */
function listOwnTargets(routes: readonly Claim[]): string[] {
  return routes.flatMap(({ route: { host, options } }) =>
    options?.redirect !== undefined && toWildcard(options.redirect) === host ? options.redirect : [],
  );
}

function createSite(host: string, byHost: RoutesByHost): Site {
  const kind = host === '' ? 'any' : isWildcard(host) ? 'wildcard' : 'exact';
  return { kind, host, own: byHost.get(host) ?? [], inherited: [] };
}

/** Without a site of its own, an assigned domain's requests would reach other services' broader routes. */
function createGuards(byHost: RoutesByHost, { domains }: RoutePolicy): Site[] {
  return Object.keys(domains)
    .filter((domain) => domain !== ANY_DOMAIN && !isTcpRoute(domain))
    .flatMap((domain) => {
      const isExposed = !byHost.has(domain) && (byHost.has('') || byHost.has(toWildcard(domain)));
      const exact = createSite(domain, byHost);
      const subdomains: Site = { ...exact, kind: 'subdomains', own: [] };
      return [...(isExposed ? [exact] : []), ...(byHost.has('') ? [subdomains] : [])];
    });
}

function listInheritable({ kind, host, own }: Site, byHost: RoutesByHost, policy: RoutePolicy): Claim[] {
  if (kind === 'any' || own.at(-1)?.route.path === '') return [];
  const broader = [...((kind === 'exact' && byHost.get(toWildcard(host))) || []), ...(byHost.get('') ?? [])];
  const owners = findOwners(policy, host);
  return broader.filter(
    ({ route, service }) =>
      (owners?.includes(service) ?? true) &&
      route.options?.redirect !== host &&
      !own.some((claim) => isWithinPath(claim.route.path, route.path)),
  );
}

function compareSites(a: Site, b: Site): number {
  const bySpecificity = a.kind === 'subdomains' && b.kind === 'subdomains' ? b.host.length - a.host.length : 0;
  return SITE_KINDS.indexOf(a.kind) - SITE_KINDS.indexOf(b.kind) || bySpecificity || compareCodeUnits(a.host, b.host);
}

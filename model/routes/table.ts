/** Decides which service gets each route. Renderers and `rosterctl` reach the same result from the same records. */
import { shell } from '../../core/util/shell-words.ts';
import { compareCodeUnits } from '../grouping.ts';
import type { RoutePolicy } from '../routing-report.ts';
import type { Claim, RouteProblem, ServiceClaims } from './claims.ts';
import { admitFairly, type Demand } from './fair-share.ts';
import { isProtected } from './options.ts';
import { findAssignedDomain, findRouteRejection } from './policy.ts';
import { formatRoute, formatRouteKey, parseRouteOrPlaceholder, type Route, toWildcard } from './route.ts';
import { estimateShares, sumWeights } from './upstream.ts';

/**
 * Keeps a render within its step limit, whatever the instances declare. A route costs {@link ROUTE_COST}, plus about one for
 * each usable instance.
 */
export const TABLE_COST_MAX = 60_000;
export const ROUTE_COST = 10;
/** Options need more text. */
const OPTIONS_COST = 30;

/** How long a route stays with a service that no longer declares it. */
export const RETENTION_MS = 3_600_000;

/** Keyed by host and path. */
export type RouteOwners = ReadonlyMap<string, { readonly service: string }>;

/** A route whose last instance has left. It answers 503, so that its requests do not reach a shorter route. */
export interface RetainedRoute {
  readonly route: Route;
  readonly service: string;
}

export interface RouteTable {
  /** One claim per route, sorted by host and path. */
  readonly routes: readonly Claim[];
  readonly problems: readonly RouteProblem[];
}

/** `owners` must be permitted by `policy`. */
export function buildRouteTable(
  services: Iterable<ServiceClaims>,
  policy: RoutePolicy,
  retained: Iterable<RetainedRoute> = [],
  owners: RouteOwners = new Map(),
): RouteTable {
  const all = [...services];
  const problems = all.flatMap((each) => each.problems);
  const claims = all.flatMap((each) => each.claims);
  const winners = new Map<string, Claim>();
  for (const claim of rankClaims(claims)) {
    const key = formatRouteKey(claim.route);
    const winner = winners.get(key);
    const owner = owners.get(key)?.service ?? claim.service;
    if (owner === claim.service && winner === undefined) winners.set(key, claim);
    else if (isPlaceholder(claim)) continue;
    else if (owner !== claim.service) problems.push(describeProblem(claim, 'conflict', describeOwner(owner, claim)));
    else if (winner !== undefined) problems.push(describeProblem(claim, 'conflict', describeConflict(winner, claim)));
  }
  for (const { route, service } of retained) {
    const key = formatRouteKey(route);
    if (winners.has(key) || findRouteRejection(policy, service, route) !== undefined) continue;
    if (service === (owners.get(key)?.service ?? service))
      winners.set(key, { route, service, instances: [], usable: [] });
  }
  for (const [key, { service }] of owners) {
    const route = winners.has(key) ? undefined : parseRouteOrPlaceholder(key);
    if (route !== undefined) winners.set(key, { route, service, instances: [], usable: [] });
  }
  const admitted = admitClaims([...winners.values()], TABLE_COST_MAX, (claim) => toDemand(claim, policy));
  for (const claim of winners.values()) {
    if (admitted.has(claim) || claim.instances.length === 0 || isPlaceholder(claim)) continue;
    problems.push(describeProblem(claim, 'limit', 'there are too many routes and instances for one renderer'));
  }
  const routes = [...admitted].sort(
    ({ route: a }, { route: b }) => compareCodeUnits(a.host, b.host) || compareCodeUnits(a.path, b.path),
  );
  return { routes, problems };
}

/** Whether the claim only keeps the requests for an invalid declaration away from other routes. */
export const isPlaceholder = ({ route }: Pick<Claim, 'route'>): boolean => route.options?.isInvalid === true;

/**
 * Decides among an owner's variants of a route, and among services if it has no owner. Claims with usable instances come
 * first and placeholders last. Among equals, the oldest registration wins.
 */
function rankClaims(claims: readonly Claim[]): Claim[] {
  const ranked = claims.map((claim) => {
    const isUsable = claim.usable.length > 0;
    const revisions = (isUsable ? claim.usable : claim.instances).map(({ created }) => created);
    const created = revisions.reduce((oldest, each) => Math.min(oldest, each));
    const rank = isUsable ? 0 : isPlaceholder(claim) ? 2 : 1;
    return { claim, rank, created, name: `${claim.service}/${formatRoute(claim.route)}` };
  });
  ranked.sort((a, b) => a.rank - b.rank || a.created - b.created || compareCodeUnits(a.name, b.name));
  return ranked.map(({ claim }) => claim);
}

function describeOwner(owner: string, { route, service }: Claim): string {
  const command = shell`rosterctl route move ${[formatRouteKey(route), service]}`;
  return `the route belongs to ${owner}; to move it, run: ${command}`;
}

function describeConflict(winner: Claim, loser: Claim): string {
  return winner.service === loser.service
    ? `other instances declare it as ${formatRoute(winner.route)}`
    : `the route is served by ${winner.service}`;
}

/** The requests for a protected route that is over the limit must not reach its service through a broader route. */
export function admitClaims(claims: readonly Claim[], limit: number, describe: (claim: Claim) => Demand): Set<Claim> {
  const admitted = admitFairly(claims, limit, describe);
  const exposed = new Set(
    claims
      .filter((claim) => !admitted.has(claim) && isProtected(claim.route.options))
      .flatMap(({ service, route: { host } }) => [host, toWildcard(host), ''].map((each) => `${each}/${service}`)),
  );
  if (exposed.size === 0) return admitted;
  return new Set([...admitted].filter(({ service, route }) => !exposed.has(`${route.host}/${service}`)));
}

export function toDemand({ route, service, usable }: Claim, policy: RoutePolicy): Demand {
  const isPreferred = findAssignedDomain(policy, route.host) !== undefined;
  // nginx's hash ring for sticky routes grows with the weights.
  const shares = estimateShares(usable) + (route.options?.sticky ? sumWeights(usable) : 0);
  return {
    service,
    cost: ROUTE_COST + (route.options ? OPTIONS_COST : 0) + shares,
    isPreferred,
  };
}

export function describeProblem({ route, service }: Claim, kind: RouteProblem['kind'], reason: string): RouteProblem {
  return { route: formatRoute(route), service, kind, reason };
}

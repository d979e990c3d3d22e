/** Collects what one service's instances declare. The result does not depend on other services. */
import { compareCodeUnits } from '../grouping.ts';
import type { RoutePolicy } from '../routing-report.ts';
import { isUsable } from '../services/catalog.ts';
import type { Instance } from '../services/instance.ts';
import { findAddressRejection, findRouteRejection } from './policy.ts';
import { formatRoute, parseDeclaredRoutes, type Route } from './route.ts';

const QUOTED_ROUTE_CHARS_MAX = 100;

export interface RoutedInstance
  extends Pick<Instance, 'id' | 'ip' | 'port' | 'protocol' | 'state' | 'weight' | 'routes'> {
  /** The revision that created the instance's key. */
  readonly created: number;
  readonly held?: boolean | undefined;
}

/** One service's declaration of a route. */
export interface Claim {
  readonly route: Route;
  readonly service: string;
  /** The instances that declare the route, in any state. Empty if the last one has left within the past hour. */
  readonly instances: readonly RoutedInstance[];
  /** The subset that receives traffic. */
  readonly usable: readonly RoutedInstance[];
}

/** A declaration that is not served, or not in full. */
export interface RouteProblem {
  /** With `invalid`, an excerpt of the declared text, which may contain any character. */
  readonly route: string;
  readonly service: string;
  readonly kind: 'invalid' | 'rejected' | 'conflict' | 'limit';
  readonly reason: string;
}

export interface ServiceClaims {
  readonly claims: readonly Claim[];
  readonly problems: readonly RouteProblem[];
}

/** An instance whose host name is unresolved has no address yet. */
export function declaresRoutes({ routes = [], consul }: Pick<Instance, 'routes' | 'consul'>): boolean {
  return routes.length > 0 && !consul?.isUnresolved;
}

export function collectClaims(
  service: string,
  instances: Iterable<RoutedInstance>,
  policy: RoutePolicy,
): ServiceClaims {
  const declared = new Map<string, { route: Route; instances: Set<RoutedInstance> }>();
  const problems = new Map<string, RouteProblem>();
  const report = (route: string, kind: RouteProblem['kind'], reason: string): void =>
    void problems.set(`${reason}\n${route}`, { route, service, kind, reason });
  for (const instance of instances) {
    const { routes, invalid } = parseDeclaredRoutes(instance.routes);
    for (const { text, reason } of invalid) report(excerpt(text), 'invalid', reason);
    for (const route of routes) {
      const text = formatRoute(route);
      const rejection = findRouteRejection(policy, service, route) ?? findInstanceRejection(policy, instance);
      if (rejection !== undefined) report(text, 'rejected', rejection);
      else declared.set(text, { route, instances: (declared.get(text)?.instances ?? new Set()).add(instance) });
    }
  }
  const claims = [...declared.values()].map(({ route, instances: declaring }): Claim => {
    const sorted = [...declaring].sort((a, b) => compareCodeUnits(a.id, b.id));
    return { route, service, instances: sorted, usable: sorted.filter((each) => isUsable(each) && each.weight > 0) };
  });
  return { claims, problems: [...problems.values()] };
}

function findInstanceRejection(policy: RoutePolicy, { ip, port, protocol }: RoutedInstance): string | undefined {
  return port === 0 || protocol !== 'tcp' ? 'the instance has no TCP port' : findAddressRejection(policy, ip);
}

function excerpt(text: string): string {
  return text.length > QUOTED_ROUTE_CHARS_MAX ? `${text.slice(0, QUOTED_ROUTE_CHARS_MAX)}...` : text;
}

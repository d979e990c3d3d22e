/** Collects what one service's instances declare. */
import { compareCodeUnits, groupBy } from '../grouping.ts';
import type { RoutePolicy, TakenAddress } from '../routing-report.ts';
import { isUsable } from '../services/catalog.ts';
import type { Instance } from '../services/instance.ts';
import type { AnalysisRecord } from '../traffic/analysis-records.ts';
import { mergeOptions, NO_OPTIONS } from './options.ts';
import { findAddressRejection, findRouteRejection } from './policy.ts';
import {
  formatRoute,
  formatRouteKey,
  formatVariant,
  isRedirect,
  parseDeclaredRoutes,
  type Route,
  toPlaceholder,
} from './route.ts';
import { isTcpRoute } from './tcp-port.ts';

const QUOTED_ROUTE_CHARS_MAX = 100;
const PLACEHOLDER_EFFECT = 'without a valid declaration, the route answers 503';

export interface RoutedInstance
  extends Pick<Instance, 'id' | 'ip' | 'port' | 'protocol' | 'state' | 'weight' | 'routes'> {
  /** The revision that created the instance's key. */
  readonly created: number;
  readonly modified?: number;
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
  /** Set by a renderer while the service is being analyzed. */
  readonly analysis?: AnalysisRecord;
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

interface Declaration {
  readonly route: Route;
  readonly instance: RoutedInstance;
}

export function collectClaims(
  service: string,
  instances: Iterable<RoutedInstance>,
  policy: RoutePolicy,
  taken: readonly TakenAddress[] = [],
): ServiceClaims {
  const takenReasons = new Map(taken.flatMap((each) => (each.service === service ? [[each.id, each.reason]] : [])));
  const declarations: Declaration[] = [];
  const problems = new Map<string, RouteProblem>();
  const report = (route: string, kind: RouteProblem['kind'], reason: string): void =>
    void problems.set(`${reason}\n${route}`, { route, service, kind, reason });
  for (const instance of instances) {
    const { routes, invalid } = parseDeclaredRoutes(instance.routes);
    for (const { text, reason, placeholder } of invalid)
      report(excerpt(text), 'invalid', placeholder && !isTcpRoute(text) ? `${reason}; ${PLACEHOLDER_EFFECT}` : reason);
    for (const route of [...routes, ...invalid.flatMap(({ placeholder }) => placeholder ?? [])]) {
      const rejection =
        findRouteRejection(policy, service, route) ??
        findInstanceRejection(policy, instance) ??
        takenReasons.get(instance.id);
      if (rejection === undefined) declarations.push({ route, instance });
      else if (!route.options?.isInvalid) report(formatRoute(route), 'rejected', rejection);
      // Its requests would otherwise reach a shorter route, which lacks its snippets.
      if (rejection !== undefined && rejection === takenReasons.get(instance.id))
        declarations.push({ route: toPlaceholder(route), instance });
    }
  }
  const byKey = groupBy(declarations, ({ route }) => formatRouteKey(route));
  return { claims: [...byKey.values()].flatMap((own) => toClaims(service, own)), problems: [...problems.values()] };
}

/** Whether the proxy answers the route's requests with the maintenance page. */
export const isInMaintenance = ({ route, usable, instances }: Claim): boolean =>
  usable.length === 0 && !isRedirect(route) && instances.some(({ state }) => state === 'maintenance');

const isInUse = (instance: RoutedInstance): boolean => isUsable(instance) && instance.weight > 0;

/** Returns one claim for each variant of a host and path. They all get the snippets that any of them asks for. */
function toClaims(service: string, all: readonly Declaration[]): Claim[] {
  const invalidIds = new Set(all.flatMap(({ route, instance }) => (route.options?.isInvalid ? instance.id : [])));
  const declarations = all.filter(({ route, instance }) => route.options?.isInvalid || !invalidIds.has(instance.id));
  const valid = declarations.filter(({ route }) => !route.options?.isInvalid);
  const inUse = valid.filter(({ instance }) => isInUse(instance));
  const shared = mergeOptions((inUse.length > 0 ? inUse : valid).flatMap(({ route }) => route.options ?? []));
  return [...groupBy(declarations, ({ route }) => formatVariant(route)).values()].flatMap((alike): Claim | [] => {
    const route = alike[0]?.route;
    if (route === undefined) return [];
    const instances = [...new Set(alike.map(({ instance }) => instance))].sort((a, b) => compareCodeUnits(a.id, b.id));
    const { grpc, https, isInvalid, redirect } = route.options ?? NO_OPTIONS;
    if (isInvalid) return { route, service, instances, usable: [] };
    const options = redirect === undefined ? mergeOptions([{ ...(shared ?? NO_OPTIONS), grpc, https }]) : route.options;
    return { route: { ...route, options }, service, instances, usable: instances.filter(isInUse) };
  });
}

export const hasTcpPort = ({ port, protocol }: Pick<Instance, 'port' | 'protocol'>): boolean =>
  port !== 0 && protocol === 'tcp';

function findInstanceRejection(policy: RoutePolicy, instance: RoutedInstance): string | undefined {
  return hasTcpPort(instance) ? findAddressRejection(policy, instance.ip) : 'the instance has no TCP port';
}

function excerpt(text: string): string {
  return text.length > QUOTED_ROUTE_CHARS_MAX ? `${text.slice(0, QUOTED_ROUTE_CHARS_MAX)}...` : text;
}

/** What each load balancer does with a URL. Shown by the CLI and the console. */
import { compareNames } from '../grouping.ts';
import type { RoutedInstance } from '../routes/claims.ts';
import { matchRequest, type PathFault, type RouteRequest } from '../routes/match.ts';
import { formatRoute, formatRouteKey, formatVariant, isRedirect, parseRouteOrPlaceholder } from '../routes/route.ts';
import { arrangeSites } from '../routes/sites.ts';
import { isPlaceholder } from '../routes/table.ts';
import { formatEndpoint } from '../services/instance.ts';
import { findOptionProblem, listRouteRenderers, PERMISSIVE_ROUTING, type RouteRenderer } from './route-renderers.ts';
import {
  buildReportedTable,
  formatId,
  groupRoutedInstances,
  type RouteSources,
  type RouteStatus,
} from './route-status.ts';

export interface UrlReceiver {
  readonly id: string;
  readonly address: string;
  readonly weight: number;
}

export interface UrlAnswer {
  /** The renderers with this answer. Empty if they all agree. */
  readonly renderers: readonly string[];
  /** Set if the proxy answers by itself. */
  readonly status?: 308 | 400 | 404 | 503 | undefined;
  readonly fault?: PathFault | undefined;
  readonly route?: string | undefined;
  readonly service?: string | undefined;
  /** The path that the instances receive. */
  readonly path?: string | undefined;
  readonly instances: readonly UrlReceiver[];
  /** The number of held instances that receive it too. The store no longer has their records. */
  readonly held: number;
}

export interface UrlAnswers {
  readonly answers: readonly UrlAnswer[];
  /** Why the load balancers may answer differently. */
  readonly doubt: 'services' | 'renderers' | undefined;
}

/** Follows from the store's records. The route's status says whether a load balancer has applied them. */
export function answerUrl(sources: RouteSources, request: RouteRequest): UrlAnswers {
  const renderers = listRouteRenderers(sources.files, sources.nodes, sources.hasAllFiles);
  const instances = groupRoutedInstances(sources.records);
  // Most renderers report the same, so each distinct report is evaluated once.
  const evaluations = new Map<string, Omit<UrlAnswer, 'renderers'>>();
  const groups = new Map<string, UrlAnswer>();
  for (const renderer of renderers) {
    const routing = JSON.stringify(renderer.routing);
    const answer = evaluations.get(routing) ?? answerRequest(renderer, instances, request);
    evaluations.set(routing, answer);
    const key = JSON.stringify(answer);
    const names = [...(groups.get(key)?.renderers ?? []), renderer.name ?? ''];
    groups.set(key, { renderers: names.sort(compareNames), ...answer });
  }
  const answers = [...groups.values()].map((each) => (groups.size === 1 ? { ...each, renderers: [] } : each));
  const hasPolicies = sources.hasAllFiles && renderers.every(({ routing }) => routing !== PERMISSIVE_ROUTING);
  return { answers, doubt: !sources.hasAllServices ? 'services' : hasPolicies ? undefined : 'renderers' };
}

function answerRequest(
  { routing }: RouteRenderer,
  registered: ReadonlyMap<string, readonly RoutedInstance[]>,
  request: RouteRequest,
): Omit<UrlAnswer, 'renderers'> {
  const { sites } = arrangeSites(buildReportedTable(routing, registered), routing.policy);
  const { claim, fault } = matchRequest(sites, request);
  const nobody = { instances: [], held: 0 };
  if (claim === undefined) return { status: fault === undefined ? 404 : 400, fault, ...nobody };
  const { route, service, usable } = claim;
  const declaration = { route: formatRoute(route), service };
  const isRefused = findOptionProblem(routing, route)?.state === 'refused';
  if (isRedirect(route) && !isRefused) return { status: 308, ...declaration, ...nobody };
  if (usable.length === 0 || isRefused) return { status: 503, ...declaration, ...nobody };
  const id = formatId(declaration);
  return {
    ...declaration,
    path: route.strip ? request.path.slice(route.path.length) || '/' : request.path,
    instances: usable.flatMap((each) =>
      each.held ? [] : { id: each.id, address: formatEndpoint(each), weight: each.weight },
    ),
    held: routing.held.reduce((sum, each) => sum + (formatId(each) === id ? each.count : 0), 0),
  };
}

/** Whether any load balancer selects the route. An invalid declaration is listed with its own text, so options are ignored. */
export function isSelected({ answers }: UrlAnswers, status: RouteStatus): boolean {
  const toKey = (text: string): string | undefined => {
    const route = parseRouteOrPlaceholder(text);
    return route && (isPlaceholder({ route }) ? `${formatRouteKey(route)} invalid` : formatVariant(route));
  };
  return answers.some(
    ({ route, service }) => route !== undefined && service === status.service && toKey(route) === toKey(status.route),
  );
}

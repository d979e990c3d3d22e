import { formatRoute, parseDeclaredRoutes } from '../../model/routes/route.ts';
import type { LabelSetting } from '../definitions/labels/settings.ts';
import type { Layout } from '../layouts/layout.ts';
import { hasRouteLayout, MISSING_ROUTE_LAYOUT } from '../layouts/route-layout.ts';
import { describeInvalidRoutes } from '../service/invalid-routes.ts';
import type { AgentService } from '../service/service.ts';

/** `source` is the setting that declares the routes. `layouts` is undefined if the agent's layouts are unknown. */
export function explainRoutes(
  declared: AgentService['routes'],
  source: string | undefined,
  layouts: readonly Layout[] | undefined,
): string[] {
  const { routes } = parseDeclaredRoutes(declared);
  const isUnpublished = routes.length > 0 && layouts !== undefined && !hasRouteLayout(layouts);
  const warnings = [
    ...describeInvalidRoutes(declared).map((text) => `${source}: ${text}`),
    ...(isUnpublished ? [`routes have no effect: ${MISSING_ROUTE_LAYOUT}`] : []),
  ];
  return [
    ...routes.map((route) => `route ${formatRoute(route)} from ${source}`),
    ...warnings.map((warning) => `warning: ${warning}`),
  ];
}

/** Names the origin of a setting. The `route` attribute must not be mistaken for a route. */
export function describeSetting(key: string, { source, isOwnLabel }: LabelSetting): string[] {
  if (key === 'routes') return [`attribute routes from ${source}`];
  if (key !== 'route') return [`${key} from ${source}`];
  return isOwnLabel ? [] : [`attribute route from ${source}; to declare a route, use roster.route or ROSTER_ROUTE`];
}

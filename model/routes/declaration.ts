/** Converts the routes that a source declares to the `routes` field of an instance. */
import type { Instance } from '../services/instance.ts';
import { INSTANCE_ROUTES_MAX, splitRoutes } from './route.ts';

/** Longer than any valid route, so truncation cannot make a route valid. */
export const DECLARED_ROUTE_CHARS_MAX = 400;
const VERBATIM_LIST_CHARS_MAX = 4_096;
const ELLIPSIS = '...';

/**
 * Each text may be a comma-separated list. Invalid routes are kept, as is the first route over the limit, so that
 * readers can report them. Without routes, the field is omitted.
 */
export function declareRoutes(texts: readonly string[] = []): Pick<Instance, 'routes'> {
  const routes = texts.flatMap(splitRoutes).slice(0, INSTANCE_ROUTES_MAX + 1);
  return routes.length === 0 ? {} : { routes: routes.map(truncate) };
}

/** Bounds a list that is also stored as text, such as an attribute. The result declares the same routes. */
export function boundRouteList(text: string): string {
  return text.length <= VERBATIM_LIST_CHARS_MAX ? text : (declareRoutes([text]).routes ?? []).join(',');
}

function truncate(text: string): string {
  if (text.length <= DECLARED_ROUTE_CHARS_MAX) return text;
  return text.slice(0, DECLARED_ROUTE_CHARS_MAX - ELLIPSIS.length) + ELLIPSIS;
}

/** Converts the routes that a source declares to the `routes` field of an instance. */
import type { Instance } from '../services/instance.ts';
import { isProtected } from './options.ts';
import { INSTANCE_ROUTES_MAX, parseRouteOrPlaceholder, ROUTE_CHARS_MAX, splitRoutes } from './route.ts';

const VERBATIM_LIST_CHARS_MAX = 4_096;
/** No valid option ends like this, and no valid host and path are that long, so a truncated route is invalid. */
const ELLIPSIS = '...';

/**
 * Each text may be a comma-separated list. Invalid routes are kept, as is the first route over the limit, so that
 * readers can report them. Without routes, the field is omitted.
 */
export function declareRoutes(texts: readonly string[] = []): Pick<Instance, 'routes'> {
  const all = splitRoutes(texts.join()).map(truncate);
  const routes = all.length > INSTANCE_ROUTES_MAX ? putProtectedFirst(all).slice(0, INSTANCE_ROUTES_MAX + 1) : all;
  return routes.length === 0 ? {} : { routes };
}

/** The requests for a skipped route would reach a shorter one, without the snippets. */
function putProtectedFirst(texts: readonly string[]): string[] {
  const first = new Set(
    texts.filter((text) => /[:,]/.test(text) && isProtected(parseRouteOrPlaceholder(text)?.options)),
  );
  return [...first, ...texts.filter((text) => !first.has(text))];
}

/** Bounds a list that is also stored as text, such as an attribute. The result declares the same routes. */
export function boundRouteList(text: string): string {
  return text.length <= VERBATIM_LIST_CHARS_MAX ? text : (declareRoutes([text]).routes ?? []).join(',');
}

function truncate(text: string): string {
  if (text.length <= ROUTE_CHARS_MAX) return text;
  return text.slice(0, ROUTE_CHARS_MAX - ELLIPSIS.length) + ELLIPSIS;
}

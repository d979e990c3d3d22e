/** Turns the sites into the form that nginx's template expects. */
import { groupSites } from '../common/host-groups.ts';
import type { ProxyRoute, ProxySite } from '../common/sites.ts';
import { ALIAS_HEADERS, formatHeaders, type Headers, ID_HEADERS, REQUEST_HEADERS } from './directives.ts';
import { removeAliases } from './header-aliases.ts';
import { returnIds } from './request-id.ts';
import { addLocations } from './route-locations.ts';
import { renameUpstreams } from './upstreams.ts';

/** Keeps a render within its output limit, because every block that sets a header repeats the removals. */
const REMOVAL_CHARS_MAX = 4 * 1024 * 1024;
const OWN_REMOVAL_CHARS = formatHeaders(ALIAS_HEADERS).length;
const LOCATIONS_PER_ROUTE = 4;

type Site = ProxySite<ProxyRoute>;

export interface AdaptedSites {
  readonly sites: readonly Site[];
  readonly global: string;
  readonly removesAliases: boolean;
}

export function adaptSites(original: readonly Site[], global: string, hasIds: boolean): AdaptedSites {
  const finish = (sites: readonly Site[], removals: Headers): Site[] => {
    const located = addLocations(sites, global, { ...REQUEST_HEADERS, ...(hasIds && ID_HEADERS), ...removals });
    return hasIds ? returnIds(located) : located;
  };
  const sites = renameUpstreams(original);
  // Most sites have the same files.
  const edited = new Map<string, string>();
  const edit = (text: string): string => edited.getOrInsertComputed(text, removeAliases);
  if (measureRemovals(sites, edit) > REMOVAL_CHARS_MAX)
    return { sites: finish(sites, {}), global, removesAliases: false };
  const editRoute = (route: ProxyRoute): ProxyRoute =>
    route.options ? { ...route, options: { ...route.options, includes: route.options.includes.map(edit) } } : route;
  const editedSites = sites.map((site) => ({
    ...site,
    includes: site.includes.map(edit),
    routes: site.routes.map(editRoute),
  }));
  return { sites: finish(editedSites, ALIAS_HEADERS), global: edit(global), removesAliases: true };
}

/** Returns an upper bound on the characters that they add. */
function measureRemovals(sites: readonly Site[], edit: (text: string) => string): number {
  const measure = (texts: readonly string[]): number =>
    texts.reduce((sum, text) => sum + edit(text).length - text.length, OWN_REMOVAL_CHARS);
  const servers = groupSites(sites).map((group) => measure(group.sites[0]!.includes));
  const locations = sites.flatMap(({ routes, includes }) =>
    routes.map(({ options }) => (options ? LOCATIONS_PER_ROUTE * measure([...includes, ...options.includes]) : 0)),
  );
  return [...servers, ...locations].reduce((sum, chars) => sum + chars, 0);
}

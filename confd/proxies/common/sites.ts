/** Applies the include files to the routed sites. */

import { isWildcard, isWithinPath, toWildcard } from '../../../model/routes/route.ts';
import { withoutServers } from '../../routes/refusals.ts';
import { escapeDots } from '../../routes/site-view.ts';
import type { RoutedSite, SiteRoute, SiteRouteOptions } from '../../templates/sources/routes.ts';
import { ALL_HOSTS, GLOBAL, type Includes, isSnippetKey } from '../includes/include-files.ts';
import { type Guard, listGuards } from './guards.ts';

/** A route's options as the templates use them. A text is empty if its option is not set. */
export type AppliedOptions = SiteRouteOptions & {
  readonly cookie: string;
  readonly timeout: string;
  /** Also empty if the instances are not verified. */
  readonly caFile: string;
  /** The text of the snippets. */
  readonly includes: readonly string[];
  /** Only for nginx. */
  readonly locations: string;
};

export type ProxyRoute = Omit<SiteRoute, 'options'> & { readonly options: AppliedOptions | false };

export type ProxySite<Route extends SiteRoute = SiteRoute> = Omit<RoutedSite, 'routes'> & {
  readonly routes: readonly Route[];
  readonly guards: readonly Guard[];
  /** Unique. The host, if the site has one. */
  readonly key: string;
  /** The text of the include files that apply to the site, from the general to the specific. */
  readonly includes: readonly string[];
};

export const hasCanaries = ({ routes }: RoutedSite): boolean => routes.some(({ canary }) => canary);

export const withoutCanaries = (site: RoutedSite): RoutedSite => ({
  ...site,
  routes: site.routes.map((route) => ({ ...route, canary: false })),
});

/** The names of a host's own includes. That of a wildcard applies to every host that the wildcard matches. */
export const listIncludeNames = (host: string): string[] => (host === '' ? [] : [...new Set([toWildcard(host), host])]);

/** Picks the includes that belong to a host or a wildcard. */
export const listHostIncludes = (names: Iterable<string>): string[] =>
  [...names].filter((name) => name !== GLOBAL && name !== ALL_HOSTS && !isSnippetKey(name));

/** Returns the unusable include because of which the route answers 503 on this host, if there is one. */
export function findBlocker({ blocked, spares }: Includes, host: string, route: SiteRoute): string | undefined {
  if (blocked.size === 0) return undefined;
  return [GLOBAL, ALL_HOSTS, ...listIncludeNames(host)].find(
    (name) => blocked.has(name) && !spares?.(name, route.name),
  );
}

/** Returns the sites in matching order. Hosts with their own include file get their own site. */
export function applyIncludes(sites: readonly RoutedSite[], files: Includes): ProxySite[] {
  const { texts, blocked } = files;
  const named = listHostIncludes([...texts.keys(), ...blocked]);
  return addSites(sites, named).map((site, index, { length }) => {
    const own = named.length === 0 ? [] : listIncludeNames(site.host);
    const hasOwnInclude = own.some((name) => texts.has(name) || blocked.has(name));
    const routes = dropShadowed(site.routes).map((route) => {
      // HAProxy applies include files in backends, so this site cannot share another site's.
      const isCopied = route.inherited && hasOwnInclude;
      const copy = isCopied ? { ...route, inherited: false, upstream: formatCopyName(route, site) } : route;
      return findBlocker(files, site.host, route) === undefined ? copy : withoutServers(copy);
    });
    const includes = [ALL_HOSTS, ...own].flatMap((name) => texts.get(name) ?? []);
    // Spreading the site would take several times as long.
    const { host, pattern, exact, certificate, digest, routesDigest } = site;
    // Sites without a host come last, so counting from the end keeps their keys when a host is added.
    const [key, guards] = [host || `:${length - index}`, listGuards({ routes })];
    return { host, pattern, exact, certificate, digest, routesDigest, routes, key, includes, guards };
  });
}

/** No route's own upstream name contains this separator. */
const formatCopyName = ({ upstream }: SiteRoute, { host }: RoutedSite): string =>
  `${upstream}__on.${host.replace('*', '')}`;

/** Without these, the first matching route is also the longest. */
function dropShadowed(routes: readonly SiteRoute[]): readonly SiteRoute[] {
  if (routes.length === 1) return routes;
  const covers = (earlier: SiteRoute, { path }: SiteRoute): boolean =>
    earlier.path === '/' || isWithinPath(earlier.path, path);
  return routes.filter((route, at) => !route.inherited || !routes.slice(0, at).some((each) => covers(each, route)));
}

/** Copies the broader site that serves each host today. A host that no route matches gets no site. */
function addSites(sites: readonly RoutedSite[], hosts: readonly string[]): readonly RoutedSite[] {
  if (hosts.length === 0) return sites;
  const byHost = new Map(sites.map((site) => [site.host, site]));
  const hostless = sites.filter(({ host }) => host === '');
  const added = hosts.flatMap((host): RoutedSite | [] => {
    if (byHost.has(host)) return [];
    const broader =
      byHost.get(toWildcard(host)) ?? hostless.find(({ pattern }) => new RegExp(`^${pattern}$`).test(host));
    if (broader === undefined) return [];
    const routes = broader.routes.map((route) => ({ ...route, inherited: true }));
    return { ...broader, host, pattern: escapeDots(host).replace('*', '[^.]+'), exact: !isWildcard(host), routes };
  });
  const all = [...sites, ...added];
  return [...all.filter(({ exact }) => exact), ...all.filter(({ host }) => isWildcard(host)), ...hostless];
}

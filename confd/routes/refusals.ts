/** A route is never served without its options. It answers 503 instead, and the report says why. */

import { isProtected } from '../../model/routes/options.ts';
import { REPORTED_ITEMS_MAX, type RefusedRoute } from '../../model/routing-report.ts';
import type { RoutedPort, RoutedSite, SiteRoute } from '../templates/sources/routes.ts';

/** The reason for each route's name. */
export type Refusals = ReadonlyMap<string, string>;

const TEMPLATE_REASON = 'the template does not apply route options; use the built-in template';

export const withoutServers = (route: SiteRoute): SiteRoute => ({
  ...route,
  servers: [],
  weightedEndpoints: '',
  redirect: '',
  maintenance: false,
  canary: false,
});

export const hasOptions = ({ routes }: RoutedSite): boolean => routes.some(({ options }) => options);

export const UNSERVED_PORTS_REASON = 'the template does not serve TCP routes; use the built-in template';

const LOOP_REASON = "its instances have the address of the load balancer's own port; publish them on another port";

/** `obstacle` is why no TCP route can be served. */
export function refusePorts(ports: readonly RoutedPort[], obstacle: string | undefined): Refusals {
  const refused = ports.filter(({ isClaimed, isLoop }) => (obstacle === undefined ? isLoop : isClaimed));
  return new Map(refused.map(({ name }) => [name, obstacle ?? LOOP_REASON]));
}

/** A template that ignores a redirect answers 503, because the route has no servers. */
export function refuseRedirects(sites: readonly RoutedSite[]): Refusals {
  const names = sites.flatMap(({ routes }) => routes.flatMap(({ name, redirect }) => (redirect === '' ? [] : name)));
  return new Map(names.map((name) => [name, 'the template does not apply redirects; use the built-in template']));
}

export function toRefusedRoutes(refusals: Refusals): RefusedRoute[] {
  const all = [...refusals].map(([route, reason]) => ({ route, reason }));
  if (all.length <= REPORTED_ITEMS_MAX) return all;
  const reason = `${all.length} routes are refused, and this may be one of them; see the renderer's log`;
  return [...all.slice(0, REPORTED_ITEMS_MAX - 1), { reason }];
}

/**
 * Returns the sites for a template that knows nothing of options. It would let `/ADMIN` reach a service through a route
 * next to its protected `/admin`, so such routes are refused too.
 */
export function refuseOptions(sites: readonly RoutedSite[]): { sites: readonly RoutedSite[]; refusals: Refusals } {
  const refusals = new Map<string, string>();
  for (const { routes } of sites.filter(hasOptions)) {
    const guarded = new Map(
      routes.flatMap(({ options, service, name }) => (isProtected(options) ? [[service, name]] : [])),
    );
    for (const { options, service, name } of routes) {
      if (options) refusals.set(name, TEMPLATE_REASON);
      else if (guarded.has(service))
        refusals.set(name, `it would expose ${guarded.get(service)}, because ${TEMPLATE_REASON}`);
    }
  }
  if (refusals.size === 0) return { sites, refusals };
  const strip = (route: SiteRoute): SiteRoute =>
    refusals.has(route.name) ? withoutServers({ ...route, options: false }) : route;
  return { sites: sites.map((site) => ({ ...site, routes: site.routes.map(strip) })), refusals };
}

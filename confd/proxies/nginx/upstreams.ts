/** Names and orders nginx's upstreams. nginx finds an upstream by comparing all names in turn. */
import { createHash } from 'node:crypto';
import type { SiteRoute } from '../../templates/sources/routes.ts';
import type { ProxyRoute, ProxySite } from '../common/sites.ts';

/** 96 bits, so that no label can be crafted to collide with another. */
const DIGEST_CHARS = 24;
const READABLE_CHARS_MAX = 48;

/** Routes are reused until their service changes. */
const renamedRoutes = new WeakMap<ProxyRoute, ProxyRoute>();

/** Names that start differently make loading faster, and short ones keep the largest file within the output limit. */
function rename(route: ProxyRoute): ProxyRoute {
  const cached = renamedRoutes.get(route);
  if (cached !== undefined) return cached;
  const digest = createHash('sha256').update(route.upstream).digest('hex').slice(0, DIGEST_CHARS);
  const renamed = { ...route, upstream: `${digest}.${route.upstream.slice(0, READABLE_CHARS_MAX)}` };
  renamedRoutes.set(route, renamed);
  return renamed;
}

export function renameUpstreams(sites: readonly ProxySite<ProxyRoute>[]): ProxySite<ProxyRoute>[] {
  return sites.map((site) => ({ ...site, routes: site.routes.map(rename) }));
}

/**
 * nginx pools connections by address. Those of an `https` route with several hosts would reach one host with the server name of
 * another.
 */
const canPool = ({ exact }: ProxySite, { options }: SiteRoute): boolean => options === false || !options.https || exact;

type Upstream = Pick<SiteRoute, 'name' | 'servers' | 'canary'> & { readonly sticky: boolean; readonly pooled: boolean };

/** Routes that strip their path come first, because nginx searches for their upstreams on every request. */
export function listUpstreams(sites: readonly ProxySite[]): Upstream[] {
  return sites
    .flatMap((site) => site.routes.map((route) => ({ site, route })))
    .filter(({ route }) => !route.inherited && route.servers.length > 0)
    .sort((a, b) => Number(b.route.strip) - Number(a.route.strip))
    .map(({ site, route }) => ({
      name: route.upstream,
      servers: route.servers,
      canary: route.canary,
      sticky: route.options !== false && route.options.sticky,
      pooled: canPool(site, route),
    }));
}

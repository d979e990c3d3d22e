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

/** Routes that strip their path come first, because nginx searches for their upstreams on every request. */
export function listUpstreams(
  sites: readonly ProxySite[],
): (Pick<SiteRoute, 'name' | 'servers'> & { sticky: boolean })[] {
  return sites
    .flatMap(({ routes }) => routes.filter(({ inherited, servers }) => !inherited && servers.length > 0))
    .sort((a, b) => Number(b.strip) - Number(a.strip))
    .map(({ upstream, servers, options }) => ({
      name: upstream,
      servers,
      sticky: options !== false && options.sticky,
    }));
}

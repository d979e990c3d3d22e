/** Converts sites to the data that templates see. */
import { createHash } from 'node:crypto';
import { type Claim, isInMaintenance } from '../../model/routes/claims.ts';
import { formatRouteKey } from '../../model/routes/route.ts';
import type { Site } from '../../model/routes/sites.ts';
import { formatUpstreamName, listServers, repeatByWeight } from '../../model/routes/upstream.ts';
import type { RoutedSite, SiteRoute } from '../templates/sources/routes.ts';
import { toCanaryView } from './canary-view.ts';

/** Claims are reused until their service changes. */
const routeViews = new WeakMap<Claim, SiteRoute>();
/** Keyed by the site's first own claim, which determines its host. */
const siteViews = new WeakMap<Claim, { readonly site: Site; readonly thumbprint: string; readonly view: RoutedSite }>();

/** A character class needs no backslash, which each proxy would quote differently. */
export const escapeDots = (text: string): string => text.replaceAll('.', '[.]');

const hash = (value: unknown): string => createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16);

function formatHostPattern({ kind, host }: Site): string {
  if (kind === 'any') return '.*';
  return kind === 'subdomains' ? `.+${escapeDots(`.${host}`)}` : escapeDots(host).replace('*', '[^.]+');
}

function toRouteView(claim: Claim): SiteRoute {
  const { route, service, usable } = claim;
  const cached = routeViews.get(claim);
  if (cached !== undefined) return cached;
  const redirect = route.options?.redirect ?? '';
  const servers = redirect === '' ? listServers(usable) : [];
  const view = {
    path: route.path || '/',
    pattern: escapeDots(route.path),
    strip: route.strip,
    service,
    upstream: formatUpstreamName(route),
    inherited: false,
    servers,
    weightedEndpoints: repeatByWeight(servers).join(' '),
    name: formatRouteKey(route),
    options: (redirect === '' && route.options) || (false as const),
    redirect,
    maintenance: isInMaintenance(claim),
    canary: toCanaryView(claim, servers) ?? (false as const),
  };
  routeViews.set(claim, view);
  return view;
}

/** The digests include `thumbprint`, so that the probe also confirms the answer to the host's challenges. */
export function toSiteView(
  site: Site,
  findCertificate: (host: string) => string | undefined,
  thumbprint = '',
): RoutedSite {
  const host = site.kind === 'subdomains' ? '' : site.host;
  const certificate = findCertificate(host) ?? '';
  const [first] = site.own;
  const cached = first && siteViews.get(first);
  if (cached?.view.certificate === certificate && cached.thumbprint === thumbprint && hasSameClaims(cached.site, site))
    return cached.view;
  const view = buildSiteView(site, host, certificate, thumbprint);
  if (first !== undefined) siteViews.set(first, { site, thumbprint, view });
  return view;
}

function hasSameClaims(a: Site, b: Site): boolean {
  return (['own', 'inherited'] as const).every(
    (kind) => a[kind].length === b[kind].length && a[kind].every((claim, at) => claim === b[kind][at]),
  );
}

function buildSiteView(site: Site, host: string, certificate: string, thumbprint: string): RoutedSite {
  const routes = [
    ...site.own.map(toRouteView),
    ...site.inherited.map((claim) => ({ ...toRouteView(claim), inherited: true })),
  ];
  const routesDigest = hash([
    host + thumbprint,
    routes.map(({ upstream, strip, options, redirect }) => [upstream + redirect, strip, ...(options ? [options] : [])]),
  ]);
  return {
    host,
    pattern: formatHostPattern(site),
    exact: site.kind === 'exact',
    certificate,
    // A new ID at the same address must not cause a reload.
    digest: hash([
      routesDigest,
      routes.map(({ servers }) => servers.map((each) => ({ ...each, instanceId: undefined }))),
    ]),
    routesDigest,
    routes,
  };
}

/** Decides which hosts Caddy serves over HTTPS. It obtains a certificate for each of them, unless one is loaded. */

import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { isLeftToCaddy } from '../../routes/issuer/view.ts';
import type { RoutedSite } from '../../templates/sources/routes.ts';

/**
 * Caddy issues certificates for these itself. A public wildcard would need a DNS challenge, and Caddy 2.10 and later would
 * rely on it for the hosts under it.
 */
export const LOCAL_HOST = '[.](localhost|local|home[.]arpa)$';

/**
 * Matches the hosts that Caddy must not order, such as those under `.test`. Once `domains` are set, Roster orders the hosts in
 * them, and nobody may order the others. Caddy keeps the hosts that it already has in `dest`, which would otherwise lose HTTPS.
 */
export function matchReservedHosts(domains: readonly string[], dest: string): (host: string) => boolean {
  let current: ReadonlySet<string> | undefined;
  return (host) => {
    if (isLeftToCaddy(host, domains)) return false;
    current ??= new Set(readFileOrEmpty(dest).match(/(?<=^https:\/\/)[\w.-]+/gm));
    return !current.has(host);
  };
}

export function listHttpsHosts(sites: readonly RoutedSite[], isReserved: (host: string) => boolean): string[] {
  const localHost = new RegExp(LOCAL_HOST);
  const isManaged = ({ host, exact, routes }: RoutedSite): boolean =>
    (exact || localHost.test(host)) && routes.some(({ inherited }) => !inherited) && !isReserved(host);
  return sites.filter((site) => site.certificate !== '' || isManaged(site)).map(({ host }) => host);
}

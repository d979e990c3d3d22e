/** Finds this host's externally reachable addresses, in order of preference. */
import { isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { type DefaultRoute, readDefaultRoutes } from './default-routes.ts';

/**
 * Interfaces created by container engines, hypervisors and tunnels. Unless they carry a default route, their addresses
 * rank last, because other hosts can rarely reach them.
 */
const VIRTUAL_INTERFACE_PATTERN = /^(?:docker|br-|veth|virbr|cni|cbr|flannel|podman|lxc|lxd|u?tun|tap|wg|tailscale)/;

export interface HostAddress {
  readonly ip: string;
  readonly interface: string;
}

/**
 * Returns the addresses of interfaces with a default route first, then those of other physical interfaces, then virtual
 * ones, with IPv4 before IPv6 in each group. Loopback and link-local addresses are left out.
 */
export function hostAddresses(
  interfaces = networkInterfaces(),
  routes: readonly DefaultRoute[] = readDefaultRoutes(),
): HostAddress[] {
  const computeRank = (name: string, ip: string): number => {
    const route = routes.findIndex((found) => isRouteForAddress(found, { ip, interface: name }));
    return route >= 0 ? route : routes.length + Number(isVirtualInterface(name)) * 2 + Number(!isIPv4(ip));
  };
  const found = Object.entries(interfaces).flatMap(([name, addresses]) =>
    (addresses ?? [])
      .filter((entry) => !entry.internal && !isLinkLocal(entry.address))
      .map((entry) => ({
        ip: entry.address,
        interface: name,
        rank: computeRank(name, entry.address),
      })),
  );
  return found.sort((a, b) => a.rank - b.rank).map(({ ip, interface: name }) => ({ ip, interface: name }));
}

export const isVirtualInterface = (name: string): boolean => VIRTUAL_INTERFACE_PATTERN.test(name);

export const isRouteForAddress = (route: DefaultRoute, address: HostAddress): boolean =>
  route.interface === address.interface && route.family === (isIPv4(address.ip) ? 4 : 6);

export function isLinkLocal(ip: string): boolean {
  return ip.startsWith('169.254.') || /^fe[89ab]/i.test(ip);
}

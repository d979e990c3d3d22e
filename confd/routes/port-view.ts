/** Converts TCP routes to the data that the built-in templates see. */
import { locateAddress } from '../../lib/net/interfaces.ts';
import type { Claim } from '../../model/routes/claims.ts';
import { formatTcpHost, formatTcpUpstream } from '../../model/routes/tcp-port.ts';
import { listServers } from '../../model/routes/upstream.ts';
import type { RoutePolicy } from '../../model/routing-report.ts';
import type { RoutedPort, RouteServer } from '../templates/sources/routes.ts';

/** Every allowed port is open, also without a route. A port that is in use therefore fails for the operator, never for a label. */
export function listPortViews(claims: readonly Claim[], { tcpPorts = [] }: RoutePolicy): RoutedPort[] {
  const ports = tcpPorts === 'any' ? [] : tcpPorts;
  // One connection to such an instance would loop until it has used up the port's share.
  const isOwnListener = ({ ip, port }: RouteServer): boolean => ports.includes(port) && locateAddress(ip) === 'own';
  return ports.map((port) => {
    const name = formatTcpHost(port);
    const claim = claims.find(({ route }) => route.host === name);
    const all = listServers(claim?.usable ?? []);
    const servers = all.filter((server) => !isOwnListener(server));
    return {
      port,
      name,
      upstream: formatTcpUpstream(port),
      isClaimed: claim !== undefined,
      isLoop: all.length > 0 && servers.length === 0,
      servers,
    };
  });
}

/** Converts TCP routes to the data that the built-in templates see. */
import type { Claim } from '../../model/routes/claims.ts';
import { formatTcpHost, formatTcpUpstream } from '../../model/routes/tcp-port.ts';
import { listServers } from '../../model/routes/upstream.ts';
import type { RoutePolicy } from '../../model/routing-report.ts';
import type { RoutedPort } from '../templates/sources/routes.ts';

/** Every allowed port is open, also without a route. A port that is in use therefore fails for the operator, never for a label. */
export function listPortViews(claims: readonly Claim[], { tcpPorts = [] }: RoutePolicy): RoutedPort[] {
  return (tcpPorts === 'any' ? [] : tcpPorts).map((port) => {
    const name = formatTcpHost(port);
    const claim = claims.find(({ route }) => route.host === name);
    const servers = listServers(claim?.usable ?? []);
    return { port, name, upstream: formatTcpUpstream(port), isClaimed: claim !== undefined, servers };
  });
}

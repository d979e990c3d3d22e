/**
 * A TCP route claims a port of the load balancers, and is written `tcp:PORT`. That text takes the place of a route's host, so
 * the rules of ownership apply to it unchanged, and it matches no HTTP request.
 */
import { InvalidRecord } from '../invalid-record.ts';

export const TCP_PORTS_MAX = 100;

const PREFIX = 'tcp:';
const PORT = /^[1-9]\d{0,4}$/;

export const formatTcpHost = (port: number): string => `${PREFIX}${port}`;

/** Accepts a route's host, or its whole text. */
export const isTcpRoute = (text: string): boolean => /^tcp:\d/.test(text);

/** Such an instance gets no probes, because servers such as MySQL block hosts that connect and send nothing. */
export const hasOnlyTcpRoutes = ({ routes = [] }: { readonly routes?: readonly string[] | undefined }): boolean =>
  routes.length > 0 && routes.every(isTcpRoute);

export const readTcpPort = (host: string): number => Number(host.slice(PREFIX.length));

/** No HTTP route's upstream has such a name. */
export const formatTcpUpstream = (port: number): string => `tcp.${port}`;
export const isTcpUpstream = (name: string): boolean => /^tcp\.\d+$/.test(name);

const isPort = (text: string): boolean => PORT.test(text) && Number(text) <= 65_535;

export function parseTcpHost(text: string): string | InvalidRecord {
  return isPort(text.slice(PREFIX.length)) ? text : new InvalidRecord('expected tcp:PORT, with a port from 1 to 65535');
}

/** The result is sorted. */
export function parseTcpPorts(items: readonly string[]): number[] | InvalidRecord {
  const invalid = items.find((item) => !isPort(item));
  if (invalid !== undefined) return new InvalidRecord(`${JSON.stringify(invalid)} is not a port from 1 to 65535`);
  const ports = [...new Set(items.map(Number))].sort((a, b) => a - b);
  return ports.length > TCP_PORTS_MAX ? new InvalidRecord(`is limited to ${TCP_PORTS_MAX} ports`) : ports;
}

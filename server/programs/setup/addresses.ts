/** Derives member URLs from member names and addresses. */
import { isIP } from 'node:net';
import { UsageError } from '../../../core/util/usage-error.ts';
import type { FlagTable } from '../../../lib/flags/table.ts';
import { checkUrl, integer, list, text } from '../../../lib/flags/values.ts';

export const LOCAL_ADDRESS = '127.0.0.1';
export const DATA_DIR = '/var/lib/roster';
export const RETENTION = '24h';
const CLIENT_PORT = 2379;

export const addressFlags = {
  name: text('', 'name of this member (default: the hostname)'),
  address: text('', `address that other hosts use to reach this member (default: ${LOCAL_ADDRESS}, local access only)`),
  'listen-address': text(
    '',
    "address to listen on, if the member's address is behind NAT or not up yet; 0.0.0.0 opens every interface (default: the member's address)",
  ),
  members: list('all cluster members, including this one, as NAME=ADDRESS; use instead of --address'),
  'client-port': integer(CLIENT_PORT, 1, 65_535, 'port for client traffic'),
  'peer-port': integer(2380, 1, 65_535, 'port for peer traffic'),
} as const satisfies FlagTable;

export interface MemberPlan {
  readonly name: string;
  /** Maps each member's name to its IP address or hostname. */
  readonly members: ReadonlyMap<string, string>;
  /** Empty to listen on this member's own address. */
  readonly listenAddress: string;
  readonly dataDir: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly scheme: 'http' | 'https';
}

/** Returns the members of a new cluster, from --members or --address. Throws a UsageError. */
export function resolveMembers(
  name: string,
  flags: { address: string; members: readonly string[] },
  defaultAddress = LOCAL_ADDRESS,
): MemberPlan['members'] {
  if (flags.members.length === 0) return new Map([[name, checkAddress(flags.address || defaultAddress)]]);
  if (flags.address !== '') throw new UsageError("--members already includes this member's address; remove --address");
  const members = parseMembers(flags.members);
  if (!members.has(name)) throw new UsageError(`this member's name, ${name}, is not listed in --members; set --name`);
  return members;
}

export function checkAddress(address: string, flag = 'address'): string {
  if (isHost(address)) return address;
  throw new UsageError(`invalid --${flag} ${JSON.stringify(address)}: expected an IP address or a hostname`);
}

/** Parses entries such as `a=10.0.0.1`. Throws a UsageError. */
export function parseMembers(words: readonly string[]): Map<string, string> {
  const members = new Map<string, string>();
  for (const word of words) {
    const [, name, address] = /^([^=]+)=([^=/]+)$/.exec(word) ?? [];
    if (name === undefined || !isHost(address!))
      throw new UsageError(`invalid member ${JSON.stringify(word)}: expected NAME=ADDRESS, such as a=10.0.0.1`);
    if (members.has(name)) throw new UsageError(`two members are named ${name}`);
    members.set(name, address!);
  }
  return members;
}

/** Whether `address` is an IP address or a host name, without a port. */
export function isHost(address: string): boolean {
  const isWellFormed = isIP(address) !== 0 || /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/i.test(address);
  return isWellFormed && URL.canParse(formatUrl('http', address, CLIENT_PORT));
}

/** Returns the `roster serve` flags that hold this member's URLs. */
export function buildUrlSettings(plan: MemberPlan): Record<string, string> {
  const { name, members, listenAddress, clientPort, peerPort, scheme } = plan;
  const address = members.get(name)!;
  const listenHost = checkAddress(listenAddress || address, 'listen-address');
  const localHosts = isLoopback(listenHost) || isWildcard(listenHost) ? [] : [LOCAL_ADDRESS];
  const clientUrl = (host: string) => formatUrl(scheme, host, clientPort);
  const peerUrl = (host: string) => formatUrl(scheme, host, peerPort);
  return {
    'listen-client-urls': [listenHost, ...localHosts].map(clientUrl).join(','),
    'advertise-client-urls': clientUrl(address),
    'listen-peer-urls': peerUrl(listenHost),
    'initial-advertise-peer-urls': peerUrl(address),
  };
}

export function formatInitialCluster({ members, peerPort, scheme }: MemberPlan): string {
  return [...members].map(([name, host]) => `${name}=${formatUrl(scheme, host, peerPort)}`).join(',');
}

/** Expands `host` or `host:port` into a client URL. Throws a UsageError. */
export function toEndpointUrl(endpoint: string, hasTls: boolean): string {
  const scheme = hasTls ? 'https' : 'http';
  if (isHost(endpoint)) return formatUrl(scheme, endpoint, CLIENT_PORT);
  if (hasTls && endpoint.startsWith('http://')) throw new UsageError(`${endpoint} does not use TLS; use https://`);
  return checkUrl(endpoint.includes('://') ? endpoint : `${scheme}://${endpoint}`);
}

/** `host` must satisfy {@link isHost}. */
export function isWildcard(host: string): boolean {
  return ['0.0.0.0', '[::]'].includes(new URL(formatUrl('http', host, CLIENT_PORT)).hostname);
}

export function isLoopback(address: string): boolean {
  return address === 'localhost' || address === '::1' || (isIP(address) === 4 && address.startsWith('127.'));
}

function formatUrl(scheme: MemberPlan['scheme'], host: string, port: number): string {
  return `${scheme}://${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
}

/**
 * Discovers a cluster through SRV records: either the initial members and their peer URLs, or the client endpoints.
 * Uses etcd's record names (`_etcd-server-ssl._tcp`, `_etcd-server._tcp`, `_etcd-client-ssl._tcp`,
 * `_etcd-client._tcp`).
 */
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type { Dns, SrvRecord } from './dns.ts';

export interface SrvDomain {
  /** See --discovery-srv. */
  readonly domain: string;
  /** See --discovery-srv-name. */
  readonly serviceName: string;
}

export interface SrvUrl {
  readonly url: string;
  readonly priority: number;
  readonly weight: number;
}

interface ResolvedRecord extends SrvRecord {
  readonly scheme: 'http' | 'https';
  readonly url: string;
}

export interface DiscoveredMembers {
  /** In --initial-cluster format. Other members get numeric names until they announce their own. */
  readonly initialCluster: string;
  /** This member's URLs according to the records. Sorted. */
  readonly ownUrls: readonly string[];
}

/**
 * Returns the initial members. This member is identified by the record whose host and port, or address and port, match
 * one of its advertised URLs. Throws a RosterError if there are no records or none match.
 */
export async function lookUpSrvMembers(
  dns: Pick<Dns, 'resolveSrv' | 'resolveAddresses'>,
  target: SrvDomain,
  self: { readonly name: string; readonly advertised: readonly string[] },
): Promise<DiscoveredMembers> {
  const found = await lookUpRecords(dns, 'etcd-server', target);
  const own = await indexByAddress(dns, self.advertised);
  const parts: string[] = [];
  const ownUrls: string[] = [];
  const reasons: string[] = [];
  let others = 0;
  for (const record of found) {
    const addresses = await resolveHostPorts(dns, record);
    const match = addresses.find((address) => own.has(address));
    const advertised = match === undefined ? undefined : own.get(match)!;
    if (advertised !== undefined && !advertised.startsWith(`${record.scheme}:`)) {
      reasons.push(`${record.url} uses a different scheme than --initial-advertise-peer-urls ${advertised}`);
    } else if (advertised !== undefined) {
      parts.push(`${self.name}=${record.url}`);
      ownUrls.push(record.url);
    } else parts.push(`${buildPlaceholderName(others++, self.name)}=${record.url}`);
  }
  if (ownUrls.length === 0) {
    const details = [...reasons, describeMismatch(found, self.advertised)].join('; ');
    throw discoveryError(`cannot find local etcd member "${self.name}" in SRV records of ${target.domain}: ${details}`);
  }
  return { initialCluster: parts.join(','), ownUrls: ownUrls.sort() };
}

/** Maps each host and port under which one of the URLs can be reached to that URL. */
async function indexByAddress(
  dns: Pick<Dns, 'resolveAddresses'>,
  urls: readonly string[],
): Promise<Map<string, string>> {
  const index = new Map<string, string>();
  for (const url of urls)
    for (const address of await resolveHostPorts(dns, splitHostPort(url))) index.set(address, url);
  return index;
}

function describeMismatch(found: readonly SrvUrl[], advertised: readonly string[]): string {
  const records = found.map(({ url }) => url).join(', ');
  return `the SRV records point to ${records}, but --initial-advertise-peer-urls is ${advertised.join(', ')}`;
}

/** Returns the client URLs, lowest priority value first. Throws a RosterError if there are no records. */
export async function lookUpSrvEndpoints(dns: Pick<Dns, 'resolveSrv'>, target: SrvDomain): Promise<SrvUrl[]> {
  return (await lookUpRecords(dns, 'etcd-client', target)).map(({ url, priority, weight }) => ({
    url,
    priority,
    weight,
  }));
}

/** Combines the records of both schemes, as etcd does. If the lookup of one scheme fails, the other is still used. */
async function lookUpRecords(
  dns: Pick<Dns, 'resolveSrv'>,
  service: string,
  target: SrvDomain,
): Promise<ResolvedRecord[]> {
  const suffix = target.serviceName === '' ? '' : `-${target.serviceName}`;
  const names = {
    https: `_${service}-ssl${suffix}._tcp.${target.domain}`,
    http: `_${service}${suffix}._tcp.${target.domain}`,
  };
  const errors: RosterError[] = [];
  const found: ResolvedRecord[] = [];
  for (const scheme of ['https', 'http'] as const) {
    const records = await dns.resolveSrv(names[scheme]).catch((error: RosterError) => {
      errors.push(error);
      return [];
    });
    for (const record of records) {
      const host = record.host.includes(':') ? `[${record.host}]` : record.host;
      found.push({ ...record, scheme, url: `${scheme}://${host}:${record.port}` });
    }
  }
  if (found.length > 0) return found;
  throw errors[0] ?? discoveryError(`no SRV records found for ${names.https} or ${names.http}`);
}

/** Returns `host:port` for the host name and for each of its addresses. */
async function resolveHostPorts(
  dns: Pick<Dns, 'resolveAddresses'>,
  endpoint: { host: string; port: number },
): Promise<string[]> {
  const hosts = [endpoint.host.toLowerCase(), ...(await dns.resolveAddresses(endpoint.host))];
  return hosts.map((host) => `${host}:${endpoint.port}`);
}

function splitHostPort(url: string): { host: string; port: number } {
  const { protocol, hostname, port } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, '');
  return { host, port: port === '' ? (protocol === 'https:' ? 443 : 80) : Number(port) };
}

/** Returns the index as a name, prefixed with `_` if it collides with this member's name. */
function buildPlaceholderName(index: number, ownName: string): string {
  return String(index) === ownName ? `_${index}` : String(index);
}

function discoveryError(message: string): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, message);
}

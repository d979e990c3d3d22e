/** Describes a route's instances with names, addresses and weights that every proxy accepts. */
import { compareCodeUnits } from '../grouping.ts';
import { formatEndpoint } from '../services/instance.ts';
import { canonicalizeAddress } from './address-class.ts';
import type { RoutedInstance } from './claims.ts';
import { isWildcard, type Route } from './route.ts';

/** HAProxy's limit. */
const WEIGHT_MAX = 256;
/** The resolution of {@link repeatByWeight}. */
const SHARES = 100;
const LOGGED_ID_CHARS_MAX = 128;

export interface UpstreamServer {
  /** Derived from the address, because an instance's ID is untrusted text. */
  readonly name: string;
  readonly endpoint: string;
  /** Only for logs. It has no character that a proxy or a log format would need to quote. */
  readonly instanceId: string;
  readonly ip: string;
  readonly port: number;
  /** From 1 to 256. */
  readonly weight: number;
}

/**
 * Distinct routes get distinct names, even for nginx, which ignores their case. A hash would not guarantee that. The
 * name omits the service, so that HAProxy can move the route to another one without a reload.
 */
export function formatUpstreamName({ host, path }: Route): string {
  const site = host === '' ? 'any' : isWildcard(host) ? `wildcard${host.slice(1)}` : `host.${host}`;
  const escaped = path.replace(/[^a-z\d./-]/g, (character) => `__${character.charCodeAt(0).toString(16)}`);
  return `${site}${escaped.replaceAll('/', '_')}`;
}

/** Instances with the same address share a server. Weights are scaled down if one is too large. */
export function listServers(instances: readonly RoutedInstance[]): UpstreamServer[] {
  const scale = Math.min(1, WEIGHT_MAX / instances.reduce((largest, { weight }) => Math.max(largest, weight), 1));
  const servers = new Map<string, UpstreamServer>();
  for (const instance of instances) {
    const [ip, port] = [canonicalizeAddress(instance.ip), instance.port];
    const name = `${ip}:${port}`;
    const weight = Math.max(round(instance.weight * scale), servers.get(name)?.weight ?? 1);
    const instanceId = servers.get(name)?.instanceId ?? toLoggedId(instance.id);
    servers.set(name, { name, endpoint: formatEndpoint({ ip, port }), instanceId, ip, port, weight });
  }
  return [...servers.values()].sort((a, b) => compareCodeUnits(a.name, b.name));
}

/** Caddy reads a lone hyphen as no value. */
const toLoggedId = (id: string): string => id.slice(0, LOGGED_ID_CHARS_MAX).replace(/[^\w.:-]|^-?$/g, '_');

/** Repeats each endpoint in proportion to its weight, for proxies that have no weights. */
export function repeatByWeight(servers: readonly UpstreamServer[]): string[] {
  const divisor = servers.reduce((common, { weight }) => findCommonDivisor(common, weight), 0);
  const total = servers.reduce((sum, { weight }) => sum + weight, 0);
  const scale = Math.min(1 / divisor, (SHARES + servers.length) / total);
  return servers.flatMap(({ endpoint, weight }) => Array<string>(round(weight * scale)).fill(endpoint));
}

/** Approximates the length of {@link repeatByWeight}'s result. */
export function estimateShares(instances: readonly RoutedInstance[]): number {
  return instances.length + (instances.some(({ weight }) => weight !== instances[0]?.weight) ? SHARES : 0);
}

export const sumWeights = (instances: readonly RoutedInstance[]): number =>
  listServers(instances).reduce((sum, { weight }) => sum + weight, 0);

const round = (weight: number): number => Math.max(1, Math.round(weight));
const findCommonDivisor = (a: number, b: number): number => (b === 0 ? a : findCommonDivisor(b, a % b));

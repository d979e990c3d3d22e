/** Groups a service's instances by priority, zone and weight for gRPC load balancing. */
import { isIPv6, SocketAddress } from 'node:net';
import { formatEndpoint, type Instance } from '../../../model/services/instance.ts';
import { parsePriority } from '../../catalog/priority.ts';
import type { LocalityLbEndpoints } from './messages.ts';

/** Maximum total weight within one priority. Clients reject larger totals. */
const TOTAL_WEIGHT_MAX = 2 ** 32 - 1;

interface Group {
  readonly zone: string;
  /** The weight of each instance. */
  readonly weight: number;
  readonly instances: Instance[];
}

/**
 * Instances with the lowest `priority` rank first, and among them the instances in the client's zone. Clients fail over
 * to the next rank when no instance of the first is reachable.
 *
 * gRPC balances by locality weight and ignores endpoint weights. Instances with the same zone and weight therefore form
 * one locality, whose weight is the sum of theirs.
 */
export function buildLocalities(instances: readonly Instance[], clientZone: string): LocalityLbEndpoints[] {
  const ranks = new Map<number, Map<string, Group>>();
  for (const instance of dedupeByAddress(instances)) {
    const { weight, attrs } = instance;
    // Normalize to the wire encoding: lone surrogates could give two localities the same name, which clients reject.
    const zone = Buffer.from(attrs.zone ?? '').toString();
    const isNear = zone !== '' && zone === clientZone;
    const rank = 2 * parsePriority(instance) + (isNear ? 0 : 1);
    const groups = getOrAdd(ranks, rank, () => new Map<string, Group>());
    getOrAdd(groups, `${weight} ${zone}`, () => ({ zone, weight, instances: [] })).instances.push(instance);
  }
  const sorted = [...ranks].sort(([a], [b]) => a - b);
  // Clients require priorities to be consecutive, starting at 0.
  return sorted.flatMap(([, groups], priority) => withPriority([...groups.values()], priority));
}

function withPriority(groups: readonly Group[], priority: number): LocalityLbEndpoints[] {
  const sumWeights = ({ weight, instances }: Group): number => weight * instances.length;
  const total = groups.reduce((sum, group) => sum + sumWeights(group), 0);
  const scale = Math.min(1, (TOTAL_WEIGHT_MAX - groups.length) / total);
  return groups.map((group) => ({
    // Clients keep their connections to an instance as long as its locality name is unchanged.
    locality: { region: '', zone: group.zone, sub_zone: group.weight === 1 ? '' : `weight ${group.weight}` },
    lb_endpoints: group.instances.map(({ ip: address, port: port_value }) => ({
      endpoint: { address: { socket_address: { address, port_value } } },
    })),
    load_balancing_weight: { value: Math.max(1, Math.floor(sumWeights(group) * scale)) },
    priority,
  }));
}

/**
 * Sorts the instances so that the encoding is deterministic, and removes duplicate addresses, which clients reject. A
 * duplicate can occur when an instance re-registers under a different ID.
 */
function dedupeByAddress(instances: readonly Instance[]): Instance[] {
  const sorted = instances
    .map((instance) => ({ ...instance, ip: canonicalize(instance.ip) }))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  return [...new Map(sorted.map((instance) => [formatEndpoint(instance), instance])).values()];
}

/** Clients compare parsed addresses, so every spelling of an address must map to the same string. */
function canonicalize(ip: string): string {
  if (!isIPv6(ip)) return ip;
  const { address } = new SocketAddress({ address: ip.split('%')[0]!, family: 'ipv6' });
  // An IPv4-mapped address reaches the same socket as the IPv4 address.
  return address.replace(/^::ffff:(?=\d+\.)/, '');
}

function getOrAdd<K, V>(map: Map<K, V>, key: K, make: () => V): V {
  let value = map.get(key);
  if (value === undefined) {
    value = make();
    map.set(key, value);
  }
  return value;
}

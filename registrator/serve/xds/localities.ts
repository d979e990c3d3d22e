/** Arranges the instances of a service as gRPC's load balancing wants them: by priority, zone and weight. */
import { isIPv6, SocketAddress } from 'node:net';
import { formatEndpoint, type Instance } from '../../../model/services/instance.ts';
import { priorityOf } from '../../catalog/priority.ts';
import type { LocalityLbEndpoints } from './messages.ts';

/** Limit on the sum of the weights of one priority. Clients refuse larger ones. */
const WEIGHTS_MAX = 2 ** 32 - 1;

interface Group {
  readonly zone: string;
  /** The weight of each instance. */
  readonly weight: number;
  readonly instances: Instance[];
}

/**
 * The instances with the lowest `priority` come first, and of those the ones in the client's zone. Clients use the others
 * when none of the first can be reached.
 *
 * gRPC balances by the weights of localities, and ignores those of endpoints. So the instances of a zone with equal
 * weights are one locality, which has the sum of them.
 */
export function localities(instances: readonly Instance[], clientZone: string): LocalityLbEndpoints[] {
  const ranks = new Map<number, Map<string, Group>>();
  for (const instance of distinct(instances)) {
    const { weight, attrs } = instance;
    // As it is sent: lone surrogates would give two localities the same name, which clients reject.
    const zone = Buffer.from(attrs.zone ?? '').toString();
    const isNear = zone !== '' && zone === clientZone;
    const rank = 2 * priorityOf(instance) + (isNear ? 0 : 1);
    const groups = getOrAdd(ranks, rank, () => new Map<string, Group>());
    getOrAdd(groups, `${weight} ${zone}`, () => ({ zone, weight, instances: [] })).instances.push(instance);
  }
  const inOrder = [...ranks].sort(([a], [b]) => a - b);
  // Clients refuse priorities that are not 0, 1, 2 and so on.
  return inOrder.flatMap(([, groups], priority) => withPriority([...groups.values()], priority));
}

function withPriority(groups: readonly Group[], priority: number): LocalityLbEndpoints[] {
  const sumOf = ({ weight, instances }: Group): number => weight * instances.length;
  const total = groups.reduce((sum, group) => sum + sumOf(group), 0);
  const scale = Math.min(1, (WEIGHTS_MAX - groups.length) / total);
  return groups.map((group) => ({
    // An instance keeps its connections while its locality has the same name.
    locality: { region: '', zone: group.zone, sub_zone: group.weight === 1 ? '' : `weight ${group.weight}` },
    lb_endpoints: group.instances.map(({ ip: address, port: port_value }) => ({
      endpoint: { address: { socket_address: { address, port_value } } },
    })),
    load_balancing_weight: { value: Math.max(1, Math.floor(sumOf(group) * scale)) },
    priority,
  }));
}

/**
 * In one order, so that equal instances have equal bytes. Each address is there once, because clients refuse a service that
 * has one twice, as when it is registered again with another id.
 */
function distinct(instances: readonly Instance[]): Instance[] {
  const inOrder = instances
    .map((instance) => ({ ...instance, ip: canonicalize(instance.ip) }))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  return [...new Map(inOrder.map((instance) => [formatEndpoint(instance), instance])).values()];
}

/** Clients compare parsed addresses, so all spellings of one must become the same string. */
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

/**
 * Selects the addresses for one Service port. The result is independent of slice and endpoint order, so all replicas
 * agree on it.
 */
import { isIP } from 'node:net';
import { isInstanceAddress } from '../../../model/services/ip-address.ts';
import { SettingError } from '../../definitions/labels/naming.ts';
import type { AddressMode } from './address-modes.ts';
import type { KubeEndpoint, KubeNode, KubePort, KubeService, KubeSlice } from './api/resources.ts';

export interface ServiceObjects {
  readonly service: KubeService;
  readonly slices: readonly KubeSlice[];
  readonly nodes: ReadonlyMap<string, KubeNode>;
  readonly namedPorts?: NamedPorts | undefined;
}

/**
 * The last known numbers of each target port, which can differ between pods. They are indexed both by `targetPort` name
 * and by Service port, such as `80/tcp`, because a single edit can change either key.
 */
export type NamedPorts = ReadonlyMap<string, readonly number[]>;

export function resolveNamedPorts(
  service: KubeService,
  slices: readonly KubeSlice[],
  previous?: NamedPorts,
): NamedPorts {
  const resolved = new Map<string, readonly number[]>();
  for (const port of service.ports) {
    const numbers = slices.flatMap(({ ports }) => ports.get(port.name) ?? []);
    // Some slices lack this port name, as happens during a rename, so keep the previously known numbers.
    if (numbers.length < slices.length) {
      numbers.push(
        ...(listAliases(port)
          .map((alias) => previous?.get(alias))
          .find(Boolean) ?? []),
      );
    }
    for (const alias of listAliases(port)) resolved.set(alias, [...new Set(numbers)]);
  }
  return resolved;
}

function listAliases({ port, protocol, targetPort }: KubePort): string[] {
  return [...(typeof targetPort === 'string' ? [targetPort] : []), `${port}/${protocol}`];
}

interface Target extends KubeEndpoint {
  /** The pod, node or address. Forms part of the instance ID. */
  readonly unit: string;
  readonly port: number;
}

/** Lower is healthier. A node or load balancer takes the best state of the endpoints behind it. */
const STATE_RANKS = { up: 0, draining: 1, failing: 2 } as const;
/** The API server does not validate an endpoint's pod reference, so the name is checked before it is used in an ID. */
const POD_NAME = /^[a-z\d.-]{1,253}$/;

/**
 * Returns the targets, or the reason that there are currently none.
 * @throws SettingError if the Service does not support this address mode
 */
export function findTargets(objects: ServiceObjects, port: KubePort, mode: AddressMode): Target[] | string {
  const pods = findPods(objects, port);
  if (mode === 'load-balancer') return findLoadBalancers(objects.service, port, pods);
  const targets = mode === 'pod' ? pods : findNodePorts(objects, port, pods);
  if (targets.length > 0) return targets;
  return pods.length === 0
    ? 'it has no endpoints; check the selector and targetPort'
    : 'none of its endpoints is on a node with an IP address';
}

/**
 * Prefers the primary IP family: a dual-stack pod appears in one slice per family and must not get twice the traffic.
 */
function findPods(objects: ServiceObjects, servicePort: KubePort): Target[] {
  const { service, slices } = objects;
  const primary = slices.filter(({ family }) => family === service.family);
  const targets = (primary.length > 0 ? primary : slices).flatMap(({ ports, endpoints }) => {
    const port = findTargetPort(objects, servicePort, ports);
    if (!port || port < 0 || port > 65_535) return [];
    return endpoints
      .filter(({ ip }) => isInstanceAddress(ip))
      .map(({ pod = '', ...endpoint }) => ({
        ...endpoint,
        port,
        unit: POD_NAME.test(pod) ? pod : toUnit(endpoint.ip),
      }));
  });
  return pickHealthiestTargets(targets);
}

/**
 * When a port is renamed, the Service is updated before its slices. To keep its instances registered in the meantime,
 * falls back to a slice port that has the same number and that no other Service port claims.
 */
function findTargetPort(
  { service, namedPorts }: ServiceObjects,
  { name, targetPort }: KubePort,
  ports: KubeSlice['ports'],
): number | undefined {
  if (ports.has(name)) return ports.get(name);
  const isUnclaimed = (other: string): boolean => !service.ports.some((port) => port.name === other);
  const numbers = typeof targetPort === 'number' ? [targetPort] : namedPorts?.get(targetPort);
  return [...ports].find(([other, port]) => numbers?.some((each) => each === port) && isUnclaimed(other))?.[1];
}

/** Uses only nodes that host an endpoint, which works with either `externalTrafficPolicy`. */
function findNodePorts({ service, nodes }: ServiceObjects, { nodePort }: KubePort, pods: readonly Target[]): Target[] {
  if (!nodePort) throw new SettingError('it has no node port; change the Service type to NodePort');
  const matchesFamily = (ip: string): boolean => isInstanceAddress(ip) && `IPv${isIP(ip)}` === service.family;
  const targets = pods.flatMap(({ node = '', zone, state }) => {
    const ip = nodes.get(node)?.addresses.find(matchesFamily);
    return ip === undefined ? [] : { unit: node, ip, port: nodePort, state, node, zone };
  });
  return pickHealthiestTargets(targets);
}

function findLoadBalancers({ type, ingress }: KubeService, { port }: KubePort, pods: readonly Target[]) {
  if (type !== 'LoadBalancer')
    throw new SettingError('it has no load balancer; change the Service type to LoadBalancer');
  if (ingress.length === 0) return 'its load balancer has no address yet';
  const ips = ingress.filter(isInstanceAddress);
  if (ips.length === 0) {
    throw new SettingError(`its load balancer ${ingress[0]} has no IP address; set roster.address to node-port or pod`);
  }
  const state = pods.toSorted(compareTargets)[0]?.state ?? 'failing';
  return pickHealthiestTargets(ips.map((ip) => ({ unit: toUnit(ip), ip, port, state })));
}

/**
 * Returns the healthiest target for each unit, sorted by unit. An endpoint can appear in two slices while it moves
 * between them.
 */
function pickHealthiestTargets(targets: readonly Target[]): Target[] {
  return targets
    .toSorted((a, b) => compareStrings(a.unit, b.unit) || compareTargets(a, b))
    .filter(({ unit }, index, sorted) => unit !== sorted[index - 1]?.unit);
}

/** The JSON comparison breaks ties deterministically. */
const compareTargets = (a: Target, b: Target): number =>
  STATE_RANKS[a.state] - STATE_RANKS[b.state] || compareStrings(JSON.stringify(a), JSON.stringify(b));

const compareStrings = (a: string, b: string): number => Number(a > b) - Number(a < b);

/** Colons separate the parts of an instance ID, so they are replaced in IPv6 addresses. */
const toUnit = (ip: string): string => ip.replaceAll(':', '-');

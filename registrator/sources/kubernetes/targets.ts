/** Selects the addresses of one port of a Service. The result does not depend on the order of slices or endpoints. */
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
 * The numbers that each target port last had, which can differ between pods. They are listed under the name of the
 * `targetPort` and under the Service port, such as `80/tcp`, because one edit can change either.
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

export interface Target extends KubeEndpoint {
  /** The pod, node or address, as a part of the instance ID. */
  readonly unit: string;
  readonly port: number;
}

/** A node or load balancer has the best state of the endpoints behind it. */
const STATE_RANKS = { up: 0, draining: 1, failing: 2 } as const;
/** The API server does not validate the pod reference of an endpoint. */
const POD_NAME = /^[a-z\d.-]{1,253}$/;

/**
 * Returns the reason if there is no target at the moment.
 * @throws SettingError if the Service cannot have such addresses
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

/** A dual-stack pod is in one slice per IP family, and must not get twice the traffic. */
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
  return pickBest(targets);
}

/** When a port is renamed, the Service and its slices change one after the other, which must not empty the list. */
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

/** Only nodes with an endpoint are used, which works with either `externalTrafficPolicy`. */
function findNodePorts({ service, nodes }: ServiceObjects, { nodePort }: KubePort, pods: readonly Target[]): Target[] {
  if (!nodePort) throw new SettingError('it has no node port; change the Service type to NodePort');
  const isOfFamily = (ip: string): boolean => isInstanceAddress(ip) && `IPv${isIP(ip)}` === service.family;
  const targets = pods.flatMap(({ node = '', zone, state }) => {
    const ip = nodes.get(node)?.addresses.find(isOfFamily);
    return ip === undefined ? [] : { unit: node, ip, port: nodePort, state, node, zone };
  });
  return pickBest(targets);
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
  return pickBest(ips.map((ip) => ({ unit: toUnit(ip), ip, port, state })));
}

/** Returns one target per unit, sorted. An endpoint can be in two slices while it moves. */
function pickBest(targets: readonly Target[]): Target[] {
  return targets
    .toSorted((a, b) => compareStrings(a.unit, b.unit) || compareTargets(a, b))
    .filter(({ unit }, index, sorted) => unit !== sorted[index - 1]?.unit);
}

const compareTargets = (a: Target, b: Target): number =>
  STATE_RANKS[a.state] - STATE_RANKS[b.state] || compareStrings(JSON.stringify(a), JSON.stringify(b));

const compareStrings = (a: string, b: string): number => Number(a > b) - Number(a < b);

const toUnit = (ip: string): string => ip.replaceAll(':', '-');

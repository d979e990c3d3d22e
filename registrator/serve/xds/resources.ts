/**
 * The xDS resources for a service: a listener that routes all calls to a cluster, the cluster, and its endpoints. All
 * three are named after the service.
 */
import { encode } from '../../../core/wire/binary.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import {
  type Any,
  Cluster,
  ClusterLoadAssignment,
  DiscoveryType,
  HttpConnectionManager,
  Listener,
  type LocalityLbEndpoints,
  Router,
} from './messages.ts';

/**
 * By default, clients drop calls beyond 1,024 concurrent calls (gRFC A32). The circuit breaker cannot be disabled, so
 * use the largest limit that fits a signed 32-bit integer.
 */
const CONCURRENT_CALLS_MAX = 2 ** 31 - 1;

export const toTypeUrl = ({ name }: MessageType<object>): string => `type.googleapis.com/${name}`;

function pack<T extends object>(type: MessageType<T>, message: Partial<T>): Any {
  return { type_url: toTypeUrl(type), value: encode(type, message) };
}

export function encodeListener(name: string): Any {
  const route = { match: { prefix: '' }, route: { cluster: name } };
  const manager = pack(HttpConnectionManager, {
    route_config: { name, virtual_hosts: [{ name, domains: ['*'], routes: [route] }] },
    http_filters: [{ name: 'router', typed_config: pack(Router, {}) }],
  });
  return pack(Listener, { name, api_listener: { api_listener: manager } });
}

export function encodeCluster(name: string): Any {
  return pack(Cluster, {
    name,
    type: DiscoveryType.values.EDS,
    eds_cluster_config: { eds_config: { ads: {} } },
    circuit_breakers: { thresholds: [{ max_requests: { value: CONCURRENT_CALLS_MAX } }] },
  });
}

export function encodeEndpoints(name: string, localities: LocalityLbEndpoints[]): Any {
  return pack(ClusterLoadAssignment, { cluster_name: name, endpoints: localities });
}

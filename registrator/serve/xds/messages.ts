/**
 * The xDS v3 messages that gRPC clients need, limited to the fields that the agent reads or writes. Names and field
 * numbers match Envoy's API. Clients apply a default to each unset field, and that default is not always "off".
 */
import {
  bytes,
  type Decoded,
  type EnumType,
  enumeration,
  int32,
  message,
  oneof,
  repeated,
  string,
  sub,
  uint32,
} from '../../../core/wire/schema.ts';

/** An encoded message of any type. */
export const Any = message('google.protobuf.Any', { type_url: string(1), value: bytes(2) });
export type Any = Decoded<typeof Any>;

const UInt32Value = message('google.protobuf.UInt32Value', { value: uint32(1) });

// ---- the protocol

const Locality = message('envoy.config.core.v3.Locality', { region: string(1), zone: string(2), sub_zone: string(3) });

const Node = message('envoy.config.core.v3.Node', {
  id: string(1),
  locality: sub(4, () => Locality),
  user_agent_name: string(6),
});

const Status = message('google.rpc.Status', { code: int32(1), message: string(2) });

export const DiscoveryRequest = message('envoy.service.discovery.v3.DiscoveryRequest', {
  version_info: string(1),
  node: sub(2, () => Node),
  resource_names: repeated(string(3)),
  type_url: string(4),
  response_nonce: string(5),
  error_detail: sub(6, () => Status),
});
export type DiscoveryRequest = Decoded<typeof DiscoveryRequest>;

export const DiscoveryResponse = message('envoy.service.discovery.v3.DiscoveryResponse', {
  version_info: string(1),
  resources: repeated(sub(2, () => Any)),
  type_url: string(4),
  nonce: string(5),
});
export type DiscoveryResponse = Decoded<typeof DiscoveryResponse>;

// ---- listeners, with their routes

const RouteMatch = message('envoy.config.route.v3.RouteMatch', { prefix: oneof('path_specifier', string(1)) });

const RouteAction = message('envoy.config.route.v3.RouteAction', { cluster: oneof('cluster_specifier', string(1)) });

const Route = message('envoy.config.route.v3.Route', {
  match: sub(1, () => RouteMatch),
  route: sub(2, () => RouteAction),
});

const VirtualHost = message('envoy.config.route.v3.VirtualHost', {
  name: string(1),
  domains: repeated(string(2)),
  routes: repeated(sub(3, () => Route)),
});

const RouteConfiguration = message('envoy.config.route.v3.RouteConfiguration', {
  name: string(1),
  virtual_hosts: repeated(sub(2, () => VirtualHost)),
});

const HttpFilter = message('envoy.extensions.filters.network.http_connection_manager.v3.HttpFilter', {
  name: string(1),
  typed_config: sub(4, () => Any),
});

export const HttpConnectionManager = message(
  'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager',
  { route_config: sub(4, () => RouteConfiguration), http_filters: repeated(sub(5, () => HttpFilter)) },
);

const ApiListener = message('envoy.config.listener.v3.ApiListener', { api_listener: sub(1, () => Any) });

export const Listener = message('envoy.config.listener.v3.Listener', {
  name: string(1),
  api_listener: sub(19, () => ApiListener),
});

/** The last filter of every listener. It has no settings. */
export const Router = message('envoy.extensions.filters.http.router.v3.Router', {});

// ---- clusters

export const DiscoveryType = {
  name: 'envoy.config.cluster.v3.Cluster.DiscoveryType',
  values: { EDS: 3 },
} as const satisfies EnumType;

const AggregatedConfigSource = message('envoy.config.core.v3.AggregatedConfigSource', {});

const ConfigSource = message('envoy.config.core.v3.ConfigSource', { ads: sub(3, () => AggregatedConfigSource) });

const EdsClusterConfig = message('envoy.config.cluster.v3.Cluster.EdsClusterConfig', {
  eds_config: sub(1, () => ConfigSource),
});

/** Omits the priority, which defaults to DEFAULT, the only priority that gRPC reads. */
const Thresholds = message('envoy.config.cluster.v3.CircuitBreakers.Thresholds', {
  max_requests: sub(4, () => UInt32Value),
});

const CircuitBreakers = message('envoy.config.cluster.v3.CircuitBreakers', {
  thresholds: repeated(sub(1, () => Thresholds)),
});

/** Omits the load balancing policy, which defaults to round robin. */
export const Cluster = message('envoy.config.cluster.v3.Cluster', {
  name: string(1),
  type: enumeration(2, DiscoveryType),
  eds_cluster_config: sub(3, () => EdsClusterConfig),
  circuit_breakers: sub(10, () => CircuitBreakers),
});

// ---- endpoints

const SocketAddress = message('envoy.config.core.v3.SocketAddress', {
  address: string(2),
  port_value: oneof('port_specifier', uint32(3)),
});

const Address = message('envoy.config.core.v3.Address', { socket_address: sub(1, () => SocketAddress) });

const Endpoint = message('envoy.config.endpoint.v3.Endpoint', { address: sub(1, () => Address) });

const LbEndpoint = message('envoy.config.endpoint.v3.LbEndpoint', { endpoint: sub(1, () => Endpoint) });

export const LocalityLbEndpoints = message('envoy.config.endpoint.v3.LocalityLbEndpoints', {
  locality: sub(1, () => Locality),
  lb_endpoints: repeated(sub(2, () => LbEndpoint)),
  load_balancing_weight: sub(3, () => UInt32Value),
  priority: uint32(5),
});
export type LocalityLbEndpoints = Decoded<typeof LocalityLbEndpoints>;

export const ClusterLoadAssignment = message('envoy.config.endpoint.v3.ClusterLoadAssignment', {
  cluster_name: string(1),
  endpoints: repeated(sub(2, () => LocalityLbEndpoints)),
});

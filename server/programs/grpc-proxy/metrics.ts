/** The proxy's Prometheus metrics. Metrics that also exist in etcd's proxy use the same names. */
import { Registry } from 'prom-client';
import type { RpcCounts } from '../../api/monitoring/call-counts.ts';
import { createPlainMetrics } from '../../api/monitoring/plain-metrics.ts';
import { registerProcessMetrics } from '../../api/monitoring/process-metrics.ts';
import { registerRpcMetrics } from '../../api/monitoring/rpc-metrics.ts';
import type { LeaseCounts } from './lease.ts';
import type { ReadCache } from './read-cache.ts';
import type { WatchCounts } from './watch-coalescer.ts';

export interface ProxyMetricsSources {
  readonly cache: ReadCache;
  readonly watches: WatchCounts;
  readonly leases: LeaseCounts;
  readonly calls: RpcCounts;
  readonly clientBytes: () => { readonly received: number; readonly sent: number };
}

export function createProxyMetrics({ cache, watches, leases, calls, clientBytes }: ProxyMetricsSources): Registry {
  const registry = new Registry();
  const { gauge, counter } = createPlainMetrics(registry);
  const prefix = 'etcd_grpc_proxy_';
  counter(`${prefix}cache_hits_total`, 'Serializable reads answered from the cache.', () => cache.hits);
  counter(`${prefix}cache_misses_total`, 'Serializable reads not answered from the cache.', () => cache.misses);
  gauge(`${prefix}cache_keys_total`, 'Responses in the cache.', () => cache.size);
  gauge(`${prefix}watchers_coalescing_total`, 'Client watches that share an upstream watch.', () =>
    Math.max(0, watches.receivers - watches.broadcasts),
  );
  counter(
    `${prefix}events_coalescing_total`,
    'Events delivered through coalesced watches, excluding the first client of each watch.',
    () => watches.eventsShared,
  );
  gauge('roster_grpc_proxy_cache_bytes', 'Size of the cached responses in bytes.', () => cache.bytes);
  gauge('roster_grpc_proxy_watchers', 'Client watches.', () => watches.receivers);
  gauge(
    'roster_grpc_proxy_upstream_watchers',
    'Watches that the proxy has open on the cluster.',
    () => watches.broadcasts,
  );
  counter('roster_grpc_proxy_lease_renewals_total', 'Lease renewals requested by clients.', () => leases.requested);
  counter('roster_grpc_proxy_upstream_lease_renewals_total', 'Lease renewals sent to the cluster.', () => leases.sent);
  counter(
    'etcd_network_client_grpc_received_bytes_total',
    'The total number of bytes received from grpc clients.',
    () => clientBytes().received,
  );
  counter(
    'etcd_network_client_grpc_sent_bytes_total',
    'The total number of bytes sent to grpc clients.',
    () => clientBytes().sent,
  );
  registerRpcMetrics(registry, calls, false);
  registerProcessMetrics(registry);
  return registry;
}

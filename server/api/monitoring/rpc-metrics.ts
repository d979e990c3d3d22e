/**
 * RPC metrics, with the names, labels and help text of grpc-go and etcd (Apache-2.0). Every method's series exist from
 * startup, because computing a rate requires a sample from before the first call.
 */
import type { Registry } from 'prom-client';
import type { StreamingMode } from '../../../core/rpc/rpc.ts';
import { GO_STATUS_NAMES } from '../../../lib/grpc/call/go-status.ts';
import { BOUNDS_MS, mergeHistograms, rebucket } from './buckets.ts';
import type { CallCounts, RpcCounts } from './call-counts.ts';
import { registerHistogram } from './histogram-metric.ts';
import { createPlainMetrics, type Labels } from './plain-metrics.ts';

const METHOD_LABELS = ['grpc_method', 'grpc_service', 'grpc_type'] as const;

/** `extensive` adds call duration histograms. */
export function registerRpcMetrics(registry: Registry, counts: RpcCounts, extensive: boolean): void {
  const methods = [...counts].map(([path, count]) => {
    const labels = buildMethodLabels(path, count);
    return { count, labels, byStatus: GO_STATUS_NAMES.map((grpc_code) => ({ grpc_code, ...labels })) };
  });
  const { counter } = createPlainMetrics(registry);
  const total = (name: string, help: string, read: (count: CallCounts) => number) =>
    counter(name, help, METHOD_LABELS, () => methods.map(({ labels, count }) => ({ labels, value: read(count) })));
  total('grpc_server_started_total', 'Total number of RPCs started on the server.', ({ started }) => started);
  total(
    'grpc_server_msg_received_total',
    'Total number of RPC stream messages received on the server.',
    ({ received }) => received,
  );
  total('grpc_server_msg_sent_total', 'Total number of gRPC stream messages sent by the server.', ({ sent }) => sent);
  counter(
    'grpc_server_handled_total',
    'Total number of RPCs completed on the server, regardless of success or failure.',
    ['grpc_code', ...METHOD_LABELS],
    () =>
      methods.flatMap(({ byStatus, count }) =>
        byStatus.map((labels, status) => ({ labels, value: count.handled[status] ?? 0 })),
      ),
  );
  registerHistogram(
    registry,
    'etcd_server_request_duration_seconds',
    'Response latency distribution in seconds for each type.',
    ['type', 'success'],
    () =>
      methods.flatMap(({ labels, count }) => {
        // Omits methods that were never called, to keep the output short.
        if (count.streaming !== 'none' || count.started === 0) return [];
        const type = labels.grpc_method;
        return [
          { labels: { type, success: 'true' }, histogram: rebucket(count.succeeded, BOUNDS_MS.request) },
          { labels: { type, success: 'false' }, histogram: rebucket(count.failed, BOUNDS_MS.request) },
        ];
      }),
  );
  if (!extensive) return;
  registerHistogram(
    registry,
    'grpc_server_handling_seconds',
    'Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.',
    METHOD_LABELS,
    () =>
      methods.map(({ labels, count: { succeeded, failed } }) => ({
        labels,
        histogram: rebucket(mergeHistograms(succeeded, failed), BOUNDS_MS.handling),
      })),
  );
}

const GRPC_TYPES = { none: 'unary', responses: 'server_stream', both: 'bidi_stream' } as const satisfies Record<
  StreamingMode,
  string
>;

function buildMethodLabels(path: string, { streaming }: CallCounts): Labels<(typeof METHOD_LABELS)[number]> {
  const [, service = '', method = ''] = path.split('/');
  return { grpc_method: method, grpc_service: service, grpc_type: GRPC_TYPES[streaming] };
}

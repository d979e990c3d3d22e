/** Collects each program's metrics by running the code that registers them. */
import type { Registry } from 'prom-client';
import { formatHoldMetrics } from '../../../client/catalog/report.ts';
import { formatFreshnessMetrics } from '../../../client/mirror/report.ts';
import { Monitor } from '../../../confd/cli/monitor.ts';
import { createAgentMetrics } from '../../../registrator/serve/monitoring/metrics.ts';
import { ClientRequestCounter } from '../../../server/api/monitoring/client-requests.ts';
import { createMemberRegistry } from '../../../server/api/monitoring/metrics.ts';
import { createProxyMetrics } from '../../../server/programs/grpc-proxy/metrics.ts';
import { type MetricDoc, parseExposition } from './exposition.ts';
import { NODE_METRICS } from './node-metrics.ts';

export interface ProgramMetrics {
  /** The command that runs the program. */
  readonly program: string;
  readonly title: string;
  /** Markdown. */
  readonly introduction: string;
  readonly metrics: readonly MetricDoc[];
}

export function listProgramMetrics(): ProgramMetrics[] {
  const freshness = parseExposition(formatFreshnessMetrics({ reader: createStub() }));
  const holds = parseExposition(formatHoldMetrics([{ service: '', instances: [], since: '' }]));
  const member = createMemberRegistry(
    createStub(),
    createStub({ clients: new ClientRequestCounter(), extensive: true }),
  );
  return [
    {
      program: 'roster serve',
      title: 'Server',
      introduction:
        'Each member serves these metrics on its client URLs and on `--listen-metrics-urls`. The `etcd_*` and `grpc_*` metrics have the names and labels that they have in etcd.',
      metrics: readRegistry(member),
    },
    {
      program: 'roster grpc-proxy',
      title: 'gRPC proxy',
      introduction: 'The proxy serves these metrics on `--listen-addr` and `--metrics-addr`, also as `/proxy/metrics`.',
      metrics: readRegistry(createProxyMetrics(createStub())),
    },
    {
      program: 'roster registrator',
      title: 'Agent',
      introduction:
        'The agent serves these metrics on `--listen`. The DNS, xDS and Kubernetes metrics exist only with `--dns-listen`, `--xds-listen` and `--kubernetes`.',
      metrics: [...readRegistry(createAgentMetrics(createStub(), createStub())), ...freshness, ...holds],
    },
    {
      program: 'roster confd',
      title: 'Renderer',
      introduction: 'The renderer serves these metrics on `--listen`.',
      metrics: [...readRegistry(new Monitor().registry), ...freshness, ...holds, ...NODE_METRICS],
    },
    {
      program: 'rosterctl',
      title: 'rosterctl',
      introduction: '`rosterctl backup --archive` and `rosterctl migrate` serve these metrics on `--listen`.',
      metrics: freshness,
    },
  ];
}

function readRegistry(registry: Registry): MetricDoc[] {
  return registry.getMetricsAsArray().map((metric) => {
    // The package's types omit the label names, and declare the type as a number.
    const { name, type, labelNames, help } = metric as unknown as MetricDoc & { labelNames: string[] };
    return { name, type, labels: labelNames, help };
  });
}

/**
 * Stands in for a running program. Metrics read their values only when scraped, so it is enough that every property
 * and every call returns another stub.
 */
function createStub<T>(properties: Partial<NoInfer<T>> = {}): T {
  const known: Record<PropertyKey, unknown> = {
    [Symbol.iterator]: () => [].values(),
    [Symbol.toPrimitive]: () => 0,
    ...properties,
  };
  return new Proxy(() => {}, {
    get: (_, key) => (Object.hasOwn(known, key) ? known[key] : createStub()),
    apply: () => createStub(),
  }) as T;
}

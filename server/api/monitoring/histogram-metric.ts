/** Registers Roster's histograms with prom-client. They are formatted only at scrape time. */
import type { Metric, Registry } from 'prom-client';
import type { DurationHistogram } from '../../member/measurements/duration-histogram.ts';
import type { Labels } from './plain-metrics.ts';

export interface LabeledHistogram<Label extends string = string> {
  readonly labels: Labels<Label>;
  readonly histogram: DurationHistogram;
}

interface Sample {
  labels: Record<string, string | number>;
  value: number;
  metricName: string;
}

const SECOND_MS = 1000;

/**
 * Values are exported in seconds by default, as Prometheus recommends. Some older etcd metrics use a different unit.
 */
export function registerHistogram<Label extends string>(
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly Label[],
  read: () => readonly LabeledHistogram<NoInfer<Label>>[],
  unitMs: number = SECOND_MS,
): void {
  const type = 'histogram';
  const metric = {
    name,
    help,
    type,
    labelNames,
    get: () => Promise.resolve({ name, help, type, aggregator: 'sum', values: read().flatMap(values) }),
    reset: () => {},
  };
  const values = (series: LabeledHistogram) => toSamples(name, series, unitMs);
  // The registry uses only `name` and `get`, but its type requires one of the package's own classes.
  registry.registerMetric(metric as unknown as Metric);
}

function toSamples(name: string, { labels, histogram }: LabeledHistogram, unitMs: number): Sample[] {
  let cumulative = 0;
  const values: Sample[] = histogram.boundsMs.map((bound, i) => {
    cumulative += histogram.counts[i]!;
    return { labels: { ...labels, le: bound / unitMs }, value: cumulative, metricName: `${name}_bucket` };
  });
  const count = cumulative + histogram.counts.at(-1)!;
  values.push({ labels: { ...labels, le: '+Inf' }, value: count, metricName: `${name}_bucket` });
  values.push({ labels: { ...labels }, value: histogram.sumMs / unitMs, metricName: `${name}_sum` });
  values.push({ labels: { ...labels }, value: count, metricName: `${name}_count` });
  return values;
}

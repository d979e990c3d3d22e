/** Registers prom-client counters and gauges whose values are read only at scrape time. */
import type { Metric, Registry } from 'prom-client';

export type Labels = Readonly<Record<string, string>>;

/** A value and its labels. Return the same `labels` object on every scrape so that it is formatted only once. */
export interface Series {
  readonly labels: Labels;
  readonly value: number;
}

/** Returns a number if the metric has no labels. */
type MetricReader = () => number | Promise<number> | readonly Series[];

export interface PlainMetrics {
  gauge(name: string, help: string, read: MetricReader): void;
  /** The value of `read` must never decrease. */
  counter(name: string, help: string, read: MetricReader): void;
}

export function createPlainMetrics(registry: Registry): PlainMetrics {
  const add = (type: 'gauge' | 'counter') => (name: string, help: string, read: MetricReader) => {
    const get = async () => {
      const result = await read();
      const values =
        typeof result === 'number'
          ? [{ value: result }]
          : result.map(({ labels, value }) => ({ sharedLabels: labels, value }));
      return { name, help, type, aggregator: 'sum', values };
    };
    // The registry uses only `name` and `get`, but its type requires one of the package's own classes.
    registry.registerMetric({ name, get, reset: () => {} } as unknown as Metric);
  };
  return { gauge: add('gauge'), counter: add('counter') };
}

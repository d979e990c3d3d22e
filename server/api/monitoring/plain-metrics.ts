/** Registers prom-client counters and gauges whose values are read only at scrape time. */
import type { Metric, Registry } from 'prom-client';

export type Labels<Name extends string> = Readonly<Record<Name, string>>;

/** A value and its labels. Return the same `labels` object on every scrape so that it is formatted only once. */
export interface LabeledValue<Label extends string> {
  readonly labels: Labels<Label>;
  readonly value: number;
}

type Series<Label extends string> = readonly LabeledValue<Label>[];

/** A metric declares its labels because it may have no series to show them. */
type Source<Label extends string> =
  | [read: () => number | Promise<number>]
  | [labelNames: readonly Label[], read: () => Series<NoInfer<Label>> | Promise<Series<NoInfer<Label>>>];

export interface PlainMetrics {
  gauge<Label extends string>(name: string, help: string, ...source: Source<Label>): void;
  /** The values must never decrease. */
  counter<Label extends string>(name: string, help: string, ...source: Source<Label>): void;
}

export function createPlainMetrics(registry: Registry): PlainMetrics {
  const add =
    (type: 'gauge' | 'counter') =>
    (name: string, help: string, ...source: Source<string>) => {
      const [labelNames, read] = source.length === 1 ? [[], source[0]] : source;
      const get = async () => {
        const result = await read();
        const values =
          typeof result === 'number'
            ? [{ value: result }]
            : result.map(({ labels, value }) => ({ sharedLabels: labels, value }));
        return { name, help, type, aggregator: 'sum', values };
      };
      // The registry uses only `name` and `get`, but its type requires one of the package's own classes.
      registry.registerMetric({ name, help, type, labelNames, get, reset: () => {} } as unknown as Metric);
    };
  return { gauge: add('gauge'), counter: add('counter') };
}

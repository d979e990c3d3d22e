/** The renderer's request metrics. A series disappears with its route or instance. */
import { Counter, Gauge, Histogram, type Registry } from 'prom-client';
import { LATENCY_BOUNDS_MS } from '../../model/traffic/latency.ts';
import { STATUS_CLASSES } from '../traffic/counts.ts';
import type { TrafficMonitor, WatchedRoute } from '../traffic/traffic-monitor.ts';

/** Limit on the series of each metric, because any service can declare thousands of routes. */
export const SERIES_MAX = 5_000;

const BUCKET_LABELS = [...LATENCY_BOUNDS_MS.map((ms) => ms / 1_000), '+Inf'];
const LATENCY_ROUTES_MAX = Math.floor(SERIES_MAX / (BUCKET_LABELS.length + 2));
const LATENCY_NAME = 'roster_confd_route_response_duration_seconds';

/** prom-client can only observe single values, but the monitor has the buckets already. */
class RouteLatency extends Histogram {
  readonly #listRoutes: () => readonly WatchedRoute[];

  constructor(listRoutes: () => readonly WatchedRoute[]) {
    const help =
      'Duration of the responses that clients received from the proxy, by route, excluding WebSockets. HAProxy does not provide it.';
    super({ name: LATENCY_NAME, help, labelNames: ['service', 'route'], registers: [] });
    this.#listRoutes = listRoutes;
  }

  /** The registry prefers this to `get`. */
  getForPromString(): ReturnType<Histogram['get']> {
    return this.get();
  }

  override async get(): ReturnType<Histogram['get']> {
    const timed = this.#listRoutes().flatMap(({ service, route, latency }) =>
      latency ? { service, route, latency } : [],
    );
    const values = timed.slice(0, LATENCY_ROUTES_MAX).flatMap(({ latency, ...labels }) => {
      let count = 0;
      const buckets = BUCKET_LABELS.map((le, at) => {
        count += latency.counts[at]!;
        return { metricName: `${LATENCY_NAME}_bucket`, labels: { ...labels, le }, value: count };
      });
      const sum = { metricName: `${LATENCY_NAME}_sum`, labels, value: latency.seconds };
      return [...buckets, sum, { metricName: `${LATENCY_NAME}_count`, labels, value: count }];
    });
    const { name, help, type, aggregator } = this as unknown as Awaited<ReturnType<Histogram['get']>>;
    return { name, help, type, aggregator, values, collect: () => {} };
  }
}

export function addTrafficMetrics(
  registry: Registry,
  read: () => Pick<TrafficMonitor, 'routes' | 'findings'> | undefined,
): void {
  const registers = [registry];
  const addCounter = (name: string, help: string, labelNames: string[], list: () => [string[], number][]): void => {
    new Counter({
      name,
      help,
      labelNames,
      registers,
      collect() {
        this.reset();
        const used = list().filter(([, value]) => value > 0);
        for (const [labels, value] of used.slice(0, SERIES_MAX)) this.labels(...labels).inc(value);
      },
    });
  };
  const listRoutes = () => read()?.routes ?? [];
  addCounter(
    'roster_confd_route_responses_total',
    'Total number of responses that clients received from the proxy, by route and status class.',
    ['service', 'route', 'class'],
    () =>
      listRoutes().flatMap(({ service, route, responses }) =>
        STATUS_CLASSES.map((name): [string[], number] => [[service, route, name], responses[name]]),
      ),
  );
  addCounter(
    'roster_confd_route_judged_responses_total',
    'Total number of responses by route, excluding those below 500 that the proxy sent without trying an instance.',
    ['service', 'route'],
    () => listRoutes().map(({ service, route, judged }): [string[], number] => [[service, route], judged]),
  );
  addCounter(
    'roster_confd_route_response_seconds_total',
    'Total duration of the responses that clients received from the proxy, by route. HAProxy does not provide it.',
    ['service', 'route'],
    () => listRoutes().map(({ service, route, seconds }): [string[], number] => [[service, route], seconds]),
  );
  registry.registerMetric(new RouteLatency(listRoutes));
  addCounter(
    'roster_confd_instance_failures_total',
    'Total number of 5xx responses, failed connections and broken responses that the proxy has seen, by instance.',
    ['service', 'id'],
    () =>
      listRoutes().flatMap(({ service, failures }) =>
        [...failures].map(([id, count]): [string[], number] => [[service, id], count]),
      ),
  );
  new Gauge({
    name: 'roster_confd_traffic_findings',
    help: 'Number of routes and instances that are failing real requests, by kind (route or instance).',
    labelNames: ['kind'],
    registers,
    collect() {
      const findings = read()?.findings ?? [];
      const routes = findings.filter(({ instance }) => instance === undefined).length;
      this.set({ kind: 'route' }, routes);
      this.set({ kind: 'instance' }, findings.length - routes);
    },
  });
}

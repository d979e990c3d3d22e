/** Formats the trials as progress lines, and as a Markdown table of medians and ratios to Traefik. */
import { formatNumber, formatTable } from '../report/tables.ts';
import { median } from '../support/histogram.ts';
import {
  hasBaseline,
  type ProxyMetrics,
  type RoutingProxyName,
  type RoutingResult,
  type TrialFailure,
} from './trial.ts';

const TITLES: Readonly<Record<RoutingProxyName, string>> = {
  nginx: 'nginx',
  haproxy: 'HAProxy',
  caddy: 'Caddy',
  traefik: 'Traefik',
};

type Metric = keyof ProxyMetrics;

interface Column {
  readonly title: string;
  readonly unit: string;
  /** Set if only some series have the metric. */
  readonly isMeasured?: (series: ProxyRounds) => boolean;
}

const isPlain = ({ https }: ProxyRounds): boolean => !https;
const hasOwnSteps = ({ proxy }: ProxyRounds): boolean => hasBaseline(proxy);

const COLUMNS: Readonly<Record<Metric, Column>> = {
  perSecond: { title: 'Requests per second', unit: 'requests/s', isMeasured: isPlain },
  cpuUs: { title: 'CPU per request, µs', unit: 'µs of CPU per request', isMeasured: isPlain },
  handshakeUs: { title: 'CPU per handshake, µs', unit: 'µs of CPU per handshake', isMeasured: ({ https }) => https },
  newInstanceMs: { title: 'New instance, ms', unit: 'ms to a new instance' },
  newRouteMs: { title: 'New route, ms', unit: 'ms to a new route' },
  checkMs: { title: 'Own check, ms', unit: 'ms own check', isMeasured: hasOwnSteps },
  reloadMs: { title: 'Own reload, ms', unit: 'ms own reload', isMeasured: hasOwnSteps },
};
const METRICS = Object.keys(COLUMNS) as Metric[];
/** A failed load is the only failure that a trial survives, so it comes first. */
const LOAD_METRICS: readonly Metric[] = ['perSecond', 'cpuUs', 'handshakeUs'];
const HEAD = ['Proxy', 'Hosts', ...METRICS.map((metric) => COLUMNS[metric].title)];

/** The rounds of one proxy with one number of hosts. */
export interface ProxyRounds {
  readonly proxy: RoutingProxyName;
  readonly version: string;
  readonly hosts: number;
  readonly https: boolean;
  readonly rounds: readonly RoutingResult[];
}

const formatHosts = ({ hosts, https }: ProxyRounds): string => `${hosts.toLocaleString('en')}${https ? ' HTTPS' : ''}`;

const describeSeries = (series: ProxyRounds): string => `${TITLES[series.proxy]}, ${formatHosts(series)} hosts`;

const describeFailure = ({ kind, message }: TrialFailure): string => `${kind}: ${message.trim().replace(/\s+/g, ' ')}`;

export function formatProgress(series: ProxyRounds, { metrics, failures }: RoutingResult): string {
  const parts = [
    ...Object.entries(metrics).map(([name, value]) => `${formatNumber(value)} ${COLUMNS[name as Metric].unit}`),
    ...failures.map(describeFailure),
  ];
  return `${describeSeries(series)}: ${parts.join(', ')}`;
}

export function formatReport(all: readonly ProxyRounds[]): string {
  const rows = all.map((series) => [
    `${TITLES[series.proxy]} ${series.version}`,
    formatHosts(series),
    ...METRICS.map((metric) =>
      (COLUMNS[metric].isMeasured?.(series) ?? true)
        ? formatMedian(series, metric) + formatRatio(series, metric, all)
        : '-',
    ),
  ]);
  const notes = all.flatMap((series) =>
    series.rounds.flatMap(({ failures }, i) =>
      failures.map((failure) => `- ${describeSeries(series)}, round ${i + 1}, ${describeFailure(failure)}`),
    ),
  );
  const table = formatTable(HEAD, rows, [...HEAD.keys()].slice(1));
  return notes.length === 0 ? table : `${table}\n\n${notes.join('\n')}`;
}

function formatMedian({ rounds }: ProxyRounds, metric: Metric): string {
  const values = rounds.flatMap(({ metrics }) => metrics[metric] ?? []);
  if (values.length === 0) {
    const index = LOAD_METRICS.includes(metric) ? 0 : -1;
    return rounds.every(({ failures }) => failures.at(index)?.kind === 'timeout') ? 'timeout' : 'error';
  }
  const note = values.length < rounds.length ? ` (${values.length} of ${rounds.length} rounds)` : '';
  return formatNumber(median(values)) + note;
}

/** Returns nothing unless every round has the metric, because the missing rounds may be the slowest. */
function formatRatio(series: ProxyRounds, metric: Metric, all: readonly ProxyRounds[]): string {
  const peer = all.find((each) => each.proxy === 'traefik' && formatHosts(each) === formatHosts(series));
  if (peer === undefined || peer === series) return '';
  const ratios = series.rounds.map(
    ({ metrics }, at) => (metrics[metric] ?? Number.NaN) / (peer.rounds[at]?.metrics[metric] ?? Number.NaN),
  );
  return ratios.some(Number.isNaN) ? '' : ` (${median(ratios).toFixed(2)}x)`;
}

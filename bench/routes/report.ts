/** Formats the trials as progress lines, and as a Markdown table of medians and goals. */
import { formatNumber, formatTable } from '../report/tables.ts';
import { median } from '../support/histogram.ts';
import { hasGoals, type ProxyMetrics, type RoutingProxyName, type RoutingResult, type TrialFailure } from './trial.ts';

const CPU_RATIO_MAX = 1.5;
/** Applies to the proxy's own check and reload, if they are slower than Traefik. */
const BASELINE_FACTOR = 1.5;

const TITLES: Readonly<Record<RoutingProxyName, string>> = {
  nginx: 'nginx',
  haproxy: 'HAProxy',
  caddy: 'Caddy',
  traefik: 'Traefik',
};

const UNITS: Readonly<Record<keyof ProxyMetrics, string>> = {
  perSecond: 'requests/s',
  cpuUs: 'µs of CPU per request',
  newRouteMs: 'ms to a new route',
  checkMs: 'ms own check',
  reloadMs: 'ms own reload',
};

const HEAD = [
  'Proxy',
  'Hosts',
  'Requests per second',
  'CPU per request, µs',
  `CPU ratio (goal: <= ${CPU_RATIO_MAX})`,
  'Own check, ms',
  'Own reload, ms',
  'New route, ms',
  'Limit, ms',
];

/** The rounds of one proxy with one number of hosts. */
export interface ProxyRounds {
  readonly proxy: RoutingProxyName;
  readonly version: string;
  readonly hosts: number;
  readonly rounds: readonly RoutingResult[];
}

const describeSeries = ({ proxy, hosts }: ProxyRounds): string =>
  `${TITLES[proxy]}, ${hosts.toLocaleString('en')} hosts`;

const describeFailure = ({ kind, message }: TrialFailure): string => `${kind}: ${message.trim().replace(/\s+/g, ' ')}`;

export function formatProgress(series: ProxyRounds, { metrics, failures }: RoutingResult): string {
  const parts = [
    ...Object.entries(metrics).map(([name, value]) => `${formatNumber(value)} ${UNITS[name as keyof ProxyMetrics]}`),
    ...failures.map(describeFailure),
  ];
  return `${describeSeries(series)}: ${parts.join(', ')}`;
}

export function formatReport(all: readonly ProxyRounds[]): string {
  const rows = all.map((series) => [
    `${TITLES[series.proxy]} ${series.version}`,
    series.hosts.toLocaleString('en'),
    formatMedian(series, 'perSecond'),
    formatMedian(series, 'cpuUs'),
    formatCpuRatio(series, all),
    hasGoals(series.proxy) ? formatMedian(series, 'checkMs') : '-',
    hasGoals(series.proxy) ? formatMedian(series, 'reloadMs') : '-',
    formatMedian(series, 'newRouteMs'),
    formatLimit(series, all),
  ]);
  const notes = all.flatMap((series) =>
    series.rounds.flatMap(({ failures }, i) =>
      failures.map((failure) => `- ${describeSeries(series)}, round ${i + 1}, ${describeFailure(failure)}`),
    ),
  );
  const table = formatTable(HEAD, rows, [...HEAD.keys()].slice(1));
  return notes.length === 0 ? table : `${table}\n\n${notes.join('\n')}`;
}

function collectValues({ rounds }: ProxyRounds, metric: keyof ProxyMetrics): number[] {
  return rounds.flatMap(({ metrics }) => metrics[metric] ?? []);
}

function formatMedian(series: ProxyRounds, metric: keyof ProxyMetrics): string {
  const { rounds } = series;
  const values = collectValues(series, metric);
  if (values.length === 0) {
    // A failed load is the only failure that a trial survives, so it comes first.
    const index = metric === 'perSecond' || metric === 'cpuUs' ? 0 : -1;
    return rounds.every(({ failures }) => failures.at(index)?.kind === 'timeout') ? 'timeout' : 'error';
  }
  const note = values.length < rounds.length ? ` (${values.length} of ${rounds.length} rounds)` : '';
  return formatNumber(median(values)) + note;
}

/** Returns NaN unless every round has the metric, because the missing rounds may be the slowest. */
function computeCompleteMedian(series: ProxyRounds, metric: keyof ProxyMetrics): number {
  const values = collectValues(series, metric);
  return values.length === series.rounds.length ? median(values) : Number.NaN;
}

function formatCpuRatio(series: ProxyRounds, all: readonly ProxyRounds[]): string {
  const fewest = all.filter(({ proxy }) => proxy === series.proxy).sort((a, b) => a.hosts - b.hosts)[0]!;
  if (series === fewest) return '-';
  const ratio = computeCompleteMedian(series, 'cpuUs') / computeCompleteMedian(fewest, 'cpuUs');
  if (Number.isNaN(ratio)) return 'incomplete';
  return hasGoals(series.proxy) ? `${formatNumber(ratio)} ${formatVerdict(ratio, CPU_RATIO_MAX)}` : formatNumber(ratio);
}

function formatLimit(series: ProxyRounds, all: readonly ProxyRounds[]): string {
  const traefik = all.find(({ proxy, hosts }) => proxy === 'traefik' && hosts === series.hosts);
  if (!hasGoals(series.proxy) || traefik === undefined) return '-';
  const traefikMs = computeCompleteMedian(traefik, 'newRouteMs');
  const ownMs = computeCompleteMedian(series, 'checkMs') + computeCompleteMedian(series, 'reloadMs');
  const newRouteMs = computeCompleteMedian(series, 'newRouteMs');
  if ([traefikMs, ownMs, newRouteMs].some(Number.isNaN)) return 'incomplete';
  const limitMs = ownMs > traefikMs ? BASELINE_FACTOR * ownMs : traefikMs;
  return `${formatNumber(limitMs)} ${formatVerdict(newRouteMs, limitMs)}`;
}

const formatVerdict = (value: number, limit: number): string => (value <= limit ? '(met)' : '(missed)');

/** The columns of `route list --traffic`. */
import type { Column } from '../../output/columns.ts';
import type { ListedRates, RatedRoute } from './read-routes.ts';

const UNKNOWN = '?';

/** Never rounds to zero. */
const formatNumber = (value: number): string => `${value >= 100 ? Math.round(value) : Number(value.toPrecision(2))}`;

const formatMs = (ms: number): string => (ms >= 1_000 ? `${formatNumber(ms / 1_000)}s` : `${formatNumber(ms)}ms`);

/** A route that is known to be idle has no error rate or latency. */
function formatRatio(rates: ListedRates | undefined, name: 'errorRatio' | 'p50Ms' | 'p99Ms'): string {
  const value = rates?.[name] ?? null;
  if (value === null) return rates?.requestsPerSecond === 0 ? '-' : UNKNOWN;
  return name === 'errorRatio' ? `${formatNumber(value * 100)}%` : formatMs(value);
}

function formatRate({ rates }: RatedRoute): string {
  if (rates === undefined || rates.requestsPerSecond === null) return UNKNOWN;
  return `${rates.missing.length > 0 ? '>=' : ''}${formatNumber(rates.requestsPerSecond)}`;
}

export const RATE_COLUMNS: readonly Column<RatedRoute>[] = [
  { title: 'REQ/S', cell: formatRate },
  { title: '5XX', cell: ({ rates }) => formatRatio(rates, 'errorRatio') },
  { title: 'P50', cell: ({ rates }) => formatRatio(rates, 'p50Ms') },
  { title: 'P99', cell: ({ rates }) => formatRatio(rates, 'p99Ms') },
];

export function explainUnknownRates(routes: readonly RatedRoute[]): string[] {
  const all = routes.flatMap(({ rates }) => rates ?? []);
  const reasons = [
    all.some(({ requestsPerSecond }) => requestsPerSecond === null) &&
      'no load balancer reported a request in the last minute',
    all.some(({ errorRatio, p50Ms }) => errorRatio !== null && p50Ms === null) && 'the proxy provides no durations',
  ].filter(Boolean);
  return reasons.length === 0 ? [] : [`${UNKNOWN} means unknown: ${reasons.join(', or ')}.`];
}

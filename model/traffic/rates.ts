/** Combines the load balancers' answers into each route's request rate, error rate and latency. */
import { groupBy } from '../grouping.ts';
import { estimateQuantile } from '../quantile.ts';
import { addLatency, createLatency, LATENCY_BOUNDS_MS } from './latency.ts';
import type { CountedWindow } from './rate-records.ts';

/** Null stands for unknown, or for a ratio of no requests. */
export interface RouteRates {
  readonly requestsPerSecond: number | null;
  /** The share of 5xx responses, from 0 to 1. */
  readonly errorRatio: number | null;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
}

export const UNKNOWN_RATES: RouteRates = { requestsPerSecond: null, errorRatio: null, p50Ms: null, p99Ms: null };

/** `isEveryProxy` is set if no proxy's window is missing, because only then is a route known to be idle. */
export function createRateFinder(
  windows: readonly CountedWindow[],
  isEveryProxy: boolean,
): (service: string, route: string) => RouteRates {
  const entries = windows.flatMap(({ seconds, routes }) =>
    seconds > 0 ? routes.map((each) => ({ ...each, seconds })) : [],
  );
  const byRoute = groupBy(entries, ({ service, route }) => `${service} ${route}`);
  const isComplete = isEveryProxy && windows.length > 0 && windows.every((each) => each.isComplete && each.seconds > 0);
  return (service, route) => {
    const own = byRoute.get(`${service} ${route}`) ?? [];
    const rate = own.reduce((sum, { requests, seconds }) => sum + requests / seconds, 0);
    if (rate === 0) return { ...UNKNOWN_RATES, requestsPerSecond: isComplete ? 0 : null };
    const { counts } = own.reduce(
      (total, { latency }) => (latency ? addLatency(total, latency) : total),
      createLatency(),
    );
    return {
      requestsPerSecond: rate,
      errorRatio: own.reduce((sum, { errors, seconds }) => sum + errors / seconds, 0) / rate,
      p50Ms: estimateQuantile(LATENCY_BOUNDS_MS, counts, 0.5),
      p99Ms: estimateQuantile(LATENCY_BOUNDS_MS, counts, 0.99),
    };
  };
}

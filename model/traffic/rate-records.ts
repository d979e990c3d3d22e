/**
 * Request rates change all the time, so load balancers write them only when asked. A client puts a query key with a lease,
 * each load balancer puts its answer with the same lease, and the client revokes the lease.
 */
import { isIntegerUpTo, isObject, isString, parseObjectOrEmpty } from '../json.ts';
import { LATENCY_BOUNDS_MS, type Latency } from './latency.ts';
import { DECISIONS_PREFIX } from './prefix.ts';

export const QUERIES_PREFIX = `${DECISIONS_PREFIX}queries/`;

/** `query` contains no slash. */
export const formatAnswersPrefix = (query: string): string => `${DECISIONS_PREFIX}answers/${query}/`;

export interface RateQuery {
  /** Default: all. */
  readonly service?: string | undefined;
}

export interface RouteCounts {
  readonly service: string;
  /** The host and path. */
  readonly route: string;
  readonly requests: number;
  /** The 5xx responses. */
  readonly errors: number;
  /** Omitted if the proxy provides no durations. */
  readonly latency?: Latency | undefined;
}

/** What one proxy has counted recently. */
export interface CountedWindow {
  readonly seconds: number;
  readonly routes: readonly RouteCounts[];
  /** Whether a route that is not listed had no requests. A log can be silenced, so it cannot show that. */
  readonly isComplete: boolean;
}

export interface RateAnswer {
  readonly node: string;
  /** One for each of the renderer's proxies. Without seconds, the proxy's requests cannot be counted. */
  readonly windows: readonly CountedWindow[];
}

export function parseRateQuery(text: string): RateQuery {
  const { service } = parseObjectOrEmpty(text);
  return { service: isString(service) ? service : undefined };
}

export function parseRateAnswer(text: string): RateAnswer | undefined {
  const { node, windows } = parseObjectOrEmpty(text);
  return isString(node) && Array.isArray(windows) && windows.every(isWindow) ? { node, windows } : undefined;
}

const isCount = (value: unknown): boolean => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);
const isSeconds = (value: unknown): boolean => typeof value === 'number' && value >= 0;

function isWindow(value: unknown): value is CountedWindow {
  if (!isObject(value)) return false;
  const { seconds, routes, isComplete } = value;
  return isSeconds(seconds) && typeof isComplete === 'boolean' && Array.isArray(routes) && routes.every(isRouteCounts);
}

function isRouteCounts(value: unknown): boolean {
  if (!isObject(value)) return false;
  const { service, route, requests, errors, latency } = value;
  return (
    [service, route].every(isString) &&
    [requests, errors].every(isCount) &&
    (latency === undefined || isLatency(latency))
  );
}

function isLatency(value: unknown): boolean {
  if (!isObject(value) || !Array.isArray(value.counts)) return false;
  return (
    value.counts.length === LATENCY_BOUNDS_MS.length + 1 && value.counts.every(isCount) && isSeconds(value.seconds)
  );
}

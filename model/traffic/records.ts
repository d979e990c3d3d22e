/**
 * What load balancers publish about one service: the states of its routes, and what real requests show. The keys are under
 * the service's name, so that a team can read its own and no others. They expire with the renderer.
 */
import { type CertificateReport, isCertificateReport } from '../certificate-report.ts';
import { isIntegerUpTo, isObject, isOptionalString, isString, isTime, parseObjectOrEmpty } from '../json.ts';
import { type AppliedList, isAppliedList } from '../renderer-report.ts';
import type { Evidence } from './judge.ts';
import { TRAFFIC_PREFIX } from './prefix.ts';

/** `status` is a 5xx response, and `response` one that was dropped or timed out. */
export const FAILURE_KINDS = ['status', 'connection', 'response'] as const;
export type FailureKind = (typeof FAILURE_KINDS)[number];

/** Written when it begins, and removed when it ends. */
export interface Finding {
  readonly node: string;
  /** The host and path, or the name of a hand-written backend. */
  readonly route: string;
  /** Omitted if the whole route is failing. */
  readonly instance?: string | undefined;
  /** The instance's address, or some of the route's. */
  readonly endpoints: readonly string[];
  /** The most frequent kind. */
  readonly cause: FailureKind;
  /** Omitted if the proxy's own check cannot connect, so that it sends no requests. */
  readonly evidence?: Evidence | undefined;
  /** Set if the route keeps each client on one instance, so that one client's errors can make it look faulty. */
  readonly isSticky?: boolean | undefined;
  /** By the load balancer's clock, in Unix milliseconds. */
  readonly sinceMs: number;
}

export interface RouteVerdict {
  /** As in `route list`. */
  readonly route: string;
  readonly state: string;
  /** Never names another service. */
  readonly reason?: string | undefined;
}

export interface ServiceRoutes {
  readonly node: string;
  readonly routes: readonly RouteVerdict[];
  /** The instances that the states are based on. Omitted if they have not changed for a long time. */
  readonly applied?: AppliedList | undefined;
  /** The renderer's report, reduced to the hosts of the service's accepted routes. */
  readonly certificates?: CertificateReport | undefined;
  /** Set if the renderer has recently counted requests to the service, on a route that is not sticky. */
  readonly isCounted?: boolean | undefined;
  /** Set if the renderer takes part in canary analyses. */
  readonly analyzes?: true | undefined;
}

export type TrafficRecord = { readonly service: string } & (
  | { readonly kind: 'finding'; readonly finding: Finding }
  | ({ readonly kind: 'routes' } & ServiceRoutes)
);

/** `name` is unique to the renderer and the subject, and contains no slash. */
export const formatTrafficKey = (service: string, kind: TrafficRecord['kind'], name: string): string =>
  `${TRAFFIC_PREFIX}${service}/${kind}/${name}`;

/** The start of the keys of one instance's findings, so that it can watch only its own. Without `instance`, those of routes. */
export const formatFindingPrefix = (service: string, instance = ''): string =>
  formatTrafficKey(service, 'finding', `${encodeURIComponent(instance)},`);

/** Returns undefined for another key or an invalid value. Accepts the causes and states of a later version. */
export function parseTrafficRecord(key: string, text: string): TrafficRecord | undefined {
  const [, service, kind] = /^([^/]+)\/(\w+)\/[^/]+$/.exec(key.slice(TRAFFIC_PREFIX.length)) ?? [];
  if (!key.startsWith(TRAFFIC_PREFIX) || service === undefined) return undefined;
  const fields = parseObjectOrEmpty(text);
  if (kind === 'finding' && isFinding(fields)) return { service, kind, finding: fields };
  if (kind !== 'routes' || !isServiceRoutes(fields)) return undefined;
  const { node, routes, applied, certificates, isCounted, analyzes } = fields;
  const flags = { isCounted: isCounted === true, ...(analyzes === true && { analyzes }) };
  return { service, kind, node, routes, applied, certificates, ...flags };
}

export const isTally = (value: unknown): boolean =>
  isObject(value) && [value.requests, value.failures].every((count) => isIntegerUpTo(count, Number.MAX_SAFE_INTEGER));

function isFinding(value: unknown): value is Finding {
  if (!isObject(value)) return false;
  const { node, route, instance, endpoints, cause, evidence, sinceMs } = value;
  return (
    [node, route, cause].every(isString) &&
    isOptionalString(instance) &&
    Array.isArray(endpoints) &&
    endpoints.every(isString) &&
    (evidence === undefined || (isObject(evidence) && [evidence.own, evidence.others].every(isTally))) &&
    isTime(sinceMs)
  );
}

function isServiceRoutes(value: unknown): value is ServiceRoutes {
  if (!isObject(value)) return false;
  const { node, routes, applied = {}, certificates } = value;
  if (certificates !== undefined && !isCertificateReport(certificates)) return false;
  const isVerdict = (each: unknown): boolean =>
    isObject(each) && [each.route, each.state].every(isString) && isOptionalString(each.reason);
  return isString(node) && Array.isArray(routes) && routes.every(isVerdict) && isAppliedList(applied);
}

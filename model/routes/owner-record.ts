/** A service's hold on a route. See ownership.ts. */
import { isTime, parseObjectOrEmpty } from '../json.ts';
import { formatRouteKey, parseRouteOrPlaceholder } from './route.ts';
import { DECISIONS_PREFIX } from '../traffic/prefix.ts';

export const OWNERS_PREFIX = `${DECISIONS_PREFIX}owners/`;

export interface OwnerRecord {
  /** The host and path. */
  readonly route: string;
  readonly service: string;
  /** When the service got the route, in Unix milliseconds. A move is always later than what it replaces. */
  readonly sinceMs: number;
  /** Set while no load balancer needs the record, in Unix milliseconds. */
  readonly leftMs?: number | undefined;
}

/** A route contains no comma. */
export const formatOwnerPrefix = (route: string): string => `${OWNERS_PREFIX}${route},`;

export const formatOwnerKey = ({ route, service }: Pick<OwnerRecord, 'route' | 'service'>): string =>
  formatOwnerPrefix(route) + service;

export const serializeOwner = ({ sinceMs, leftMs }: OwnerRecord): string => JSON.stringify({ sinceMs, leftMs });

/** Returns undefined for another key or an invalid value. */
export function parseOwnerRecord(key: string, text: string): OwnerRecord | undefined {
  if (!key.startsWith(OWNERS_PREFIX)) return undefined;
  const [, route = '', service] = /^([^,]+),(.+)$/s.exec(key.slice(OWNERS_PREFIX.length)) ?? [];
  const parsed = parseRouteOrPlaceholder(route);
  if (service === undefined || parsed === undefined || formatRouteKey(parsed) !== route) return undefined;
  const { sinceMs, leftMs } = parseObjectOrEmpty(text);
  return isTime(sinceMs) && (leftMs === undefined || isTime(leftMs)) ? { route, service, sinceMs, leftMs } : undefined;
}

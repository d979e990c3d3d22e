/**
 * What a load balancer remembers in order to judge its include files. "No file" is the last good version of a new file, but
 * only for the routes that were served before the file appeared. Epochs record that order without a clock: a route is spared
 * if its epoch is lower than the file's.
 */
import {
  isIntegerUpTo,
  isObject,
  isRecordOf,
  isString,
  isStringList,
  parseObjectOrEmpty,
} from '../../../model/json.ts';
import type { RoutedSite, SiteRoute, SiteRouteOptions } from '../../templates/sources/routes.ts';
import type { IncludeTexts } from './include-files.ts';

/** The options of a served route, on one of the hosts where it applies. */
export interface OptionUse {
  readonly host: string;
  readonly options: SiteRouteOptions;
}

export interface IncludeHistory {
  /** The versions in use. */
  readonly texts: IncludeTexts;
  /** The epoch of each file that has no usable version. */
  readonly blocked: ReadonlyMap<string, number>;
  /** The epoch of each served route, by name. The route table's limit bounds this and `uses`. */
  readonly routes: ReadonlyMap<string, number>;
  readonly uses: readonly OptionUse[];
}

export const NO_HISTORY: IncludeHistory = { texts: new Map(), blocked: new Map(), routes: new Map(), uses: [] };

/** No route is older than this. */
export const FIRST_EPOCH = 0;

const findLatest = (epochs: ReadonlyMap<string, number>, start: number): number =>
  [...epochs.values()].reduce((latest, epoch) => Math.max(latest, epoch), start);

/** A file that has lost its version spares no route, because that version may have protected them. */
export function recordFiles(history: IncludeHistory, texts: IncludeTexts, blocked: readonly string[]): IncludeHistory {
  const next = findLatest(history.routes, FIRST_EPOCH - 1) + 1;
  const findEpoch = (name: string): number =>
    history.blocked.get(name) ?? (history.texts.has(name) ? FIRST_EPOCH : next);
  return { ...history, texts, blocked: new Map(blocked.map((name) => [name, findEpoch(name)])) };
}

/** A route counts as served from its first instance until it is no longer in `sites`. */
export function recordRoutes(
  history: IncludeHistory,
  sites: readonly RoutedSite[],
  isWithheld: (host: string, route: SiteRoute) => boolean,
): IncludeHistory {
  const current = findLatest(history.blocked, FIRST_EPOCH);
  const routes = new Map<string, number>();
  const uses = new Map<string, OptionUse>();
  for (const { host, routes: own } of sites) {
    for (const route of own) {
      const { name, options, inherited, servers } = route;
      const isOffered = !isWithheld(host, route);
      const epoch = history.routes.get(name) ?? (isOffered && servers.length > 0 ? current : undefined);
      if (epoch === undefined) continue;
      if (!inherited) routes.set(name, epoch);
      if (options && isOffered) uses.set(JSON.stringify([host, options]), { host, options });
    }
  }
  return { ...history, routes, uses: [...uses.values()] };
}

export function formatHistory({ texts, blocked, routes, uses }: IncludeHistory): string {
  const fields = { blocked: Object.fromEntries(blocked), routes: Object.fromEntries(routes), uses };
  return `${JSON.stringify({ format: 1, includes: Object.fromEntries(texts), ...fields })}\n`;
}

/** Returns undefined if the text is not a history. */
export function parseHistory(text: string): IncludeHistory | undefined {
  const { includes, blocked, routes, uses } = parseObjectOrEmpty(text);
  if (!isRecordOf(includes, isString)) return undefined;
  const texts = toMap<string>(includes);
  const isEpoch = (value: unknown): boolean => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);
  const knowsRoutes = isRecordOf(blocked, isEpoch) && isRecordOf(routes, isEpoch) && Array.isArray(uses);
  if (!knowsRoutes) return { ...NO_HISTORY, texts };
  return { texts, blocked: toMap(blocked), routes: toMap(routes), uses: uses.filter(isUse) };
}

const toMap = <Value>(record: unknown): Map<string, Value> => new Map(Object.entries(record as Record<string, Value>));

const isUse = (use: unknown): use is OptionUse =>
  isObject(use) && isString(use.host) && isObject(use.options) && isStringList(use.options.snippets);

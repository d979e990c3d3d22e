/** Decides which routes get their options, and which answer 503 instead. */
import { createHash } from 'node:crypto';
import { groupBy } from '../../../model/grouping.ts';
import { admitFairly } from '../../../model/routes/fair-share.ts';
import { formatOptions } from '../../../model/routes/options.ts';
import { hasOptions, type Refusals, withoutServers } from '../../routes/refusals.ts';
import type { SiteRoute, SiteRouteOptions } from '../../templates/sources/routes.ts';
import { type ProxyOptions, UNVERIFIED_CA } from '../common/settings.ts';
import { type ProxyDefinition, toSeconds } from '../common/setup.ts';
import { type AppliedOptions, listIncludeNames, type ProxyRoute, type ProxySite } from '../common/sites.ts';
import { ALL_HOSTS, GLOBAL, type Includes, type IncludeTexts, toSnippetKey } from '../includes/include-files.ts';

/** Bounds the time that the checks take. */
export const COMBINATIONS_MAX = 1_000;
/** Keeps a render within its output limit. nginx needs four copies of each route's snippets. */
export const SNIPPET_BYTES_MAX = 2 * 1024 * 1024;

/** The parts that can each pass the proxy's check, but fail it together. */
export interface Combination {
  readonly key: string;
  readonly options: SiteRouteOptions;
  /** The most specific host or wildcard whose include file applies, if any. */
  readonly host: string | undefined;
}

/** Returns the reason for each key that cannot be served. */
export type Judge = (combinations: readonly Combination[]) => ReadonlyMap<string, string>;

export const acceptAll: Judge = () => new Map();

/**
 * Passes only the combinations without a known fault on to `next`. This runs at every render, because the files that a snippet
 * includes can change unnoticed.
 */
export function withoutFaults(
  { findOptionFault }: Pick<ProxyDefinition, 'findOptionFault'>,
  { texts }: Pick<Includes, 'texts'>,
  next: Judge,
): Judge {
  return (combinations) => {
    const faults = new Map<string, string>();
    for (const { key, host = '', options } of combinations) {
      const snippets = options.snippets.map(toSnippetKey);
      const names = [GLOBAL, ALL_HOSTS, ...listIncludeNames(host), ...snippets].filter((name) => texts.has(name));
      const own = new Map(names.map((name) => [name, texts.get(name)!]));
      const fault = findOptionFault?.({ texts: own, snippets, grpc: options.grpc });
      if (fault !== undefined) faults.set(key, fault);
    }
    return new Map([...faults, ...next(combinations.filter(({ key }) => !faults.has(key)))]);
  };
}

export interface OptionSources {
  readonly includes: Includes;
  readonly settings: Pick<ProxyOptions, 'upstreamCa' | 'maxTimeoutMs' | 'standalone'>;
  readonly judge: Judge;
}

/** A route in one site. */
interface Use {
  readonly name: string;
  readonly service: string;
  readonly combination: Combination;
  readonly bytes: number;
}

/** A route that fails on one host is refused on all that inherit it, because they share its upstream. */
export function applyOptions(
  sites: readonly ProxySite[],
  { includes, settings, judge }: OptionSources,
): { sites: readonly ProxySite<ProxyRoute>[]; refusals: Refusals } {
  const refusals = new Map<string, string>();
  const uses: Use[] = [];
  for (const site of sites.filter(hasOptions)) {
    for (const { name, service, options } of site.routes) {
      if (!options) continue;
      const reason = findMissingPart(options, includes, settings);
      if (reason !== undefined) refusals.set(name, reason);
      else uses.push({ name, service, ...describeUse(options, site, includes) });
    }
  }
  const admitted = admitUses(uses, refusals);
  const verdicts = judge([...new Map(admitted.map(({ combination }) => [combination.key, combination])).values()]);
  for (const { name, combination } of admitted) {
    const reason = verdicts.get(combination.key);
    if (reason !== undefined) refusals.set(name, reason);
  }
  const apply = (route: SiteRoute): ProxyRoute => {
    const { name, options } = route;
    if (refusals.has(name)) return { ...withoutServers(route), options: false };
    return { ...route, options: options && toAppliedOptions(name, options, includes, settings) };
  };
  const applied = sites.map((site) =>
    hasOptions(site) ? { ...site, routes: site.routes.map(apply) } : (site as ProxySite<ProxyRoute>),
  );
  return { sites: applied, refusals };
}

function findMissingPart(
  { isInvalid, https, snippets }: SiteRouteOptions,
  { texts, blocked }: Includes,
  { upstreamCa }: OptionSources['settings'],
): string | undefined {
  if (isInvalid) return 'an option is invalid';
  if (https && upstreamCa === '') return `https requires --proxy-upstream-ca, with a CA file or "${UNVERIFIED_CA}"`;
  const missing = snippets.map(toSnippetKey).find((key) => !texts.has(key));
  if (missing === undefined) return undefined;
  return `routes.d/${missing}.conf ${blocked.has(missing) ? 'is unusable; see rosterctl failing' : 'does not exist'}`;
}

export function toCombination(options: SiteRouteOptions, siteHost: string, texts: IncludeTexts): Combination {
  const host = listIncludeNames(siteHost).findLast((name) => texts.has(name));
  // Every timeout is equally valid.
  const normalized = { ...options, timeoutMs: Math.min(options.timeoutMs, 1_000) };
  return { key: `${host ?? ''}${formatOptions(normalized)}`, options: normalized, host };
}

function describeUse(
  options: SiteRouteOptions,
  site: ProxySite,
  { texts }: Includes,
): Pick<Use, 'combination' | 'bytes'> {
  const repeated = [...options.snippets.map((name) => texts.get(toSnippetKey(name))!), ...site.includes];
  return {
    combination: toCombination(options, site.host, texts),
    bytes: repeated.reduce((sum, text) => sum + Buffer.byteLength(text), 0),
  };
}

/** Adds the routes that exceed a limit to `refusals`. */
function admitUses(uses: readonly Use[], refusals: Map<string, string>): Use[] {
  const refuseExcess = (groups: readonly Use[][], limit: number, measure: (group: Use[]) => number, reason: string) => {
    const describe = (group: Use[]) => ({ service: group[0]!.service, cost: measure(group), isPreferred: false });
    const admitted = admitFairly(groups, limit, describe);
    for (const group of groups) if (!admitted.has(group)) for (const { name } of group) refusals.set(name, reason);
  };
  refuseExcess(
    [...groupBy(uses, ({ combination }) => combination.key).values()],
    COMBINATIONS_MAX,
    () => 1,
    `a renderer is limited to ${COMBINATIONS_MAX} combinations of options and include files`,
  );
  const listAdmitted = (): Use[] => uses.filter(({ name }) => !refusals.has(name));
  refuseExcess(
    [...groupBy(listAdmitted(), ({ name }) => name).values()],
    SNIPPET_BYTES_MAX,
    (group) => group.reduce((sum, { bytes }) => sum + bytes, 0),
    'the snippets and include files of all routes with options are limited to 2 MiB',
  );
  return listAdmitted();
}

function toAppliedOptions(
  name: string,
  options: SiteRouteOptions,
  { texts }: Includes,
  { upstreamCa, maxTimeoutMs }: OptionSources['settings'],
): AppliedOptions {
  const timeoutMs = Math.min(options.timeoutMs, maxTimeoutMs);
  return {
    ...options,
    timeoutMs,
    // Routes on one host must not overwrite each other's cookies.
    cookie: options.sticky ? `roster_${createHash('sha256').update(name).digest('hex').slice(0, 12)}` : '',
    timeout: timeoutMs > 0 ? toSeconds(timeoutMs) : '',
    caFile: options.https && upstreamCa !== UNVERIFIED_CA ? upstreamCa : '',
    includes: options.snippets.map((snippet) => texts.get(toSnippetKey(snippet))!),
    locations: '',
  };
}

/**
 * Groups sites for the proxies that can only compare patterns in turn. One pattern matches all hosts of a group and
 * rejects most others at their first characters, so a request needs few comparisons.
 */
import { groupBy } from '../../../model/grouping.ts';
import { escapeDots } from '../../routes/site-view.ts';
import type { ProxySite } from './sites.ts';

/** Limit on the comparisons within a group. Matching a path costs about as much as four hosts. */
const GROUP_COST_MAX = 128;
const PATH_COST = 4;
/** nginx limits a word to 4 KiB. */
export const PATTERN_CHARS_MAX = 4_000;
/** The syntax that one more host can add to a pattern: `(?:`, `|` and `)`. */
const BRANCH_CHARS = 5;
const ANY_LABEL = '[^.]+';

export interface HostGroup {
  readonly pattern: string;
  /** Of one kind, with the same certificate and include files. */
  readonly sites: readonly ProxySite[];
}

/** `sites` and the result are in matching order. */
export function groupSites(sites: readonly ProxySite[]): HostGroup[] {
  const alike = groupBy(sites, ({ host, key, exact, certificate, includes }) =>
    host === '' ? key : `${exact}\0${certificate}\0${includes.join('\0')}`,
  );
  return [...alike.values()].flatMap(split).map((members) => ({ pattern: formatPattern(members), sites: members }));
}

function split(sites: readonly ProxySite[]): ProxySite[][] {
  const groups: ProxySite[][] = [];
  let [cost, chars] = [Number.POSITIVE_INFINITY, 0];
  for (const site of sites) {
    const siteCost = site.routes.reduce((sum, { pattern }) => sum + (pattern === '' ? 0 : PATH_COST), 1);
    const siteChars = site.pattern.length + BRANCH_CHARS;
    if (cost + siteCost > GROUP_COST_MAX || chars + siteChars > PATTERN_CHARS_MAX) {
      groups.push([]);
      [cost, chars] = [0, 0];
    }
    groups.at(-1)!.push(site);
    cost += siteCost;
    chars += siteChars;
  }
  return groups;
}

function formatPattern(sites: readonly ProxySite[]): string {
  const [{ pattern, exact }] = sites as [ProxySite];
  if (sites.length === 1) return pattern;
  return `${exact ? '' : ANY_LABEL}${formatTrie(sites.map(({ host }) => host.replace('*', '')).sort())}`;
}

/** Returns a pattern that matches exactly `names`, which are distinct and sorted. */
export function formatTrie(names: readonly string[]): string {
  const [first, last] = [names[0]!, names.at(-1)!];
  if (names.length === 1) return escapeDots(first);
  let length = 0;
  while (first[length] === last[length]) length++;
  const rests = names.map((name) => name.slice(length));
  const branches = [...groupBy(rests, (rest) => rest[0]).values()].map(formatTrie);
  return `${escapeDots(first.slice(0, length))}(?:${branches.join('|')})`;
}

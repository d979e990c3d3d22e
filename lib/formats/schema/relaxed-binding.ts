/**
 * Spring treats `server.port`, `server/port` and `SERVER/Port` as the same property, and `max-pool` as `maxPool`. A key
 * that uses an alternate spelling must not bypass the property's rules.
 */
import type { Rules } from './keywords.ts';

type Properties = Readonly<Record<string, Rules>>;

export interface RelaxedMatch {
  readonly rules: Rules;
  /** The path segments under the property. */
  readonly rest: readonly string[];
}

const splitName = (name: string): string[] => name.split(/[.[\]]+/).filter((part) => part !== '');
const normalizeSegment = (part: string): string => part.toLowerCase().replace(/[-_]/g, '');

/** Normalizes a name so that all of its spellings compare equal. */
export const normalizeName = (name: string): string => splitName(name).map(normalizeSegment).join('.');

const normalizedNameCache = new WeakMap<Properties, (readonly [parts: string[], rules: Rules])[]>();

/** Returns the properties that match the start of `names` in any spelling. */
export function findRelaxedMatches(properties: Properties, names: readonly string[]): RelaxedMatch[] {
  const declared =
    normalizedNameCache.get(properties) ??
    Object.entries(properties).map(([name, rules]) => [splitName(name).map(normalizeSegment), rules] as const);
  normalizedNameCache.set(properties, declared);
  const parts = names.flatMap(splitName);
  const folded = parts.map(normalizeSegment);
  return declared
    .filter(([segments]) => segments.length > 0 && segments.every((part, index) => part === folded[index]))
    .map(([segments, rules]) => ({ rules, rest: parts.slice(segments.length) }));
}

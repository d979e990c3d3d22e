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

const split = (name: string): string[] => name.split(/[.[\]]+/).filter((part) => part !== '');
const fold = (part: string): string => part.toLowerCase().replace(/[-_]/g, '');

/** Normalizes a name so that all of its spellings compare equal. */
export const foldName = (name: string): string => split(name).map(fold).join('.');

const foldedNames = new WeakMap<Properties, (readonly [parts: string[], rules: Rules])[]>();

/** Returns the properties that match the start of `names` in any spelling. */
export function findRelaxedMatches(properties: Properties, names: readonly string[]): RelaxedMatch[] {
  const declared =
    foldedNames.get(properties) ??
    Object.entries(properties).map(([name, rules]) => [split(name).map(fold), rules] as const);
  foldedNames.set(properties, declared);
  const parts = names.flatMap(split);
  const folded = parts.map(fold);
  return declared
    .filter(([segments]) => segments.length > 0 && segments.every((part, index) => part === folded[index]))
    .map(([segments, rules]) => ({ rules, rest: parts.slice(segments.length) }));
}

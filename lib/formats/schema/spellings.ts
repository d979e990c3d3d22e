/**
 * Spring reads `server.port`, `server/port` and `SERVER/Port` as the same property, and `max-pool` as `maxPool`. A key
 * with such a name must not escape the rules for the property.
 */
import type { Rules } from './keywords.ts';

type Properties = Readonly<Record<string, Rules>>;

export interface Respelled {
  readonly rules: Rules;
  /** The names below the property. */
  readonly rest: readonly string[];
}

const split = (name: string): string[] => name.split(/[.[\]]+/).filter((part) => part !== '');
const fold = (part: string): string => part.toLowerCase().replace(/[-_]/g, '');

/** The same for all spellings of a name. */
export const foldName = (name: string): string => split(name).map(fold).join('.');

const foldedNames = new WeakMap<Properties, (readonly [parts: string[], rules: Rules])[]>();

/** The properties with which `names` begins, in any spelling. */
export function findRespelled(properties: Properties, names: readonly string[]): Respelled[] {
  const declared =
    foldedNames.get(properties) ??
    Object.entries(properties).map(([name, rules]) => [split(name).map(fold), rules] as const);
  foldedNames.set(properties, declared);
  const parts = names.flatMap(split);
  const folded = parts.map(fold);
  return declared
    .filter(([own]) => own.length > 0 && own.every((part, index) => part === folded[index]))
    .map(([own, rules]) => ({ rules, rest: parts.slice(own.length) }));
}

/**
 * The syntax of configuration keys, which can express any document:
 *
 * - `db/host` is the name `host` in the map `db`, and `hosts/0` is the first item of a list.
 * - `["a.b%2Fc"]` is the literal name `a.b/c`, which Spring writes in brackets.
 * - `("404")` is a literal name that Spring writes without brackets. It is never a list index.
 * - With an empty value, `hosts[]` declares a list, `labels{}` an empty map and `banner[null]` a null.
 *
 * These markers are siblings of what they describe, so readers of plain keys, such as templates, see no false value or item.
 * Only ASCII is escaped, so the functions work on byte strings, too.
 */
import { isListIndex, type Marker, splitKey } from './tree.ts';

export interface PathStep {
  readonly name: string;
  /** Each reader applies its own rules to a `plain` step: digits may be an index, and dots may separate names. */
  readonly form: 'plain' | 'literal' | 'bracketed';
}

const SUFFIXES = { list: '[]', map: '{}', null: '[null]' } as const;

export interface KeyPath {
  readonly steps: readonly PathStep[];
  readonly marker?: Marker | undefined;
}

const MARKERS = Object.keys(SUFFIXES) as Marker[];
const PLAIN_NAME = /^(?!\(")[^./[\]{}\p{Cc}]+$/u;
const QUOTED_NAME = /^(?:\["([^"]*)"\]|\("([^"]*)"\))$/;

export const isIndexStep = ({ name, form }: PathStep): boolean => form === 'plain' && isListIndex(name);

/** The step for a name in a map. */
export function toStep(name: string, quoted: PathStep['form'] = 'bracketed'): PathStep {
  return { name, form: isListIndex(name) ? 'literal' : PLAIN_NAME.test(name) ? 'plain' : quoted };
}

export function formatKey({ steps, marker }: KeyPath): string {
  return steps.map(formatStep).join('/') + (marker === undefined ? '' : SUFFIXES[marker]);
}

/** A key with a value is never a marker. */
export function parseKey(key: string, isValueEmpty: boolean): KeyPath {
  const last = key.slice(key.lastIndexOf('/') + 1);
  const isMarker = (kind: Marker): boolean => last.endsWith(SUFFIXES[kind]) && last !== SUFFIXES[kind];
  const marker = isValueEmpty ? MARKERS.find(isMarker) : undefined;
  return { steps: splitKey(marker ? key.slice(0, -SUFFIXES[marker].length) : key).map(parseStep), marker };
}

/** Spring's name for a path, such as `cors.mappings[/api].origins[0]`. */
export function formatPropertyName(steps: readonly PathStep[]): string {
  const parts = steps.map((step, at) => {
    if (step.form === 'bracketed' || (at > 0 && isPropertyIndex(step))) return `[${step.name}]`;
    return at === 0 ? step.name : `.${step.name}`;
  });
  return parts.join('');
}

/** The inverse of {@link formatPropertyName}. A name with unbalanced brackets is a single step. */
export function parsePropertyName(name: string): PathStep[] {
  const steps = Array.from(
    name.matchAll(/\[([^[\]]*)\]|(?:^(?!\.)|\.)([^.[\]]*)/g),
    ([, inner, word = ''], at): PathStep => {
      if (inner === undefined) return toStep(word, 'literal');
      const index: PathStep = { name: inner, form: 'plain' };
      return at > 0 && isPropertyIndex(index) ? index : { name: inner, form: 'bracketed' };
    },
  );
  return formatPropertyName(steps) === name ? steps : [{ name, form: 'literal' }];
}

/** Spring parses an index as a 32-bit integer. */
const isPropertyIndex = (step: PathStep): boolean => step.name.length <= 9 && isIndexStep(step);

function formatStep({ name, form }: PathStep): string {
  if (form === 'plain') return name;
  const escaped = name.replace(/["%/]|[^ -~\u0080-\uffff]/g, encodeURIComponent);
  return form === 'literal' ? `("${escaped}")` : `["${escaped}"]`;
}

function parseStep(text: string): PathStep {
  const [, bracketed, literal] = QUOTED_NAME.exec(text) ?? [];
  const name = (bracketed ?? literal)?.replace(/%[0-7][\dA-F]/g, decodeURIComponent);
  if (name === undefined) return { name: text, form: 'plain' };
  return { name, form: bracketed === undefined ? 'literal' : 'bracketed' };
}

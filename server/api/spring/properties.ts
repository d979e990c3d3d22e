/** Converts keys to Spring property names: `db/host` becomes `db.host`, and `list/0` becomes `list[0]`. */
import { utf8ToText } from '../../../core/util/bytes.ts';
import { DEPTH_MAX, TOO_DEEP_MESSAGE } from '../../../lib/formats/depth.ts';
import type { DocumentEntry } from '../../../model/config/document.ts';
import { formatPropertyName, type PathStep, parseKey } from '../../../model/config/key-path.ts';
import { sortMarkersFirst, writeEntry } from '../../../model/config/layers.ts';
import { type Directory, isListIndex } from '../../../model/config/tree.ts';
import { badRequest } from '../kv/errors.ts';
import { configTooLargeError, type PropertySource } from './sources.ts';
import type { Work } from './work-queue.ts';

/** Stores the key rather than its parsed steps, which would use many times more memory. */
export interface Property extends Omit<DocumentEntry, 'steps'> {
  readonly key: string;
  readonly name: string;
}
export type Properties = ReadonlyMap<string, string>;

/** Maximum number of maps and lists per document. A 200-byte key can create 100 of them. */
export const CONTAINERS_MAX = 200_000;

/** Omits values that are not UTF-8; they can be read individually. */
export function* readProperties({ values }: PropertySource): Work<Property[]> {
  const properties: Property[] = [];
  for (const [key, bytes] of values) {
    const { steps, marker } = parseKey(key, bytes.length === 0);
    const value = utf8ToText(bytes);
    if (steps.length > 0 && value !== undefined)
      properties.push({ key, name: formatPropertyName(steps), marker, value });
    yield;
  }
  return sortMarkersFirst(properties);
}

/**
 * As in Spring, null and an empty list become empty strings, and an empty map is omitted. The last value for a name
 * wins.
 */
export function* toValues(properties: readonly Property[]): Work<Properties> {
  const values = new Map<string, string>();
  const lists = new Set<string>();
  for (const { name, marker, value } of properties) {
    if (marker === 'list') lists.add(name);
    if (marker !== 'map') values.set(name, value);
    if (lists.size > 0) for (const parent of listIndexedParents(name)) if (lists.delete(parent)) values.delete(parent);
    yield;
  }
  return values;
}

/** Yields `a` and `a[0].b` for `a[0].b[1]`. */
function* listIndexedParents(name: string): Generator<string, void> {
  let count = 0;
  for (const { index } of name.matchAll(/\[\d+\]/g)) {
    if (++count > DEPTH_MAX) return;
    yield name.slice(0, index);
  }
}

/**
 * Spring's merge rule: the first source that defines a name wins, a list replaces another list entirely, and a value
 * never hides the names under it. Indexed names form a list only if they start at 0. The result is sorted.
 */
export function* mergeSources(sources: readonly PropertySource[]): Work<Property[]> {
  const layers: Property[][] = [];
  const lists = new Set<string>();
  for (const source of sources) layers.push(yield* readProperties(source));
  for (const { name } of layers.flat()) {
    const first = name.indexOf('[0]');
    if (first > 0) lists.add(name.slice(0, first));
    yield;
  }
  const owners = new Map<string, unknown>();
  const merged = new Map<string, Property>();
  for (const layer of layers) {
    for (const property of layer) {
      const unit = [...listIndexedParents(property.name)].find((parent) => lists.has(parent)) ?? property.name;
      if (!owners.has(unit)) owners.set(unit, layer);
      const winner = merged.get(property.name);
      if (owners.get(unit) === layer) merged.set(property.name, property);
      // Keep the overridden key, because its quoting may be what prevents a collision with a value at the parent.
      else if (winner && winner.marker === property.marker && property.key.includes('("'))
        merged.set(property.name, { ...winner, key: property.key });
      yield;
    }
  }
  return [...merged.keys()].sort().map((name) => merged.get(name)!);
}

/** Writes the properties in order, with their resolved `values`. The last write wins, as in model/config/layers.ts. */
export function* buildTree(properties: readonly Property[], values: Properties): Work<Directory<string>> {
  const root: Directory<string> = new Map();
  let containers = 0;
  for (const { key, name, marker, value } of properties) {
    const steps = splitDots(parseKey(key, marker !== undefined).steps, values);
    if (steps.length > DEPTH_MAX) {
      const hint = 'Shorten the key, or request the .properties format.';
      throw badRequest('TooDeep', `the property ${name.slice(0, 60)}... has ${TOO_DEEP_MESSAGE}`, hint);
    }
    // Two quoted names can have the same Spring name, so a value without placeholders is taken from its own key.
    const resolved = value.includes('${') ? (values.get(name) ?? value) : value;
    containers += writeEntry(root, { steps: steps.length > 0 ? steps : [{ name, form: 'literal' }], marker }, resolved);
    if (containers > CONTAINERS_MAX)
      throw configTooLargeError(`the configuration contains more than ${CONTAINERS_MAX} maps and lists`);
    yield;
  }
  return root;
}

/** As in Spring, a dot stays in the name if the part before it has its own value, which splitting would overwrite. */
function splitDots(parsedSteps: readonly PathStep[], values: Properties): PathStep[] {
  const steps: PathStep[] = [];
  for (const step of parsedSteps) {
    // The first and the last part can be empty.
    const names = step.form === 'plain' ? step.name.split(/[.[\]]+/, DEPTH_MAX + 2).filter(Boolean) : [step.name];
    let path = names.length > 1 ? formatPropertyName(steps) : '';
    for (const [at, name] of names.entries()) {
      const isJoined = at > 0 && !isListIndex(name) && Boolean(values.get(path));
      steps.push({ name: isJoined ? `${steps.pop()!.name}.${name}` : name, form: step.form });
      path += isListIndex(name) ? `[${name}]` : `${path && '.'}${name}`;
    }
    if (names.length > DEPTH_MAX) return names.map((name) => ({ name, form: 'plain' }));
    if (steps.length > DEPTH_MAX) break;
  }
  return steps;
}

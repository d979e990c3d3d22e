/**
 * Evaluates a schema against a single key or all keys in a release. For a single key, each parent directory is treated
 * as an object with only one known property. Values are parsed as the type that the schema expects. Only definite
 * violations are reported.
 */
import { similarNames } from '../../../core/util/similar-names.ts';
import { isObject } from '../json.ts';
import type { Keywords, Rules, Type } from './keywords.ts';
import {
  declaredTypes,
  readingOf,
  readLaterDocuments,
  type StoredValue,
  TYPE_WORDS,
  typeOf,
  wantedTypes,
} from './readings.ts';
import { countRule, numberRule, stringRule } from './scalars.ts';
import type { Schema } from './schema.ts';
import { findRespelled, foldName } from './spellings.ts';
import { all, isMisfit, misfit, some, type Verdict, within, wrongType } from './verdict.ts';

/** All keys in a directory. */
export interface WholeFolder {
  readonly children: ReadonlyMap<string, WholeFolder | StoredValue>;
  /** Names that exist but whose content is validated elsewhere, such as names from a lower layer. */
  readonly external: ReadonlySet<string>;
}

const isWholeFolder = (subject: unknown): subject is WholeFolder =>
  isObject(subject) && subject.children instanceof Map;

/** The remainder of a key (at least one segment) and its value. */
export class KeyPath {
  readonly names: readonly string[];
  readonly value: StoredValue | WholeFolder;
  /** Whether `names` is an alternate spelling of the key, in which case only the value can be invalid. */
  readonly isRespelled: boolean;

  constructor(names: readonly string[], value: StoredValue | WholeFolder, isRespelled = false) {
    this.names = names;
    this.value = value;
    this.isRespelled = isRespelled;
  }
}

/** Maximum number of allowed values to list in a message. */
const LISTED_MAX = 12;

/** `subject` is a {@link KeyPath}, a {@link DirectoryNode} or a JSON value. */
export function evaluate(schema: Schema, rules: Rules, subject: unknown): Verdict {
  if (typeof rules === 'boolean') return rules ? 'fits' : misfit('the schema does not allow a value here');
  if (typeof subject === 'string' && schema.secrets.isSecret(subject)) return 'unknown';
  let own: Verdict;
  if (subject instanceof KeyPath) own = ofFolder(schema, rules, subject);
  else own = isWholeFolder(subject) ? ofWholeFolder(schema, rules, subject) : ofValue(schema, rules, subject);
  if (isMisfit(own)) return own;
  const combined = all(ofCombinations(schema, rules, subject));
  return combined === 'fits' ? own : combined;
}

function* ofCombinations(schema: Schema, rules: Keywords, subject: unknown): Generator<Verdict, void> {
  const apply = (other: Rules = true) => evaluate(schema, other, subject);
  const { $ref, allOf = [], anyOf, oneOf, not } = rules;
  if ($ref !== undefined) yield apply(schema.target($ref));
  for (const other of allOf) yield apply(other);
  if (anyOf !== undefined) yield some(anyOf.map(apply));
  if (oneOf !== undefined) {
    const verdicts = oneOf.map(apply);
    if (verdicts.filter((verdict) => verdict === 'fits').length > 1)
      yield misfit('matches more than one "oneOf" schema');
    yield verdicts.includes('unknown') ? 'unknown' : some(verdicts);
  }
  if (not !== undefined) {
    const verdict = apply(not);
    if (!isMisfit(verdict)) yield verdict === 'fits' ? misfit('must not match the "not" schema') : verdict;
  }
  if (rules.if !== undefined) {
    const verdict = apply(rules.if);
    if (verdict !== 'unknown') yield apply(verdict === 'fits' ? rules.then : rules.else);
    else {
      const either = some([apply(rules.then), apply(rules.else)]);
      yield isMisfit(either) ? either : 'unknown';
    }
  }
}

// ---- keys

/** Never returns a definite match, because the other keys in the directory are unknown. */
function ofFolder(schema: Schema, rules: Keywords, { names, value, isRespelled }: KeyPath): Verdict {
  const name = names[0]!;
  const types = declaredTypes(rules);
  const isList = schema.syntax.isListIndex(name) && types?.includes('array') !== false;
  const isMap = types?.includes('object') !== false;
  if (!isList && !isMap) return isRespelled ? 'unknown' : notNested(types);
  const below = (member: Rules, rest: readonly string[], isOther: boolean): Verdict =>
    rest.length > 0 ? evaluate(schema, member, new KeyPath(rest, value, isOther)) : ofNode(schema, member, value);
  const inner = (member: Rules) => below(member, names.slice(1), isRespelled);
  const { properties } = rules;
  const isDeclared = properties !== undefined && Object.hasOwn(properties, name);
  const respelled = isMap && properties !== undefined && !isDeclared ? findRespelled(properties, names) : [];
  const named = isRespelled
    ? { ...rules, propertyNames: true, additionalProperties: rules.additionalProperties || true }
    : rules;
  const readings: Verdict[] = [
    isList ? ofIndex(rules, Number(name), inner) : 'fits',
    isMap && !(isRespelled && respelled.length > 0) ? all(ofName(schema, named, name, inner)) : 'fits',
  ];
  const verdict = all([
    isList && isMap && types !== undefined ? some(readings) : all(readings),
    ...respelled.map(({ rules: member, rest }) => below(member, rest, true)),
  ]);
  return isMisfit(verdict) ? { rule: verdict.rule, path: verdict.path } : 'unknown';
}

const notNested = (types: readonly Type[]): Verdict =>
  wrongType(types.map((type) => `${TYPE_WORDS[type]} instead of nested keys`));

function ofNode(schema: Schema, rules: Rules, node: StoredValue | WholeFolder): Verdict {
  return isWholeFolder(node) ? evaluate(schema, rules, node) : ofStored(schema, rules, node);
}

/** Rules that compare whole documents evaluate to unknown, because stored values are untyped. */
function ofWholeFolder(schema: Schema, rules: Keywords, { children, external }: WholeFolder): Verdict {
  const names = new Set([...children.keys(), ...external]);
  const types = declaredTypes(rules);
  const isNumbered = names.size > 0 && [...names].every((name) => schema.syntax.isListIndex(name));
  const isList = isNumbered && (types?.includes('array') ?? (rules.items ?? rules.prefixItems) !== undefined);
  if (!isList && types?.includes('object') === false) return notNested(types);
  const { properties = {}, patternProperties, additionalProperties } = rules;
  const hasRules = (name: string): boolean =>
    (patternProperties ?? additionalProperties) !== undefined || findRespelled(properties, [name]).length > 0;
  const isOpen =
    [...external].some((name) => !children.has(name) && (isList || hasRules(name))) ||
    [rules.const, rules.enum, rules.contains, rules.uniqueItems].some((each) => each !== undefined);
  function* verdicts(): Generator<Verdict, void> {
    if (isOpen) yield 'unknown';
    for (const [name, node] of children) {
      const inner = (member: Rules) => ofNode(schema, member, node);
      yield within(name, isList ? ofIndex(rules, Number(name), inner) : all(ofName(schema, rules, name, inner)));
      for (const { rules: member, rest } of isList || Object.hasOwn(properties, name)
        ? []
        : findRespelled(properties, [name])) {
        yield within(name, rest.length === 0 ? inner(member) : evaluate(schema, member, new KeyPath(rest, node, true)));
      }
    }
    const folded = new Set([...names].map(foldName));
    const has = (name: string): boolean => folded.has(foldName(name));
    if (!isList) return yield* ofNames(schema, rules, { size: names.size, has }, { children, external });
    const gap = [...names].findIndex((_, index) => !names.has(String(index)));
    yield broken(gap < 0 ? countRule(names.size, rules.minItems, undefined, 'item') : `missing item ${gap}`);
  }
  return all(verdicts());
}

function ofIndex(rules: Keywords, index: number, inner: (member: Rules) => Verdict): Verdict {
  const tooMany = countRule(index + 1, 0, rules.maxItems, 'item');
  return tooMany === undefined ? inner(itemRules(rules, index)) : misfit(tooMany);
}

function ofStored(schema: Schema, rules: Rules, stored: StoredValue): Verdict {
  if (typeof rules === 'boolean' || schema.secrets.isSecret(stored.bytes)) return evaluate(schema, rules, stored.bytes);
  const types = new Set(wantedTypes(schema, rules));
  if (stored.marker !== undefined) {
    const empty = { list: [], map: {}, null: null }[stored.marker];
    const mayFit = empty !== null && stored.isPartial && (types.size === 0 || types.has(typeOf(empty)));
    return mayFit ? 'unknown' : evaluate(schema, rules, empty);
  }
  const readings = Array.from(types.size > 0 ? types : (['string'] as const), (type) =>
    readingOf(schema, type, stored),
  );
  // A schema that specifies no type also accepts binary values.
  if (types.size === 0 && 'expected' in readings[0]!) return evaluate(schema, rules, stored.bytes);
  const ofReading = (value: unknown): Verdict => {
    const documents = typeof value === 'object' && value !== null ? [value, ...readLaterDocuments(stored)] : [value];
    return all(documents.map((document) => evaluate(schema, rules, document)));
  };
  return some(readings.map((one) => ('value' in one ? ofReading(one.value) : wrongType([one.expected]))));
}

// ---- values

function ofValue(schema: Schema, rules: Keywords, value: unknown): Verdict {
  const type = typeOf(value);
  const types = declaredTypes(rules);
  if (types !== undefined && !types.includes(type) && !(type === 'integer' && types.includes('number'))) {
    return wrongType(types.map((each) => TYPE_WORDS[each]));
  }
  return all(ofContent(schema, rules, value));
}

function* ofContent(schema: Schema, rules: Keywords, value: unknown): Generator<Verdict, void> {
  if (rules.const !== undefined) yield ofChoice(schema, [rules.const], value);
  if (rules.enum !== undefined) yield ofChoice(schema, rules.enum, value);
  if (typeof value === 'number') yield broken(numberRule(rules, value));
  else if (typeof value === 'string') yield broken(stringRule(schema, rules, value), schema.secrets.hasSecret(value));
  else if (Array.isArray(value)) yield* ofList(schema, rules, value);
  else if (isObject(value)) yield* ofObject(schema, rules, value);
}

function broken(rule: string | undefined, isUnsure = false): Verdict {
  return rule !== undefined ? misfit(rule) : isUnsure ? 'unknown' : 'fits';
}

function ofChoice(schema: Schema, allowed: readonly unknown[], value: unknown): Verdict {
  const text = canonical(value);
  const texts = allowed.map(canonical);
  if (texts.includes(text)) return 'fits';
  if (schema.secrets.hasSecret(text)) return 'unknown';
  const listed = [...texts.slice(0, LISTED_MAX), ...(texts.length > LISTED_MAX ? ['...'] : [])].join(', ');
  return misfit(`expected ${texts.length === 1 ? '' : 'one of '}${listed}`);
}

/** Serializes equal values identically, regardless of property order. */
function canonical(value: unknown): string {
  return JSON.stringify(value, (_, inner: unknown) =>
    isObject(inner) ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1))) : inner,
  );
}

// ---- lists

export function itemRules({ prefixItems, items = true, additionalItems = true }: Keywords, index: number): Rules {
  if (Array.isArray(items)) return (items as readonly Rules[])[index] ?? additionalItems;
  return prefixItems?.[index] ?? (items as Rules);
}

function* ofList(schema: Schema, rules: Keywords, list: readonly unknown[]): Generator<Verdict, void> {
  const { minItems, maxItems, uniqueItems, contains, minContains = 1, maxContains } = rules;
  yield broken(countRule(list.length, minItems, maxItems, 'item'));
  for (const [at, item] of list.entries()) yield within(String(at), evaluate(schema, itemRules(rules, at), item));
  if (uniqueItems === true && new Set(list.map(canonical)).size < list.length) yield misfit('expected unique items');
  if (contains === undefined) return;
  const verdicts = list.map((item) => evaluate(schema, contains, item));
  const certain = verdicts.filter((verdict) => verdict === 'fits').length;
  const possible = verdicts.filter((verdict) => !isMisfit(verdict)).length;
  const unit = 'matching item';
  const rule = countRule(possible, minContains, undefined, unit) ?? countRule(certain, 0, maxContains, unit);
  yield broken(rule, possible > certain);
}

// ---- objects

function* ofObject(
  schema: Schema,
  rules: Keywords,
  object: Readonly<Record<string, unknown>>,
): Generator<Verdict, void> {
  const { properties = {} } = rules;
  const names = Object.keys(object);
  for (const name of names) {
    const verdict = all(ofName(schema, rules, name, (member) => evaluate(schema, member, object[name])));
    // A property name that the schema does not declare is part of the value and may be secret.
    yield within(Object.hasOwn(properties, name) ? name : '*', verdict);
  }
  yield* ofNames(schema, rules, new Set(names), object);
}

type Names = Pick<ReadonlySet<string>, 'has' | 'size'>;

/** Evaluates the rules that constrain which properties an object or directory has. */
function* ofNames(schema: Schema, rules: Keywords, names: Names, subject: object): Generator<Verdict, void> {
  const { required = [], minProperties, maxProperties } = rules;
  yield ofRequired(required, names);
  yield broken(countRule(names.size, minProperties, maxProperties, 'name'));
  for (const dependents of [rules.dependentRequired, rules.dependentSchemas, rules.dependencies]) {
    for (const [name, then] of Object.entries(dependents ?? {})) {
      if (!names.has(name)) continue;
      yield Array.isArray(then) ? ofRequired(then, names) : evaluate(schema, then as Rules, subject);
    }
  }
}

function ofRequired(required: readonly string[], names: Names): Verdict {
  const missing = required.find((name) => !names.has(name));
  return missing === undefined ? 'fits' : misfit(`missing required property ${JSON.stringify(missing)}`);
}

/** Evaluates one property of an object or directory. `evaluateChild` evaluates the property's value. */
function* ofName(
  schema: Schema,
  rules: Keywords,
  name: string,
  inner: (member: Rules) => Verdict,
): Generator<Verdict, void> {
  const { properties = {}, patternProperties = {}, additionalProperties = true, propertyNames = true } = rules;
  const ofItself = evaluate(schema, propertyNames, name);
  yield isMisfit(ofItself) ? misfit(`invalid property name: ${ofItself.rule}`) : ofItself;
  const members = Object.entries(patternProperties)
    .filter(([source]) => schema.pattern(source).test(name))
    .map(([, member]) => member);
  if (Object.hasOwn(properties, name)) members.unshift(properties[name]!);
  for (const member of members) yield inner(member);
  if (members.length > 0) return;
  if (additionalProperties !== false) yield inner(additionalProperties);
  else {
    const [meant] = similarNames(name.slice(0, 100), Object.keys(properties));
    yield misfit(`unknown property${meant === undefined ? '' : `; did you mean ${JSON.stringify(meant)}?`}`);
  }
}

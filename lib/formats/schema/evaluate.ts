/**
 * Evaluates a schema against a single key or all keys in a release. For a single key, each parent directory is treated
 * as an object with only one known property. Values are parsed as the type that the schema expects. Only definite
 * violations are reported.
 */
import { findSimilarNames } from '../../../core/util/similar-names.ts';
import { isObject } from '../json.ts';
import {
  coerceValue,
  getDeclaredTypes,
  getJsonType,
  inferTypes,
  parseAdditionalDocuments,
  TYPE_DESCRIPTIONS,
  type UntypedValue,
} from './coercion.ts';
import type { Keywords, Rules, Type } from './keywords.ts';
import { findRelaxedMatches, normalizeName } from './relaxed-binding.ts';
import { validateCount, validateNumber, validateString } from './scalars.ts';
import type { Schema } from './schema.ts';
import { isViolation, prependPath, requireAll, requireAny, typeMismatch, type Verdict, violation } from './verdict.ts';

/** All keys in a directory. */
export interface DirectoryNode {
  readonly children: ReadonlyMap<string, DirectoryNode | UntypedValue>;
  /** Names that exist but whose content is validated elsewhere, such as names from a lower layer. */
  readonly external: ReadonlySet<string>;
}

const isDirectoryNode = (subject: unknown): subject is DirectoryNode =>
  isObject(subject) && subject.children instanceof Map;

/** The remainder of a key (at least one segment) and its value. */
export class KeyRemainder {
  readonly names: readonly string[];
  readonly value: UntypedValue | DirectoryNode;
  /** Whether `names` is an alternate spelling of the key, in which case only the value can be invalid. */
  readonly isAlternateSpelling: boolean;

  constructor(names: readonly string[], value: UntypedValue | DirectoryNode, isRespelled = false) {
    this.names = names;
    this.value = value;
    this.isAlternateSpelling = isRespelled;
  }
}

/** Maximum number of allowed values to list in a message. */
const LISTED_VALUES_MAX = 12;

/** `subject` is a {@link KeyRemainder}, a {@link DirectoryNode} or a JSON value. */
export function evaluate(schema: Schema, rules: Rules, subject: unknown): Verdict {
  if (typeof rules === 'boolean') return rules ? 'fits' : violation('the schema does not allow a value here');
  if (typeof subject === 'string' && schema.secrets.isSecret(subject)) return 'unknown';
  let own: Verdict;
  if (subject instanceof KeyRemainder) own = evaluateKeyPath(schema, rules, subject);
  else
    own = isDirectoryNode(subject) ? evaluateDirectory(schema, rules, subject) : evaluateValue(schema, rules, subject);
  if (isViolation(own)) return own;
  const combined = requireAll(evaluateCombinators(schema, rules, subject));
  return combined === 'fits' ? own : combined;
}

function* evaluateCombinators(schema: Schema, rules: Keywords, subject: unknown): Generator<Verdict, void> {
  const apply = (other: Rules = true) => evaluate(schema, other, subject);
  const { $ref, allOf = [], anyOf, oneOf, not } = rules;
  if ($ref !== undefined) yield apply(schema.target($ref));
  for (const other of allOf) yield apply(other);
  if (anyOf !== undefined) yield requireAny(anyOf.map(apply));
  if (oneOf !== undefined) {
    const verdicts = oneOf.map(apply);
    if (verdicts.filter((verdict) => verdict === 'fits').length > 1)
      yield violation('matches more than one "oneOf" schema');
    yield verdicts.includes('unknown') ? 'unknown' : requireAny(verdicts);
  }
  if (not !== undefined) {
    const verdict = apply(not);
    if (!isViolation(verdict)) yield verdict === 'fits' ? violation('must not match the "not" schema') : verdict;
  }
  if (rules.if !== undefined) {
    const verdict = apply(rules.if);
    if (verdict !== 'unknown') yield apply(verdict === 'fits' ? rules.then : rules.else);
    else {
      const either = requireAny([apply(rules.then), apply(rules.else)]);
      yield isViolation(either) ? either : 'unknown';
    }
  }
}

// ---- keys

/** Never returns a definite match, because the other keys in the directory are unknown. */
function evaluateKeyPath(
  schema: Schema,
  rules: Keywords,
  { names, value, isAlternateSpelling }: KeyRemainder,
): Verdict {
  const name = names[0]!;
  const types = getDeclaredTypes(rules);
  const isList = schema.syntax.isListIndex(name) && types?.includes('array') !== false;
  const isMap = types?.includes('object') !== false;
  if (!isList && !isMap) return isAlternateSpelling ? 'unknown' : unexpectedNesting(types);
  const evaluateNested = (member: Rules, rest: readonly string[], isAlternate: boolean): Verdict =>
    rest.length > 0
      ? evaluate(schema, member, new KeyRemainder(rest, value, isAlternate))
      : evaluateNode(schema, member, value);
  const evaluateChild = (member: Rules) => evaluateNested(member, names.slice(1), isAlternateSpelling);
  const { properties } = rules;
  const isDeclared = properties !== undefined && Object.hasOwn(properties, name);
  const respelled = isMap && properties !== undefined && !isDeclared ? findRelaxedMatches(properties, names) : [];
  const nameRules = isAlternateSpelling
    ? { ...rules, propertyNames: true, additionalProperties: rules.additionalProperties || true }
    : rules;
  const interpretations: Verdict[] = [
    isList ? evaluateIndex(rules, Number(name), evaluateChild) : 'fits',
    isMap && !(isAlternateSpelling && respelled.length > 0)
      ? requireAll(evaluateProperty(schema, nameRules, name, evaluateChild))
      : 'fits',
  ];
  const verdict = requireAll([
    isList && isMap && types !== undefined ? requireAny(interpretations) : requireAll(interpretations),
    ...respelled.map(({ rules: member, rest }) => evaluateNested(member, rest, true)),
  ]);
  return isViolation(verdict) ? { rule: verdict.rule, path: verdict.path } : 'unknown';
}

const unexpectedNesting = (types: readonly Type[]): Verdict =>
  typeMismatch(types.map((type) => `${TYPE_DESCRIPTIONS[type]} instead of nested keys`));

function evaluateNode(schema: Schema, rules: Rules, node: UntypedValue | DirectoryNode): Verdict {
  return isDirectoryNode(node) ? evaluate(schema, rules, node) : evaluateStoredValue(schema, rules, node);
}

/** Rules that compare whole documents evaluate to unknown, because stored values are untyped. */
function evaluateDirectory(schema: Schema, rules: Keywords, { children, external }: DirectoryNode): Verdict {
  const names = new Set([...children.keys(), ...external]);
  const types = getDeclaredTypes(rules);
  const isNumbered = names.size > 0 && [...names].every((name) => schema.syntax.isListIndex(name));
  const isList = isNumbered && (types?.includes('array') ?? (rules.items ?? rules.prefixItems) !== undefined);
  if (!isList && types?.includes('object') === false) return unexpectedNesting(types);
  const { properties = {}, patternProperties, additionalProperties } = rules;
  const hasRules = (name: string): boolean =>
    (patternProperties ?? additionalProperties) !== undefined || findRelaxedMatches(properties, [name]).length > 0;
  const isIndeterminate =
    [...external].some((name) => !children.has(name) && (isList || hasRules(name))) ||
    [rules.const, rules.enum, rules.contains, rules.uniqueItems].some((rule) => rule !== undefined);
  function* verdicts(): Generator<Verdict, void> {
    if (isIndeterminate) yield 'unknown';
    for (const [name, node] of children) {
      const evaluateChild = (member: Rules) => evaluateNode(schema, member, node);
      yield prependPath(
        name,
        isList
          ? evaluateIndex(rules, Number(name), evaluateChild)
          : requireAll(evaluateProperty(schema, rules, name, evaluateChild)),
      );
      for (const { rules: member, rest } of isList || Object.hasOwn(properties, name)
        ? []
        : findRelaxedMatches(properties, [name])) {
        yield prependPath(
          name,
          rest.length === 0 ? evaluateChild(member) : evaluate(schema, member, new KeyRemainder(rest, node, true)),
        );
      }
    }
    const folded = new Set([...names].map(normalizeName));
    const has = (name: string): boolean => folded.has(normalizeName(name));
    if (!isList) return yield* evaluatePropertySet(schema, rules, { size: names.size, has }, { children, external });
    const gap = [...names].findIndex((_, index) => !names.has(String(index)));
    yield toVerdict(gap < 0 ? validateCount(names.size, rules.minItems, undefined, 'item') : `missing item ${gap}`);
  }
  return requireAll(verdicts());
}

function evaluateIndex(rules: Keywords, index: number, evaluateChild: (member: Rules) => Verdict): Verdict {
  const tooMany = validateCount(index + 1, 0, rules.maxItems, 'item');
  return tooMany === undefined ? evaluateChild(getItemRules(rules, index)) : violation(tooMany);
}

function evaluateStoredValue(schema: Schema, rules: Rules, stored: UntypedValue): Verdict {
  if (typeof rules === 'boolean' || schema.secrets.isSecret(stored.bytes)) return evaluate(schema, rules, stored.bytes);
  const types = new Set(inferTypes(schema, rules));
  if (stored.marker !== undefined) {
    const empty = { list: [], map: {}, null: null }[stored.marker];
    const mayFit = empty !== null && stored.isPartial && (types.size === 0 || types.has(getJsonType(empty)));
    return mayFit ? 'unknown' : evaluate(schema, rules, empty);
  }
  const readings = Array.from(types.size > 0 ? types : (['string'] as const), (type) =>
    coerceValue(schema, type, stored),
  );
  // A schema that specifies no type also accepts binary values.
  if (types.size === 0 && 'expected' in readings[0]!) return evaluate(schema, rules, stored.bytes);
  const evaluateParsed = (value: unknown): Verdict => {
    const documents =
      typeof value === 'object' && value !== null ? [value, ...parseAdditionalDocuments(stored)] : [value];
    return requireAll(documents.map((document) => evaluate(schema, rules, document)));
  };
  return requireAny(
    readings.map((result) => ('value' in result ? evaluateParsed(result.value) : typeMismatch([result.expected]))),
  );
}

// ---- values

function evaluateValue(schema: Schema, rules: Keywords, value: unknown): Verdict {
  const type = getJsonType(value);
  const types = getDeclaredTypes(rules);
  if (types !== undefined && !types.includes(type) && !(type === 'integer' && types.includes('number'))) {
    return typeMismatch(types.map((expected) => TYPE_DESCRIPTIONS[expected]));
  }
  return requireAll(evaluateConstraints(schema, rules, value));
}

function* evaluateConstraints(schema: Schema, rules: Keywords, value: unknown): Generator<Verdict, void> {
  if (rules.const !== undefined) yield evaluateEnum(schema, [rules.const], value);
  if (rules.enum !== undefined) yield evaluateEnum(schema, rules.enum, value);
  if (typeof value === 'number') yield toVerdict(validateNumber(rules, value));
  else if (typeof value === 'string')
    yield toVerdict(validateString(schema, rules, value), schema.secrets.hasSecret(value));
  else if (Array.isArray(value)) yield* evaluateList(schema, rules, value);
  else if (isObject(value)) yield* evaluateObject(schema, rules, value);
}

function toVerdict(rule: string | undefined, isUncertain = false): Verdict {
  return rule !== undefined ? violation(rule) : isUncertain ? 'unknown' : 'fits';
}

function evaluateEnum(schema: Schema, allowed: readonly unknown[], value: unknown): Verdict {
  const text = toCanonicalJson(value);
  const texts = allowed.map(toCanonicalJson);
  if (texts.includes(text)) return 'fits';
  if (schema.secrets.hasSecret(text)) return 'unknown';
  const listed = [...texts.slice(0, LISTED_VALUES_MAX), ...(texts.length > LISTED_VALUES_MAX ? ['...'] : [])].join(
    ', ',
  );
  return violation(`expected ${texts.length === 1 ? '' : 'one of '}${listed}`);
}

/** Serializes equal values identically, regardless of property order. */
function toCanonicalJson(value: unknown): string {
  return JSON.stringify(value, (_, inner: unknown) =>
    isObject(inner) ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1))) : inner,
  );
}

// ---- lists

export function getItemRules({ prefixItems, items = true, additionalItems = true }: Keywords, index: number): Rules {
  if (Array.isArray(items)) return (items as readonly Rules[])[index] ?? additionalItems;
  return prefixItems?.[index] ?? (items as Rules);
}

function* evaluateList(schema: Schema, rules: Keywords, list: readonly unknown[]): Generator<Verdict, void> {
  const { minItems, maxItems, uniqueItems, contains, minContains = 1, maxContains } = rules;
  yield toVerdict(validateCount(list.length, minItems, maxItems, 'item'));
  for (const [index, item] of list.entries())
    yield prependPath(String(index), evaluate(schema, getItemRules(rules, index), item));
  if (uniqueItems === true && new Set(list.map(toCanonicalJson)).size < list.length)
    yield violation('expected unique items');
  if (contains === undefined) return;
  const verdicts = list.map((item) => evaluate(schema, contains, item));
  const certain = verdicts.filter((verdict) => verdict === 'fits').length;
  const possible = verdicts.filter((verdict) => !isViolation(verdict)).length;
  const unit = 'matching item';
  const rule = validateCount(possible, minContains, undefined, unit) ?? validateCount(certain, 0, maxContains, unit);
  yield toVerdict(rule, possible > certain);
}

// ---- objects

function* evaluateObject(
  schema: Schema,
  rules: Keywords,
  object: Readonly<Record<string, unknown>>,
): Generator<Verdict, void> {
  const { properties = {} } = rules;
  const names = Object.keys(object);
  for (const name of names) {
    const verdict = requireAll(
      evaluateProperty(schema, rules, name, (member) => evaluate(schema, member, object[name])),
    );
    // A property name that the schema does not declare is part of the value and may be secret.
    yield prependPath(Object.hasOwn(properties, name) ? name : '*', verdict);
  }
  yield* evaluatePropertySet(schema, rules, new Set(names), object);
}

type NameSet = Pick<ReadonlySet<string>, 'has' | 'size'>;

/** Evaluates the rules that constrain which properties an object or directory has. */
function* evaluatePropertySet(
  schema: Schema,
  rules: Keywords,
  names: NameSet,
  subject: object,
): Generator<Verdict, void> {
  const { required = [], minProperties, maxProperties } = rules;
  yield evaluateRequired(required, names);
  yield toVerdict(validateCount(names.size, minProperties, maxProperties, 'name'));
  for (const dependents of [rules.dependentRequired, rules.dependentSchemas, rules.dependencies]) {
    for (const [name, then] of Object.entries(dependents ?? {})) {
      if (!names.has(name)) continue;
      yield Array.isArray(then) ? evaluateRequired(then, names) : evaluate(schema, then as Rules, subject);
    }
  }
}

function evaluateRequired(required: readonly string[], names: NameSet): Verdict {
  const missing = required.find((name) => !names.has(name));
  return missing === undefined ? 'fits' : violation(`missing required property ${JSON.stringify(missing)}`);
}

/** Evaluates one property of an object or directory. `evaluateChild` evaluates the property's value. */
function* evaluateProperty(
  schema: Schema,
  rules: Keywords,
  name: string,
  evaluateChild: (member: Rules) => Verdict,
): Generator<Verdict, void> {
  const { properties = {}, patternProperties = {}, additionalProperties = true, propertyNames = true } = rules;
  const nameVerdict = evaluate(schema, propertyNames, name);
  yield isViolation(nameVerdict) ? violation(`invalid property name: ${nameVerdict.rule}`) : nameVerdict;
  const members = Object.entries(patternProperties)
    .filter(([source]) => schema.pattern(source).test(name))
    .map(([, member]) => member);
  if (Object.hasOwn(properties, name)) members.unshift(properties[name]!);
  for (const member of members) yield evaluateChild(member);
  if (members.length > 0) return;
  if (additionalProperties !== false) yield evaluateChild(additionalProperties);
  else {
    const [suggestion] = findSimilarNames(name.slice(0, 100), Object.keys(properties));
    yield violation(
      `unknown property${suggestion === undefined ? '' : `; did you mean ${JSON.stringify(suggestion)}?`}`,
    );
  }
}

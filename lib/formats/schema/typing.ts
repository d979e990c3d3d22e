/**
 * Converts configuration values to the types that their schemas declare. A value that cannot be converted remains a
 * string.
 */
import { itemRules } from './evaluate.ts';
import type { KeySyntax } from './key-syntax.ts';
import type { Keywords, Rules, Type } from './keywords.ts';
import { declaredTypes, readTyped, typeOf } from './readings.ts';
import { Schema, SchemaError } from './schema.ts';
import { foldName } from './spellings.ts';

type Tree = Map<string, unknown> & { marker?: string | undefined };

/** The schemas at and under a layer's prefix, keyed by relative prefix. */
export interface SchemaLayer {
  readonly prefix: string;
  readonly values: Readonly<Record<string, string>>;
}

/** Converts `tree` in place, and yields after each value. Later layers take precedence. @throws SchemaError */
export function* applyTypes(tree: Tree, layers: readonly SchemaLayer[], syntax: KeySyntax): Generator<void, void> {
  const scopes = layers.flatMap(({ values }) => Object.entries(values)).reverse();
  if (scopes.length === 0) {
    throw new SchemaError(
      `typed values require a schema, but there is none under ${layers.map(({ prefix }) => prefix).join(' or ')}`,
    );
  }
  const decided = new Map<Tree, Set<string>>();
  for (const [rest, text] of scopes) {
    const schema = Schema.parse(text, syntax);
    const start = syntax
      .parseKey(rest, false)
      .names.reduce<unknown>((node, name) => (node instanceof Map ? node.get(name) : undefined), tree);
    if (start instanceof Map) yield* convert(schema, expand(schema, [schema.root]), start, decided);
    yield;
  }
}

function* convert(
  schema: Schema,
  rules: readonly Keywords[],
  tree: Tree,
  decided: Map<Tree, Set<string>>,
): Generator<void, void> {
  const own = typesOf(rules);
  if (own.has('array') !== own.has('object')) tree.marker ??= own.has('array') ? 'list' : 'map';
  const done = decided.get(tree) ?? new Set();
  decided.set(tree, done);
  for (const [name, child] of tree) {
    const inner = expand(
      schema,
      rules.flatMap((each) => memberRules(schema, each, name)),
    );
    const types = typesOf(inner);
    if (child instanceof Map && inner.length > 0) yield* convert(schema, inner, child, decided);
    else if (typeof child === 'string' && types.size > 0 && !done.has(name)) {
      done.add(name);
      tree.set(name, readTyped(schema, types, child));
    }
    yield;
  }
}

/** Returns all schemas that may apply to the same value. */
function expand(schema: Schema, given: readonly (Rules | undefined)[]): Keywords[] {
  const all = new Set(given);
  for (const rules of all) {
    if (typeof rules !== 'object') continue;
    const { $ref, allOf = [], anyOf = [], oneOf = [] } = rules;
    for (const other of [...allOf, ...anyOf, ...oneOf, rules.then, rules.else]) all.add(other);
    if ($ref !== undefined) all.add(schema.target($ref));
  }
  return [...all].filter((rules) => typeof rules === 'object');
}

/** Assumes that every pattern matches, because running a pattern could block the cluster member. */
function memberRules(schema: Schema, rules: Keywords, name: string): (Rules | undefined)[] {
  const { properties = {}, patternProperties = {}, additionalProperties } = rules;
  const folded = foldName(name);
  const declared = Object.hasOwn(properties, name)
    ? name
    : Object.keys(properties).find((each) => foldName(each) === folded);
  if (declared !== undefined) return [properties[declared]];
  const item = schema.syntax.isListIndex(name) ? itemRules(rules, Number(name)) : undefined;
  return [item, additionalProperties, ...Object.values(patternProperties)];
}

function typesOf(rules: readonly Keywords[]): Set<Type> {
  return new Set(
    rules.flatMap(
      (each) => declaredTypes(each) ?? (each.enum ?? (each.const === undefined ? [] : [each.const])).map(typeOf),
    ),
  );
}

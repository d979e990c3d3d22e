/**
 * Converts configuration values to the types that their schemas declare. A value that cannot be converted remains a
 * string.
 */

import { getDeclaredTypes, getJsonType, parseTypedValue } from './coercion.ts';
import { getItemRules } from './evaluate.ts';
import type { KeySyntax } from './key-syntax.ts';
import type { Keywords, Rules, Type } from './keywords.ts';
import { normalizeName } from './relaxed-binding.ts';
import { Schema, SchemaError } from './schema.ts';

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
  const converted = new Map<Tree, Set<string>>();
  for (const [rest, text] of scopes) {
    const schema = Schema.parse(text, syntax);
    const start = syntax
      .parseKey(rest, false)
      .names.reduce<unknown>((node, name) => (node instanceof Map ? node.get(name) : undefined), tree);
    if (start instanceof Map) yield* convert(schema, collectApplicableSchemas(schema, [schema.root]), start, converted);
    yield;
  }
}

function* convert(
  schema: Schema,
  rules: readonly Keywords[],
  tree: Tree,
  converted: Map<Tree, Set<string>>,
): Generator<void, void> {
  const ownTypes = collectTypes(rules);
  if (ownTypes.has('array') !== ownTypes.has('object')) tree.marker ??= ownTypes.has('array') ? 'list' : 'map';
  const done = converted.get(tree) ?? new Set();
  converted.set(tree, done);
  for (const [name, child] of tree) {
    const inner = collectApplicableSchemas(
      schema,
      rules.flatMap((keywords) => findPropertyRules(schema, keywords, name)),
    );
    const types = collectTypes(inner);
    if (child instanceof Map && inner.length > 0) yield* convert(schema, inner, child, converted);
    else if (typeof child === 'string' && types.size > 0 && !done.has(name)) {
      done.add(name);
      tree.set(name, parseTypedValue(schema, types, child));
    }
    yield;
  }
}

/** Returns all schemas that may apply to the same value. */
function collectApplicableSchemas(schema: Schema, initial: readonly (Rules | undefined)[]): Keywords[] {
  const all = new Set(initial);
  for (const rules of all) {
    if (typeof rules !== 'object') continue;
    const { $ref, allOf = [], anyOf = [], oneOf = [] } = rules;
    for (const other of [...allOf, ...anyOf, ...oneOf, rules.then, rules.else]) all.add(other);
    if ($ref !== undefined) all.add(schema.target($ref));
  }
  return [...all].filter((rules) => typeof rules === 'object');
}

/** Assumes that every pattern matches, because running a pattern could block the cluster member. */
function findPropertyRules(schema: Schema, rules: Keywords, name: string): (Rules | undefined)[] {
  const { properties = {}, patternProperties = {}, additionalProperties } = rules;
  const folded = normalizeName(name);
  const declared = Object.hasOwn(properties, name)
    ? name
    : Object.keys(properties).find((property) => normalizeName(property) === folded);
  if (declared !== undefined) return [properties[declared]];
  const item = schema.syntax.isListIndex(name) ? getItemRules(rules, Number(name)) : undefined;
  return [item, additionalProperties, ...Object.values(patternProperties)];
}

function collectTypes(rules: readonly Keywords[]): Set<Type> {
  return new Set(
    rules.flatMap(
      (keywords) =>
        getDeclaredTypes(keywords) ??
        (keywords.enum ?? (keywords.const === undefined ? [] : [keywords.const])).map(getJsonType),
    ),
  );
}

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { validate } from '../../../client/config/validation.ts';
import { scaleRuns } from '../../support/tier.ts';

const text = z.string();
const list = z.array(text);
const record = z.record(text, text);
const numericKeyObject = { 0: 'x' };

/** Every key has the value `x`. */
const read = (schema: z.ZodType, keys: readonly string[]) =>
  validate(schema, [{ prefix: '/web/', values: Object.fromEntries(keys.map((key) => [key, 'x'])) }]);

const names = [...'abcdefgh'];
const forEachName = <T>(value: T) => Object.fromEntries(names.map((name) => [name, value]));

it.for<[title: string, schema: z.ZodType, keys: string[], expected: unknown]>([
  ['the root', list, ['0'], ['x']],
  ['a default', list.default([]), ['0'], ['x']],
  ['a transform', list.transform((items) => items.length), ['0', '1'], 2],
  ['an asynchronous refinement', list.refine(async () => true), ['0'], ['x']],
  ['a tuple', z.tuple([list, record]), ['0/0', '1/0'], [['x'], numericKeyObject]],
  ['lists in a record', z.record(text, list), ['0/0'], { 0: ['x'] }],
  ['a union that accepts both', z.union([list, record]), ['0'], numericKeyObject],
  ['a schema that converts objects itself', z.preprocess((value) => Object.keys(value as object), list), ['0'], ['0']],
  [
    'an unknown value in a union',
    z.union([text, z.object({ a: z.unknown(), b: list, c: record })]),
    ['a/0', 'b/0', 'c/0'],
    { a: numericKeyObject, b: ['x'], c: numericKeyObject },
  ],
  [
    'many lists in a union',
    z.union([text, z.object({ ...forEachName(list), shards: record })]),
    [...names, 'shards'].map((name) => `${name}/0`),
    { ...forEachName(['x']), shards: numericKeyObject },
  ],
])('infers lists only where the schema requires them: %s', async ([, schema, keys, expected]) => {
  expect(await read(schema, keys)).toEqual(expected);
});

it.for<[title: string, schema: z.ZodType, message: string]>([
  ['a short list', z.object({ a: list.min(2) }), 'a: Too small: expected array to have >=2 items'],
  ['an invalid item', z.object({ a: z.array(z.ipv4()) }), '/web/a/0: Invalid IPv4 address'],
  ['another key', z.object({ a: list, b: text }), 'b: Invalid input: expected string, received undefined'],
  ['a refined record', z.object({ a: record.refine(() => false, 'no') }), 'a: no'],
  ['a refined parent of a record', z.object({ a: record }).refine(() => false, 'no'), 'all keys: no'],
  ['a refined parent of a list', z.object({ a: list }).refine(() => false, 'no'), 'all keys: no'],
  ['a directory in place of a value', z.object({ a: text }), 'a: Invalid input: expected string, received object'],
])('reports the underlying error rather than a list inference error: %s', async ([, schema, message]) => {
  await expect(read(schema, ['a/0'])).rejects.toMatchObject({ message: `invalid configuration: ${message}` });
});

it('validates once if there are no lists, and twice for any number of sibling lists', async () => {
  let calls = 0;
  const withCallCounter = (schema: z.ZodType) =>
    z.preprocess((value) => {
      calls++;
      return value;
    }, schema);
  await read(withCallCounter(record), ['0']);
  expect(calls).toBe(1);
  await read(
    withCallCounter(z.record(text, list)),
    Array.from({ length: 1_000 }, (_, i) => `name-${i}/0`),
  );
  expect(calls).toBe(3);
});

it('reconstructs any document of lists, records and objects from its keys', async () => {
  interface Sample {
    readonly schema: z.ZodType;
    readonly keys: readonly string[];
    readonly value: unknown;
  }
  const prefixKeys = (name: string, { keys }: Sample) => keys.map((key) => `${name}/${key}`);
  const repeat = (inner: Sample) => [...prefixKeys('0', inner), ...prefixKeys('1', inner)];
  const sample = (depth: number): fc.Arbitrary<Sample> => {
    const leaf = fc.constant({ schema: text, keys: [''], value: 'x' });
    if (depth === 0) return leaf;
    const inner = sample(depth - 1);
    return fc.oneof(
      leaf,
      inner.map((a) => ({ schema: z.array(a.schema), keys: repeat(a), value: [a.value, a.value] })),
      inner.map((a) => ({ schema: z.record(text, a.schema), keys: repeat(a), value: { 0: a.value, 1: a.value } })),
      inner.map((a) => ({ ...a, schema: z.union([z.literal('off'), a.schema]) })),
      fc.tuple(inner, inner).map(([a, b]) => ({
        schema: z.object({ a: a.schema, b: b.schema.optional() }),
        keys: [...prefixKeys('a', a), ...prefixKeys('b', b)],
        value: { a: a.value, b: b.value },
      })),
    );
  };
  await fc.assert(
    fc.property(sample(4), async (a) => {
      expect(await read(z.object({ a: a.schema }), prefixKeys('a', a))).toEqual({ a: a.value });
    }),
    { numRuns: scaleRuns(1_000) },
  );
});

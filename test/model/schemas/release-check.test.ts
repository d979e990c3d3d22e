import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { findDirectoryViolation, findViolation } from '../../../lib/formats/schema/check.ts';
import type { DirectoryNode } from '../../../lib/formats/schema/evaluate.ts';
import { Schema } from '../../../lib/formats/schema/schema.ts';
import { findSchemaPrefix, KEY_SYNTAX } from '../../../model/schemas/schema.ts';
import { scaleRuns } from '../../support/tier.ts';

const name = fc.constantFrom('a', 'b', 'c');
const { document, rules } = fc.letrec((tie) => ({
  document: fc.dictionary(name, fc.oneof({ maxDepth: 2 }, fc.constantFrom('x', 'y'), tie('document')), { minKeys: 1 }),
  member: fc.oneof(
    { maxDepth: 2 },
    fc.constantFrom({ type: 'string' }, { type: 'string', pattern: 'x' }),
    tie('rules'),
  ),
  rules: fc.record(
    {
      type: fc.constant('object'),
      required: fc.uniqueArray(name, { maxLength: 1 }),
      properties: fc.dictionary(name, tie('member'), { maxKeys: 2 }),
      dependentRequired: fc.dictionary(name, fc.tuple(name), { maxKeys: 1 }),
      maxProperties: fc.constantFrom(2, 3),
      oneOf: fc.constant([{ required: ['a'] }, { required: ['b'] }]),
    },
    { requiredKeys: ['type'] },
  ),
}));

function toDirectory(data: object): DirectoryNode {
  const children = Object.entries(data).map(([key, value]) => {
    return [key, typeof value === 'string' ? { name: key, bytes: value } : toDirectory(value)] as const;
  });
  return { children: new Map(children), external: new Set() };
}

it("validates a release's keys the same way as the equivalent single-value document", async () => {
  const verdicts = new Set<boolean>();
  await fc.assert(
    fc.property(rules, document, (own, data) => {
      const schema = new Schema({ properties: { v: own } }, KEY_SYNTAX);
      const isValid = findViolation(schema, 'v', JSON.stringify(data)) === undefined;
      verdicts.add(isValid);
      expect(findDirectoryViolation(schema, ['v'], toDirectory(data as object)) === undefined).toBe(isValid);
    }),
    { numRuns: scaleRuns(2_000) },
  );
  expect(verdicts.size).toBe(2);
});

it('finds a gap in a list', () => {
  const schema = new Schema({ properties: { hosts: { type: 'array' } } }, KEY_SYNTAX);
  expect(findDirectoryViolation(schema, [], toDirectory({ hosts: { 0: 'a', 2: 'b' } }))).toBe(
    'at hosts: missing item 1',
  );
});

it("applies a property's rules to Spring's alternative spellings of its name", () => {
  const integer = { type: 'integer' };
  const server = { properties: { port: integer, maxPool: integer }, additionalProperties: false };
  const properties = { server, ports: { items: integer }, 'db.port': integer, app: { type: 'string' } };
  const check = (key: string, value: string) => findViolation(new Schema({ properties }, KEY_SYNTAX), key, value);
  for (const key of ['server.port', 'SERVER/Port', 'server.max-pool', 'ports[0]', 'db/port']) {
    expect([key, check(key, 'http'), check(key, '80')]).toEqual([key, 'expected an integer', undefined]);
  }
  expect([check('app.yaml', 'a: b'), check('server.pem', 'x')]).toEqual([undefined, undefined]);
});

it("falls back to the application's schema for a profile that has none", () => {
  const prefixes = new Set(['/config/', '/config/web/', '/config/web,test/', '/data/web/']);
  const keys = ['/config/web,prod/a', '/config/web,test/a', '/config/db,prod/a', '/data/web,prod/a'];
  expect(keys.map((key) => findSchemaPrefix(key, prefixes))).toEqual([
    '/config/web/',
    '/config/web,test/',
    '/config/',
    undefined,
  ]);
});

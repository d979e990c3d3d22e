import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { utf8ToByteString } from '../../../../core/util/bytes.ts';
import { findViolation } from '../../../../lib/formats/schema/check.ts';
import { extractSchemaPrefix, formatSchemaRejection } from '../../../../lib/formats/schema/rejection.ts';
import { Schema } from '../../../../lib/formats/schema/schema.ts';
import { findSchemaPrefix, KEY_SYNTAX } from '../../../../model/schemas/schema.ts';
import { scaleRuns } from '../../../support/tier.ts';

const SECRET = 'sealed(k1.wiulkiYPWtzf6J4GLWMlOqf2TlifTwTt9pARhLQl_-vyCw)';

const validateKey = (schema: object, key: string, value: string) =>
  findViolation(new Schema(schema, KEY_SYNTAX), utf8ToByteString(key), utf8ToByteString(value));
const validateValue = (rules: unknown, value: string, name = 'v') =>
  validateKey({ properties: { [name]: rules } }, name, value);

describe('value validation', () => {
  it.each([
    [{ type: 'integer' }, '8080', undefined],
    [{ type: 'integer' }, '-1', undefined],
    [{ type: 'integer' }, 'http', 'expected an integer'],
    [{ type: 'integer' }, '', 'expected an integer'],
    [{ type: 'integer' }, '1.0', 'expected an integer'],
    [{ type: 'integer' }, '0x10', 'expected an integer'],
    [{ type: 'integer' }, '8080\n', 'expected an integer without surrounding whitespace or a trailing newline'],
    [{ type: 'number' }, '1.5e3', undefined],
    [{ type: 'number' }, '1e999', 'expected a number'],
    [{ type: 'number', multipleOf: 0.1 }, '0.3', undefined],
    [{ type: 'number', multipleOf: 0.1 }, '0.35', 'expected a multiple of 0.1'],
    [{ maximum: 10 }, '11', 'expected at most 10'],
    [{ maximum: 10 }, 'ten', 'expected a number'],
    [{ minimum: 1, exclusiveMinimum: true }, '1', 'expected a number greater than 1'],
    [{ exclusiveMaximum: 1 }, '1', 'expected a number less than 1'],
    [{ type: 'boolean' }, 'Off', undefined],
    [{ type: 'boolean' }, 'nope', 'expected true or false'],
    [{ const: false }, 'yes', 'expected false'],
    [{ type: 'string', maxLength: 2 }, '😀😀', undefined],
    [{ type: 'string', minLength: 1 }, '', 'expected at least 1 character'],
    [{ pattern: '^[a-z]+$' }, '11', 'expected a value matching ^[a-z]+$'],
    [{ pattern: '^\\w\\_$' }, 'a_', undefined],
    [{ format: 'ipv4' }, '10.0.0.256', 'expected the format ipv4'],
    [{ format: 'of-my-own' }, 'anything', undefined],
    [{ enum: ['debug', 1] }, '1', undefined],
    [{ enum: ['debug', 1] }, 'loud', 'expected one of "debug", 1'],
    [{ type: ['integer', 'null'] }, 'null', undefined],
    [{ type: 'integer', nullable: true }, 'x', 'expected an integer or null'],
    [{ anyOf: [{ type: 'null' }, { type: 'integer', maximum: 5 }] }, '6', 'expected at most 5'],
    [{ oneOf: [{ multipleOf: 2 }, { multipleOf: 3 }] }, '6', 'matches more than one "oneOf" schema'],
    [{ type: 'integer', not: { const: 22 } }, '22', 'must not match the "not" schema'],
    [false, '1', 'the schema does not allow a value here'],
  ])('checks the rules %j against %j', (rules, value, rule) => expect(validateValue(rules, value)).toBe(rule));

  it('accepts arbitrary bytes unless the schema specifies a type', () => {
    const schema = new Schema({ properties: { logo: { title: 'Logo' }, name: { type: 'string' } } }, KEY_SYNTAX);
    expect(findViolation(schema, 'logo', '\xff\x00')).toBeUndefined();
    expect(findViolation(schema, 'name', '\xff\x00')).toBe('expected a UTF-8 string');
  });
});

describe('key validation', () => {
  const schema = {
    properties: {
      db: { anyOf: [{ $ref: '#/$defs/db' }, { type: 'null' }] },
      port: { type: 'integer' },
      hosts: { type: 'array', items: { format: 'hostname' }, maxItems: 2 },
      größe: { type: 'integer' },
    },
    patternProperties: { '^feature-': { type: 'boolean' } },
    additionalProperties: false,
    required: ['port', 'db'],
    $defs: { db: { type: 'object', properties: { pool: { maximum: 40 } }, required: ['host'] } },
  };

  it.each([
    ['db/pool', '40', undefined],
    ['db//pool', '41', 'expected at most 40'],
    ['db/other/deep', 'x', undefined],
    ['db', '{"pool": 1}', 'missing required property "host"'],
    ['port/x', '1', 'expected an integer instead of nested keys'],
    ['prot', '1', 'unknown property; did you mean "port"?'],
    ['constructor', '1', 'unknown property'],
    ['__proto__', '1', 'unknown property'],
    ['größe', 'x', 'expected an integer'],
    ['feature-a', 'maybe', 'expected true or false'],
    ['hosts/1', 'db1', undefined],
    ['hosts/1', 'a b', 'expected the format hostname'],
    ['hosts/2', 'db1', 'expected at most 2 items'],
    ['hosts/first', 'db1', 'expected a list instead of nested keys'],
    ['', 'the prefix itself', undefined],
    ['db/'.repeat(101), '', 'the key has more than 100 levels of nesting'],
  ])('checks %s = %j', (key, value, rule) => expect(validateKey(schema, key, value)).toBe(rule));

  it('does not reject a key because of a rule that depends on other keys', () => {
    const rules = JSON.parse(`{
      "if": { "properties": { "tls": { "const": true } } },
      "then": { "properties": { "port": { "const": 443 } } },
      "else": { "properties": { "port": { "const": 80 } } },
      "not": { "required": ["port", "socket"] }
    }`);
    expect(['443', '80', '22'].map((port) => validateKey(rules, 'port', port))).toEqual([
      undefined,
      undefined,
      'expected 443',
    ]);
  });

  it('uses the schema with the longest matching prefix', () => {
    const prefixes = new Set(['/a/', '/a/b/', 'c/']);
    const keys = ['/a/b/c', '/a/bc', '/a', '/', 'c/', '', `/a/${'/'.repeat(5_000)}`];
    const nearest = ['/a/b/', '/a/', undefined, undefined, 'c/', undefined, '/a/'];
    expect(keys.map((key) => findSchemaPrefix(key, prefixes))).toEqual(nearest);
  });
});

describe('document validation', () => {
  const rules = {
    type: 'object',
    properties: {
      servers: { type: 'array', items: { properties: { port: { type: 'integer' } } }, uniqueItems: true },
      tokens: { additionalProperties: { type: 'integer' } },
    },
    additionalProperties: false,
  };

  it.each([
    ['a.json', '\ufeff{"servers": [{"port": 1}]}\r\n', undefined],
    ['a.json', '{"servers": [{"port": "1"}]}', 'at servers.0.port: expected an integer'],
    ['a.json', '{"servers": [{"a": 1, "b": 2}, {"b": 2, "a": 1}]}', 'at servers: expected unique items'],
    ['a.json', '[]', 'expected an object'],
    ['a.YML', 'servers:\n  - port: x\n', 'at servers.0.port: expected an integer'],
    ['a.yaml', 'servers:\n  - &a { port: 1 }\n  - { <<: *a, b: 1 }\n', undefined],
    // Error messages never include any part of the value.
    ['a.json', '{\n"servers": hunter2}', 'expected an object in JSON (syntax error on line 2)'],
    ['a.yaml', 'servers: *hunter2', 'expected an object in YAML (syntax error on line 1)'],
    ['a.json', '{"hunter2": 1}', 'at *: unknown property'],
    ['a.json', '{"tokens": {"hunter2": "x"}}', 'at tokens.*: expected an integer'],
  ])('checks %s = %j', (name, value, rule) => expect(validateValue(rules, value, name)).toBe(rule));

  it('agrees with zod on a zod-generated schema', async () => {
    const member = z.strictObject({
      a: z.int().min(0).max(5),
      b: z.union([z.enum(['x', 'y']), z.array(z.number().positive()).min(1).max(2)]).optional(),
      c: z.record(z.string().regex(/^[ab]$/), z.boolean().nullable()).optional(),
      d: z.tuple([z.literal('x'), z.string().max(1)]).optional(),
    });
    const schema = new Schema(z.toJSONSchema(z.object({ v: member })), KEY_SYNTAX);
    const scalar = fc.constantFrom(0, 1, 1.5, 6, -1, 'x', 'y', 'xy', true, null);
    const names = fc.constantFrom('a', 'b', 'z');
    const any = fc.oneof(scalar, fc.array(scalar, { maxLength: 3 }), fc.dictionary(names, scalar, { maxKeys: 2 }));
    const outcomes = new Set<boolean>();
    const agrees = fc.property(fc.constantFrom(1, 6), fc.constantFrom('b', 'c', 'd', 'e'), any, (a, name, other) => {
      const value = JSON.stringify({ a, [name]: other });
      const { success } = member.safeParse(JSON.parse(value));
      outcomes.add(success);
      expect(findViolation(schema, 'v', value) === undefined).toBe(success);
    });
    await fc.assert(agrees, { numRuns: scaleRuns(2_000) });
    expect(outcomes.size).toBe(2);
  });
});

describe('encrypted value validation', () => {
  const login = { type: 'object', properties: { pin: { type: 'integer' }, user: { maxLength: 3 } } };
  const url = { pattern: '^postgres://\\w+:\\w{12,}@', maxLength: 40 };

  it.each([
    [{ type: 'integer' }, SECRET, undefined],
    [{ enum: ['a'] }, '{cipher}00ff', undefined],
    [{ type: 'string', not: { const: 'a' } }, SECRET, undefined],
    [false, SECRET, 'the schema does not allow a value here'],
    [url, `postgres://web:${SECRET}@db1`, undefined],
    [url, `mysql://web:${SECRET}@db1`, `expected a value matching ${url.pattern}`],
    [{ anyOf: [login, { type: 'null' }] }, `{"pin": "${SECRET}"}`, undefined],
    [login, `{"pin": ${SECRET}, "user": "anna"}`, 'at user: expected at most 3 characters'],
  ])('checks the rules %j against %s', (rules, value, rule) => expect(validateValue(rules, value)).toBe(rule));
});

describe('schema parsing', () => {
  it.each([
    ['{"properties": {}', /^invalid JSON: /],
    ['[]', /^a schema must be an object/],
    ['{"propertys": {}}', /^#\/propertys is not a known keyword: did you mean properties\?/],
    ['{"properties": {"a": {"max": 1}}}', /^#\/properties\/a\/max is not a known keyword: did you mean maximum\?/],
    ['{"properties": {"a": "integer"}}', /^#\/properties\/a must be a schema/],
    ['{"properties": {"a": {"type": "int"}}}', /^#\/properties\/a\/type must be one of null, boolean, integer/],
    ['{"properties": {"a": {"maximum": "5"}}}', /^#\/properties\/a\/maximum must be a number$/],
    [
      '{"patternProperties": {"(?i)a": true}}',
      /^#\/patternProperties: \(\?i\)a is not a valid JavaScript regular expression/,
    ],
    ['{"unevaluatedProperties": false}', /this keyword is not supported$/],
    ['{"$ref": "https://example.com/a.json"}', /must refer to a location in this schema/],
    ['{"$ref": "#/$defs/a"}', /#\/\$defs\/a is not defined in the schema$/],
    ['{"$ref": "#/$defs/a", "$defs": {"a": {"anyOf": [{"$ref": "#"}]}}}', /has a circular reference/],
  ])('rejects %s', (text, message) => expect(() => Schema.parse(text, KEY_SYNTAX)).toThrow(message));

  it('allows annotations, third-party keywords, and arbitrarily nested keys', () => {
    const tree = { title: 'A', markdownDescription: 'B', 'x-max': 1, additionalProperties: { $ref: '#' } };
    expect(validateKey({ ...tree, properties: { n: { type: 'integer' } } }, 'a/b/n', 'x')).toBe('expected an integer');
  });
});

it('formats a rejection as one short line that names the schema', () => {
  const text = formatSchemaRejection(`/a/\n${'k'.repeat(1_000)}`, 'expected an integer', '/a/');
  expect(text).toMatch(/^\/a\/\\u000ak{296}\.\.\.: expected an integer \(schema of \/a\/\)$/);
  expect(extractSchemaPrefix(text)).toBe('/a/');
});

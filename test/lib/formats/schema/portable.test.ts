/**
 * The validator also runs in the browser, so it reimplements some Node.js functions. Both implementations must agree.
 */
import { isIPv4, isIPv6 } from 'node:net';
import { expect, it } from 'vitest';
import { findViolation } from '../../../../lib/formats/schema/check.ts';
import { Schema } from '../../../../lib/formats/schema/schema.ts';
import { KEY_SYNTAX } from '../../../../model/schemas/schema.ts';

const ADDRESSES = [
  '',
  '10.0.0.4',
  '010.0.0.4',
  '256.0.0.1',
  '1.2.3',
  '1.2.3.4\n',
  '::',
  '::1',
  ':::',
  '1::2::3',
  'FE80::1',
  '[::1]',
  'fe80::1%eth0',
  'fe80::1%',
  '::ffff:1.2.3.4',
  '::ffff:01.2.3.4',
  '::1.2.3',
  '12345::',
  '::1/64',
  '::1\n',
  '1:2:3:4:5:6:7:8',
  '1:2:3:4:5:6:7',
  '1:2:3:4:5:6:7::',
  '::2:3:4:5:6:7:8',
  '1:2:3:4::5:6:7:8',
  '1:2:3:4:5:6:1.2.3.4',
];

it.each([
  ['ipv4', isIPv4],
  ['ipv6', isIPv6],
])('accepts the same %s addresses as Node.js', (format, isValid) => {
  const schema = new Schema({ properties: { a: { type: 'string', format } } }, KEY_SYNTAX);
  expect(ADDRESSES.filter((text) => findViolation(schema, 'a', text) === undefined)).toEqual(ADDRESSES.filter(isValid));
});

it('decodes escapes in a $ref, and keeps a stray percent sign', () => {
  const $defs = { 'é 5%': { type: 'integer' } };
  const schema = new Schema({ $defs, properties: { a: { $ref: '#/$defs/%C3%A9%205%' } } }, KEY_SYNTAX);
  expect(findViolation(schema, 'a', 'x')).toBe('expected an integer');
});

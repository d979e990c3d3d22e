/**
 * Converts between JSON and Go values like encoding/json: numbers become float64 and strings become byte strings.
 * Errors never quote the input, which may be secret.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import type { Budget } from './budget.ts';
import { GoCallError } from './errors.ts';
import { GoTime } from './time.ts';
import { GoComplex, GoInteger, GoList, GoMap, GoStruct, type GoValue, nilList } from './values.ts';

function toBytes(text: string): ByteString {
  return /[^\0-\x7f]/.test(text) ? Buffer.from(text).toString('latin1') : text;
}

function fromJson(value: unknown, budget: Budget): GoValue {
  budget.spend(1);
  if (typeof value === 'string') return toBytes(value);
  if (typeof value === 'number' && !Number.isFinite(value))
    throw new GoCallError('the JSON contains a number that is too large');
  if (typeof value !== 'object' || value === null) return value as null | boolean | number;
  if (Array.isArray(value))
    return new GoList(
      '[]interface {}',
      value.map((item) => fromJson(item, budget)),
    );
  return new GoMap(new Map(Object.entries(value).map(([key, item]) => [toBytes(key), fromJson(item, budget)])));
}

function parse(text: ByteString): unknown {
  try {
    return JSON.parse(Buffer.from(text, 'latin1').toString('utf8'));
  } catch {
    throw new GoCallError('invalid JSON');
  }
}

/** Parses any JSON value. */
export function parseAnyJson(text: ByteString, budget: Budget): GoValue {
  return fromJson(parse(text), budget);
}

/** Parses an object or an array, as specified by `expected`. JSON null becomes a nil map or slice. */
export function parseJson(text: ByteString, expected: 'object' | 'array', budget: Budget): GoValue {
  const parsed = parse(text);
  if (parsed === null) return expected === 'array' ? nilList('[]interface {}') : new GoMap(new Map(), true);
  const found = Array.isArray(parsed) ? 'array' : typeof parsed;
  if (found !== expected)
    throw new GoCallError(`the JSON is ${/^[ao]/.test(found) ? 'an' : 'a'} ${found}, not an ${expected}`);
  return fromJson(parsed, budget);
}

/** Go escapes these characters so that JSON is safe to embed in HTML. */
const HTML_UNSAFE = /[<>&\u2028\u2029]/g;

function quote(text: ByteString): ByteString {
  const escaped = JSON.stringify(Buffer.from(text, 'latin1').toString('utf8')).replace(
    HTML_UNSAFE,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  return toBytes(escaped);
}

/** Returns a struct's or map's entries in Go's order, or undefined for any other value. */
export function getObjectEntries(value: GoValue): [ByteString, GoValue][] | undefined {
  if (value instanceof GoStruct) return [...value.fields];
  if (value instanceof GoMap && !value.isNil) return value.sortedKeys().map((key) => [key, value.entries.get(key)]);
  return undefined;
}

/** Serializes a value as JSON. If `space` is set, each member goes on its own line, indented by `space` per level. */
export function writeJson(value: GoValue, budget: Budget, space = ''): ByteString {
  const write = (item: GoValue, margin: string): ByteString => {
    budget.spend(1);
    const inner = margin + space;
    const enclose = (parts: readonly ByteString[], [open, close]: readonly [string, string]): ByteString => {
      if (parts.length === 0) return open + close;
      const text = space === '' ? parts.join(',') : `${inner}${parts.join(`,${inner}`)}${margin}`;
      budget.chargeString(text.length);
      return open + text + close;
    };
    const members = getObjectEntries(item);
    if (members !== undefined) {
      const colon = space === '' ? ':' : ': ';
      return enclose(
        members.map(([name, member]) => `${quote(name)}${colon}${write(member, inner)}`),
        ['{', '}'],
      );
    }
    if (item instanceof GoList && !item.isNil) {
      return enclose(
        item.toArray().map((member) => write(member, inner)),
        ['[', ']'],
      );
    }
    if (typeof item === 'string') return quote(item);
    if (item instanceof GoInteger) return String(item.value);
    if (item instanceof GoTime) return quote(item.format('2006-01-02T15:04:05.999999999Z07:00'));
    if (item instanceof GoComplex || (typeof item === 'number' && !Number.isFinite(item))) {
      throw new GoCallError('NaN, infinity and complex numbers cannot be encoded as JSON');
    }
    // Go keeps the sign of zero.
    if (typeof item === 'bigint' || typeof item === 'number') return Object.is(item, -0) ? '-0' : String(item);
    return typeof item === 'boolean' ? String(item) : 'null';
  };
  return write(value, space === '' ? '' : '\n');
}

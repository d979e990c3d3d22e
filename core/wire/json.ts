/**
 * The protobuf JSON mapping as used by etcd's HTTP gateway: proto field names, 64-bit integers as strings, bytes as
 * base64, enums by name, and zero values omitted. Accepts the same input as Go's protojson, with the same error
 * messages.
 */
import { GrpcStatus, otherError, type RosterError } from '../errors.ts';
import { type ByteString, fromBase64, fromByteString, toBase64, toByteString } from '../util/bytes.ts';
import { scanScalar, scanValue, skipSpace } from './json-scanner.ts';
import { type CodecPlan, type FieldPlan, type MessageRecord, resolveNestedPlan, resolvePlan } from './plan.ts';
import type { EnumType, Kind, MessageType } from './schema.ts';

/** Encodes `message` as one line of JSON. Missing fields count as unset. */
export function toJson<T extends object>(type: MessageType<T>, message: Partial<T>): string {
  return JSON.stringify(toPlainObject(resolvePlan(type), message as MessageRecord));
}

/**
 * Decodes the first value in `text` and ignores the rest. Unknown fields and enum names are ignored, and `null` leaves
 * a field at its default. Throws an INVALID_ARGUMENT RosterError with the reason and position.
 */
export function fromJson<T extends object>(type: MessageType<T>, text: string): T {
  const plan = resolvePlan(type);
  const start = skipSpace(text, 0);
  const value = text.slice(start, scanValue(text, start));
  return new Reader(value).message(plan, plan.depthMax) as T;
}

// ---- writing

function toPlainObject(plan: CodecPlan, message: MessageRecord): MessageRecord {
  const result: MessageRecord = {};
  for (const field of plan.fields) {
    const value = message[field.name];
    if (value === undefined) continue;
    if (field.repeated) {
      const list = value as readonly unknown[];
      if (list.length > 0) result[field.name] = list.map((item) => toPlainValue(field, item));
    } else if (field.optional || !isZero(value)) result[field.name] = toPlainValue(field, value);
  }
  return result;
}

function isZero(value: unknown): boolean {
  return value === 0 || value === 0n || value === '' || value === false || (value as Uint8Array).length === 0;
}

function toPlainValue(field: FieldPlan, value: unknown): unknown {
  switch (field.kind) {
    case 'int64':
    case 'uint64':
    case 'revision':
    case 'counter':
      return String(value);
    case 'bytes':
      return toBase64(value as Uint8Array);
    case 'key':
      return toBase64(fromByteString(value as ByteString));
    case 'enum':
      return findEnumName(field.enumType!, value as number) ?? value;
    case 'message':
      return toPlainObject(resolveNestedPlan(field), value as MessageRecord);
    default:
      return value;
  }
}

function findEnumName(type: EnumType, number: number): string | undefined {
  for (const name of Object.keys(type.values)) if (type.values[name] === number) return name;
  return undefined;
}

// ---- reading

const camelNames = new WeakMap<FieldPlan, string>();

/** Returns a field's protobuf JSON name (lowerCamelCase). */
function toJsonName(field: FieldPlan): string {
  let name = camelNames.get(field);
  if (name === undefined) {
    name = field.name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
    camelNames.set(field, name);
  }
  return name;
}

const fieldIndexCache = new WeakMap<CodecPlan, ReadonlyMap<string, FieldPlan>>();

/** Indexes a message's fields by both proto name and lowerCamelCase name. */
function indexFieldsByName(plan: CodecPlan): ReadonlyMap<string, FieldPlan> {
  let map = fieldIndexCache.get(plan);
  if (map === undefined) {
    map = new Map(plan.fields.flatMap((field) => [[toJsonName(field), field] as const, [field.name, field] as const]));
    fieldIndexCache.set(plan, map);
  }
  return map;
}

/** Scalar type names as they appear in protobuf descriptors. */
const KIND_NAMES: Readonly<Record<Exclude<Kind, 'message'>, string>> = {
  int64: 'int64',
  uint64: 'uint64',
  revision: 'int64',
  counter: 'uint64',
  int32: 'int32',
  uint32: 'uint32',
  enum: 'enum',
  bool: 'bool',
  bytes: 'bytes',
  key: 'bytes',
  string: 'string',
};

/** Decodes a string that is already known to be a single valid JSON value. */
class Reader {
  readonly #text: string;
  #offset = 0;

  constructor(text: string) {
    this.#text = text;
  }

  message(plan: CodecPlan, depthLeft: number): MessageRecord {
    if (depthLeft === 0) throw protoError(`messages nested deeper than ${plan.depthMax}`);
    this.#expectOpen('{');
    const message = plan.empty();
    const fieldsByName = indexFieldsByName(plan);
    const seen = new Set<FieldPlan>();
    while (this.#advanceToMember('}')) {
      const nameAt = this.#offset;
      const raw = this.#readScalar();
      const field = fieldsByName.get(unquote(raw));
      this.#offset = skipSpace(this.#text, this.#offset) + 1;
      this.#skipSpace();
      if (field === undefined) {
        this.#offset = scanValue(this.#text, this.#offset);
        continue;
      }
      if (seen.has(field)) throw this.#errorAt(nameAt, `duplicate field ${raw}`);
      seen.add(field);
      if (this.#text[this.#offset] === 'n') {
        this.#readScalar();
        continue;
      }
      if (field.oneofSiblings.some((sibling) => message[sibling] !== undefined)) {
        const oneof = `${plan.name}.${field.oneof}`;
        throw this.#errorAt(nameAt, `error parsing ${raw}, oneof ${oneof} is already set`);
      }
      const value = field.repeated ? this.#readList(field, depthLeft) : this.#readValue(field, depthLeft);
      if (value !== undefined) message[field.name] = value;
    }
    return message;
  }

  #readList(field: FieldPlan, depthLeft: number): unknown[] {
    this.#expectOpen('[');
    const list: unknown[] = [];
    while (this.#advanceToMember(']')) {
      const value = this.#readValue(field, depthLeft);
      if (value !== undefined) list.push(value);
    }
    return list;
  }

  /** Returns `undefined` for an unknown enum value. */
  #readValue(field: FieldPlan, depthLeft: number): unknown {
    if (field.kind === 'message') return this.message(resolveNestedPlan(field), depthLeft - 1);
    const at = this.#offset;
    const c = this.#text[at];
    if (c !== '{' && c !== '[') {
      const raw = this.#readScalar();
      const value = field.kind === 'enum' ? parseEnum(field.enumType!, raw) : parseScalar(field.kind, raw);
      if (value === UNKNOWN_ENUM_NAME) return undefined;
      if (value !== undefined) return value;
    }
    const raw = this.#text.slice(at, c === '{' || c === '[' ? at + 1 : this.#offset);
    const kind = KIND_NAMES[field.kind];
    throw this.#errorAt(at, `invalid value for ${kind} field ${toJsonName(field)}: ${truncate(raw)}`);
  }

  /** Consumes `bracket`, or throws if the next token is anything else. */
  #expectOpen(bracket: '{' | '['): void {
    const at = this.#offset;
    if (this.#text[at] !== bracket) {
      const c = this.#text[at]!;
      const raw = c === '{' || c === '[' ? c : this.#text.slice(at, scanScalar(this.#text, at));
      throw protoError(`syntax error ${this.#formatPosition(at)}: unexpected token ${truncate(raw)}`);
    }
    this.#offset++;
  }

  /** Advances to the next member and returns true, or consumes the closing bracket and returns false. */
  #advanceToMember(closing: '}' | ']'): boolean {
    this.#skipSpace();
    if (this.#text[this.#offset] === ',') {
      this.#offset++;
      this.#skipSpace();
    }
    if (this.#text[this.#offset] !== closing) return true;
    this.#offset++;
    return false;
  }

  #skipSpace(): void {
    this.#offset = skipSpace(this.#text, this.#offset);
  }

  #readScalar(): string {
    const start = this.#offset;
    this.#offset = scanScalar(this.#text, start);
    return this.#text.slice(start, this.#offset);
  }

  #errorAt(offset: number, message: string): RosterError {
    return protoError(`${this.#formatPosition(offset)}: ${message}`);
  }

  /** Formats the 1-based line and column, counting characters. */
  #formatPosition(offset: number): string {
    const before = this.#text.slice(0, offset);
    const line = before.split('\n').length;
    const column = [...before.slice(before.lastIndexOf('\n') + 1)].length + 1;
    return `(line ${line}:${column})`;
  }
}

/** Maximum number of characters of an invalid value to include in an error message. */
const ERROR_VALUE_CHARS_MAX = 256;

function truncate(raw: string): string {
  return raw.length <= ERROR_VALUE_CHARS_MAX ? raw : `${raw.slice(0, ERROR_VALUE_CHARS_MAX)}...`;
}

function protoError(message: string): RosterError {
  return otherError(GrpcStatus.INVALID_ARGUMENT, `proto: ${message}`);
}

function unquote(raw: string): string {
  return raw.includes('\\') ? (JSON.parse(raw) as string) : raw.slice(1, -1);
}

/** Returns undefined if `raw` is not a valid value of that kind. */
function parseScalar(kind: Exclude<Kind, 'message' | 'enum'>, raw: string): unknown {
  switch (kind) {
    case 'int64':
      return parseInteger(raw, MIN_INT64, MAX_INT64);
    case 'uint64':
      return parseInteger(raw, 0n, MAX_UINT64);
    case 'revision':
      return clampToSafeInteger(parseInteger(raw, MIN_INT64, MAX_INT64));
    case 'counter':
      return clampToSafeInteger(parseInteger(raw, 0n, MAX_UINT64));
    case 'int32':
      return toNumber(parseInteger(raw, MIN_INT32, MAX_INT32));
    case 'uint32':
      return toNumber(parseInteger(raw, 0n, MAX_UINT32));
    case 'bool':
      return raw === 'true' ? true : raw === 'false' ? false : undefined;
    case 'string':
      return raw[0] === '"' ? rejectLoneSurrogates(unquote(raw)) : undefined;
    case 'bytes':
      return parseBase64(raw);
    case 'key': {
      const octets = parseBase64(raw);
      return octets === undefined ? undefined : toByteString(octets);
    }
  }
}

const UNKNOWN_ENUM_NAME = Symbol('a name that is not in the table');

function parseEnum(type: EnumType, raw: string): number | typeof UNKNOWN_ENUM_NAME | undefined {
  if (raw[0] !== '"') return toNumber(parseInteger(raw, MIN_INT32, MAX_INT32));
  const name = unquote(raw);
  return Object.hasOwn(type.values, name) ? type.values[name]! : UNKNOWN_ENUM_NAME;
}

const MIN_INT64 = -(2n ** 63n);
const MAX_INT64 = 2n ** 63n - 1n;
const MAX_UINT64 = 2n ** 64n - 1n;
const MIN_INT32 = -(2n ** 31n);
const MAX_INT32 = 2n ** 31n - 1n;
const MAX_UINT32 = 2n ** 32n - 1n;
const MAX_SAFE_BIGINT = BigInt(Number.MAX_SAFE_INTEGER);

/** No 64-bit integer has more digits, and BigInt would take seconds to parse a megabyte of them. */
const DIGITS_MAX = 20;
const NUMBER_PATTERN = /^(-?)(0|[1-9][0-9]*)(?:\.([0-9]+))?(?:[eE]([+-]?[0-9]+))?$/;

/** Parses a quoted or unquoted integer in any JSON number notation. */
function parseInteger(raw: string, min: bigint, max: bigint): bigint | undefined {
  const match = NUMBER_PATTERN.exec(raw[0] === '"' ? unquote(raw) : raw);
  if (match === null) return undefined;
  const [, sign, whole = '', fraction = '', exponent = '0'] = match;
  const digits = `${whole}${fraction}`.replace(/^0+/, '');
  const significant = digits.replace(/0+$/, '');
  const zeros = Number(exponent) - fraction.length + digits.length - significant.length;
  if (significant === '') return sign === '-' && min === 0n ? undefined : 0n;
  if (zeros < 0 || significant.length + zeros > DIGITS_MAX) return undefined;
  const integer = BigInt(`${sign}${significant}${'0'.repeat(zeros)}`);
  return integer < min || integer > max ? undefined : integer;
}

/** Rejects lone surrogates, which are not valid characters and would not round-trip. */
function rejectLoneSurrogates(text: string): string | undefined {
  return /\p{Surrogate}/u.test(text) ? undefined : text;
}

function toNumber(value: bigint | undefined): number | undefined {
  return value === undefined ? undefined : Number(value);
}

function clampToSafeInteger(value: bigint | undefined): number | undefined {
  if (value === undefined) return undefined;
  return Number(value > MAX_SAFE_BIGINT ? MAX_SAFE_BIGINT : value < -MAX_SAFE_BIGINT ? -MAX_SAFE_BIGINT : value);
}

/** Decodes standard or URL-safe base64, with or without padding and line breaks. */
function parseBase64(raw: string): Uint8Array | undefined {
  if (raw[0] !== '"') return undefined;
  const text = unquote(raw);
  const padded = text.length % 4 === 0;
  const bare = /[\r\n]/.test(text) ? text.replace(/[\r\n]/g, '') : text;
  if (padded ? bare.length % 4 !== 0 : bare.includes('=')) return undefined;
  return /[-_]/.test(bare) && /[+/]/.test(bare) ? undefined : fromBase64(bare);
}

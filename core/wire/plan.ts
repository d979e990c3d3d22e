/**
 * A message type prepared for the codecs: its fields with their tags, in order for the encoder and by number for the
 * decoder, and a factory for decoded messages. Created once per type.
 */
import { assert } from '../util/assert.ts';
import { EMPTY_BYTES } from '../util/bytes.ts';
import type { EnumType, Kind, MessageType } from './schema.ts';

/** Limit on the nesting depth. Deeper messages are rejected, because they can only be meant to exhaust the stack. */
export const MESSAGE_DEPTH_MAX = 100;

/**
 * Limit on the oneof members that are part of every message's shape. With a wider oneof (the request in a log entry),
 * most of the object would be empty, and beyond some 16 fields V8 stores an object as a hash table, which took a
 * quarter of the CPU time of three members under load.
 */
const SHAPED_ONEOF_MAX = 8;

/** Roster's own envelopes (package `roster`) may contain requests that are already at the limit. */
const ENVELOPE_DEPTH = 4;

export const WireType = { VARINT: 0, FIXED64: 1, LENGTH: 2, FIXED32: 5 } as const;

/** A message as the codecs see it: fields by name. */
export type Fielded = Record<string, unknown>;

export interface FieldPlan {
  readonly name: string;
  readonly number: number;
  readonly kind: Kind;
  readonly repeated: boolean;
  /** Written even with the default value: a oneof member that is set. */
  readonly optional: boolean;
  readonly oneof: string | undefined;
  /** Names of the other members of the same oneof. */
  readonly rivals: readonly string[];
  readonly enumType: EnumType | undefined;
  readonly type: (() => MessageType<object>) | undefined;
  /** Tag of one value: number and wire type. */
  readonly tag: number;
  /** Tag of a packed list of numbers. */
  readonly packedTag: number;
  /** False for numbers, whose lists are packed. */
  readonly delimited: boolean;
  /** Set on first use, because types can refer to each other. */
  nested: Plan | undefined;
}

export interface Plan {
  readonly name: string;
  readonly depthMax: number;
  /** By ascending number, the order in which they are encoded. */
  readonly fields: readonly FieldPlan[];
  /** With a wide oneof: for each of its members, `fields` without the other members. */
  readonly fieldsWith: ReadonlyMap<string, readonly FieldPlan[]> | undefined;
  readonly byNumber: readonly (FieldPlan | undefined)[];
  /**
   * Makes a message with all fields unset, in the order of the table, so that all messages of a type have the same
   * shape. Members of a wide oneof are added only when set.
   */
  readonly empty: () => Fielded;
}

const plans = new WeakMap<object, Plan>();

export function planOf(type: MessageType<object>): Plan {
  return plans.get(type) ?? makePlan(type);
}

/** The plan of a nested message field. */
export function nestedPlan(field: FieldPlan): Plan {
  field.nested ??= planOf(field.type!());
  return field.nested;
}

/** The fields that can be set in `message`. Looking up 30 absent members of a oneof costs more than the encoding. */
export function fieldsOf({ fields, fieldsWith }: Plan, message: Fielded): readonly FieldPlan[] {
  if (fieldsWith === undefined) return fields;
  for (const name in message) {
    const fewer = fieldsWith.get(name);
    if (fewer !== undefined && message[name] !== undefined) return fewer;
  }
  return fields;
}

/**
 * One function that copied the templates of all types would add each field by itself, because V8 remembers only four
 * shapes at one place in the code. So each type gets an object literal of its own.
 */
function factoryOf(template: Readonly<Fielded>, lists: readonly string[]): () => Fielded {
  const names = Object.keys(template);
  const fields = names.map((name, at) => `${JSON.stringify(name)}: ${lists.includes(name) ? '[]' : `values[${at}]`}`);
  try {
    // oxlint-disable-next-line no-implied-eval -- the text has only the names of the schema
    const compiled = new Function('values', `return () => ({ ${fields.join(', ')} });`);
    return (compiled as (values: unknown[]) => () => Fielded)(Object.values(template));
  } catch {
    // --disallow-code-generation-from-strings
    return () => Object.fromEntries(names.map((name) => [name, lists.includes(name) ? [] : template[name]]));
  }
}

/** The value of a field that was not sent. */
function defaultOf(kind: Kind): unknown {
  switch (kind) {
    case 'int64':
    case 'uint64':
      return 0n;
    case 'bool':
      return false;
    case 'bytes':
      return EMPTY_BYTES;
    case 'key':
    case 'string':
      return '';
    case 'message':
      return undefined;
    default:
      return 0;
  }
}

function isDelimited(kind: Kind): boolean {
  return kind === 'bytes' || kind === 'key' || kind === 'string' || kind === 'message';
}

function makePlan(type: MessageType<object>): Plan {
  const entries = Object.entries(type.fields);
  const fields = entries.map(([name, field]): FieldPlan => {
    const delimited = isDelimited(field.kind);
    const rivals = entries.filter(
      ([other, { oneof }]) => oneof !== undefined && oneof === field.oneof && other !== name,
    );
    assert((field.kind === 'message') === (field.type !== undefined), `${type.name}.${name}: a message needs its type`);
    return {
      name,
      number: field.number,
      kind: field.kind,
      repeated: field.repeated,
      optional: field.optional,
      oneof: field.oneof,
      rivals: rivals.map(([other]) => other),
      enumType: field.enumType,
      type: field.type,
      tag: field.number * 8 + (delimited ? WireType.LENGTH : WireType.VARINT),
      packedTag: field.number * 8 + WireType.LENGTH,
      delimited,
      nested: undefined,
    };
  });
  const byNumber: (FieldPlan | undefined)[] = [];
  const template: Fielded = {};
  const lists: string[] = [];
  for (const field of fields) {
    assert(byNumber[field.number] === undefined, `${type.name}: field number ${field.number} is used twice`);
    byNumber[field.number] = field;
    if (field.rivals.length < SHAPED_ONEOF_MAX) {
      template[field.name] = field.repeated || field.optional ? undefined : defaultOf(field.kind);
    }
    if (field.repeated) lists.push(field.name);
  }
  const depthMax = MESSAGE_DEPTH_MAX + (type.name.startsWith('roster.') ? ENVELOPE_DEPTH : 0);
  const inOrder = [...fields].sort((a, b) => a.number - b.number);
  const wide = fields
    .filter(({ rivals }) => rivals.length >= SHAPED_ONEOF_MAX)
    .map(({ name, rivals }) => [name, inOrder.filter((field) => !rivals.includes(field.name))] as const);
  const fieldsWith = wide.length === 0 ? undefined : new Map(wide);
  const plan = { name: type.name, depthMax, fields: inOrder, fieldsWith, byNumber, empty: factoryOf(template, lists) };
  plans.set(type, plan);
  return plan;
}

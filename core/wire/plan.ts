/**
 * Precomputed codec plans, built once per message type. A plan holds the fields and their tags (ordered for the
 * encoder, indexed by number for the decoder) and a factory for decoded messages.
 */
import { assert } from '../util/assert.ts';
import { EMPTY_BYTES } from '../util/bytes.ts';
import type { EnumType, Kind, MessageType } from './schema.ts';

/** Maximum nesting depth. Deeper messages are rejected because their only purpose would be to exhaust the stack. */
export const MESSAGE_DEPTH_MAX = 100;

/**
 * Maximum size of a oneof whose members are all included in the message's object shape. A wider oneof (such as the
 * request in a log entry) would leave most of the object empty, and V8 stores objects with more than about 16 fields as
 * hash tables. That accounted for a quarter of the CPU time of a three-member cluster under load.
 */
const INLINE_ONEOF_MEMBERS_MAX = 8;

/**
 * Extra depth allowed for Roster's own envelopes (package `roster`), which may wrap requests that are already at the
 * limit.
 */
const ENVELOPE_DEPTH = 4;

export const WireType = { VARINT: 0, FIXED64: 1, LENGTH: 2, FIXED32: 5 } as const;

/** An untyped message: field values keyed by name. */
export type MessageRecord = Record<string, unknown>;

export interface FieldPlan {
  readonly name: string;
  readonly number: number;
  readonly kind: Kind;
  readonly repeated: boolean;
  /** Encoded even when it holds the default value, as required for a oneof member that is set. */
  readonly optional: boolean;
  readonly oneof: string | undefined;
  /** Names of the other members of the same oneof. */
  readonly oneofSiblings: readonly string[];
  readonly enumType: EnumType | undefined;
  readonly type: (() => MessageType<object>) | undefined;
  /** Tag for a single value: field number and wire type. */
  readonly tag: number;
  /** Tag for a packed repeated field. */
  readonly packedTag: number;
  /** Whether the field is length-delimited. False for numeric fields, which are packed when repeated. */
  readonly delimited: boolean;
  /** Set on first use, because types can refer to each other. */
  nested: CodecPlan | undefined;
}

export interface CodecPlan {
  readonly name: string;
  readonly depthMax: number;
  /** Sorted by field number, which is the encoding order. */
  readonly fields: readonly FieldPlan[];
  /** For messages with a wide oneof: maps each oneof member to `fields` minus the other members. */
  readonly fieldsWith: ReadonlyMap<string, readonly FieldPlan[]> | undefined;
  readonly byNumber: readonly (FieldPlan | undefined)[];
  /**
   * Creates a message with all fields unset. Fields are added in schema order so that all messages of a type share one
   * object shape. Members of a wide oneof are added only when set.
   */
  readonly empty: () => MessageRecord;
}

const plans = new WeakMap<object, CodecPlan>();

export function resolvePlan(type: MessageType<object>): CodecPlan {
  return plans.get(type) ?? buildPlan(type);
}

export function resolveNestedPlan(field: FieldPlan): CodecPlan {
  field.nested ??= resolvePlan(field.type!());
  return field.nested;
}

/**
 * Returns the fields that may be set in `message`. Looking up 30 absent oneof members would cost more than the encoding
 * itself.
 */
export function selectFields({ fields, fieldsWith }: CodecPlan, message: MessageRecord): readonly FieldPlan[] {
  if (fieldsWith === undefined) return fields;
  for (const name in message) {
    const subset = fieldsWith.get(name);
    if (subset !== undefined && message[name] !== undefined) return subset;
  }
  return fields;
}

/**
 * Compiles a dedicated object literal for each message type. A shared function that copied templates would fall back to
 * adding fields one at a time, because V8's inline caches hold only four shapes per call site.
 */
function compileFactory(template: Readonly<MessageRecord>, lists: readonly string[]): () => MessageRecord {
  const names = Object.keys(template);
  const fields = names.map((name, at) => `${JSON.stringify(name)}: ${lists.includes(name) ? '[]' : `values[${at}]`}`);
  try {
    // oxlint-disable-next-line no-implied-eval -- the text has only the names of the schema
    const compiled = new Function('values', `return () => ({ ${fields.join(', ')} });`);
    return (compiled as (values: unknown[]) => () => MessageRecord)(Object.values(template));
  } catch {
    // Fallback for --disallow-code-generation-from-strings.
    return () => Object.fromEntries(names.map((name) => [name, lists.includes(name) ? [] : template[name]]));
  }
}

/** Returns the value of a field that is absent on the wire. */
function getDefaultValue(kind: Kind): unknown {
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

function buildPlan(type: MessageType<object>): CodecPlan {
  const entries = Object.entries(type.fields);
  const fields = entries.map(([name, field]): FieldPlan => {
    const delimited = isDelimited(field.kind);
    const siblings = entries.filter(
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
      oneofSiblings: siblings.map(([other]) => other),
      enumType: field.enumType,
      type: field.type,
      tag: field.number * 8 + (delimited ? WireType.LENGTH : WireType.VARINT),
      packedTag: field.number * 8 + WireType.LENGTH,
      delimited,
      nested: undefined,
    };
  });
  const byNumber: (FieldPlan | undefined)[] = [];
  const template: MessageRecord = {};
  const lists: string[] = [];
  for (const field of fields) {
    assert(byNumber[field.number] === undefined, `${type.name}: field number ${field.number} is used twice`);
    byNumber[field.number] = field;
    if (field.oneofSiblings.length < INLINE_ONEOF_MEMBERS_MAX) {
      template[field.name] = field.repeated || field.optional ? undefined : getDefaultValue(field.kind);
    }
    if (field.repeated) lists.push(field.name);
  }
  const depthMax = MESSAGE_DEPTH_MAX + (type.name.startsWith('roster.') ? ENVELOPE_DEPTH : 0);
  const inOrder = [...fields].sort((a, b) => a.number - b.number);
  const wide = fields
    .filter(({ oneofSiblings }) => oneofSiblings.length >= INLINE_ONEOF_MEMBERS_MAX)
    .map(({ name, oneofSiblings }) => [name, inOrder.filter((field) => !oneofSiblings.includes(field.name))] as const);
  const fieldsWith = wide.length === 0 ? undefined : new Map(wide);
  const plan = {
    name: type.name,
    depthMax,
    fields: inOrder,
    fieldsWith,
    byNumber,
    empty: compileFactory(template, lists),
  };
  plans.set(type, plan);
  return plan;
}

/**
 * Protobuf binary encoding for the messages in messages.ts and stored.ts. This runs on every request, so it avoids
 * per-field allocations.
 */
import { assert } from '../util/assert.ts';
import { getCachedEncoding } from './encoded.ts';
import {
  type CodecPlan,
  type FieldPlan,
  type MessageRecord,
  resolveNestedPlan,
  resolvePlan,
  selectFields,
} from './plan.ts';
import { Reader } from './reader.ts';
import type { MessageType } from './schema.ts';
import { BackwardWriter } from './writer.ts';

/** Creates a message with default field values and new empty lists. */
export function createDefaultMessage<T extends object>(type: MessageType<T>): T {
  return resolvePlan(type).empty() as T;
}

const writer = new BackwardWriter();

/**
 * Encodes `message` into a new buffer. Missing fields count as unset, and zero values are omitted except in a oneof. If
 * the message has an attached encoding (encoded.ts), that is copied instead. `headroom` reserves that many bytes before
 * the encoding, for example for a frame header.
 */
export function encode<T extends object>(type: MessageType<T>, message: Partial<T>, headroom = 0): Uint8Array {
  writer.reset();
  writeMessage(resolvePlan(type), message as MessageRecord);
  return writer.finish(headroom);
}

/**
 * Like {@link encode}, for callers that copy the result immediately, because the buffer is reused for the next message.
 * Allocating a new buffer for each part of a long response would trigger a full V8 garbage collection every second.
 */
export function encodeBorrowed<T extends object>(type: MessageType<T>, message: Partial<T>, headroom = 0): Uint8Array {
  writer.reset();
  writeMessage(resolvePlan(type), message as MessageRecord);
  return writer.borrow(headroom);
}

/**
 * Decodes bytes `start..end`. Fields of kind `bytes` are views into the input, so its memory must not be reused while
 * they are in use. Throws an INTERNAL RosterError if the input is invalid.
 */
export function decode<T extends object>(type: MessageType<T>, bytes: Uint8Array, start = 0, end = bytes.length): T {
  assert(0 <= start && start <= end && end <= bytes.length, 'decode: the range must lie within the bytes');
  const plan = resolvePlan(type);
  const message = plan.empty();
  readMessage(new Reader(bytes, start, end), plan, message, plan.depthMax, true);
  return message as T;
}

// ---- encoding: writes back to front, so a value is written before its length and tag

function writeMessage(plan: CodecPlan, message: MessageRecord): void {
  const cached = getCachedEncoding(message);
  if (cached !== undefined) {
    writer.raw(cached);
    return;
  }
  const fields = selectFields(plan, message);
  for (let i = fields.length - 1; i >= 0; i--) {
    const field = fields[i]!;
    const value = message[field.name];
    if (value === undefined) continue;
    if (field.repeated) writeList(field, value as readonly unknown[]);
    else if (field.optional || !isZero(field, value)) {
      writeValue(field, value);
      writer.uint32(field.tag);
    }
  }
}

function isZero(field: FieldPlan, value: unknown): boolean {
  switch (field.kind) {
    case 'int64':
    case 'uint64':
      return value === 0n;
    case 'bytes':
      return (value as Uint8Array).length === 0;
    case 'key':
    case 'string':
      return value === '';
    case 'bool':
      return value === false;
    case 'message':
      return false;
    default:
      return value === 0;
  }
}

function writeList(field: FieldPlan, list: readonly unknown[]): void {
  if (list.length === 0) return;
  if (field.delimited) {
    for (let i = list.length - 1; i >= 0; i--) {
      writeValue(field, list[i]);
      writer.uint32(field.tag);
    }
    return;
  }
  const startLength = writer.length;
  for (let i = list.length - 1; i >= 0; i--) writeValue(field, list[i]);
  writer.uint32(writer.length - startLength);
  writer.uint32(field.packedTag);
}

function writeValue(field: FieldPlan, value: unknown): void {
  switch (field.kind) {
    case 'revision':
    case 'counter':
    case 'int32':
    case 'uint32':
    case 'enum':
      writer.writeInteger(value as number);
      break;
    case 'bool':
      writer.uint32(value === true ? 1 : 0);
      break;
    case 'int64':
    case 'uint64':
      writer.writeBigint(value as bigint);
      break;
    case 'key':
      writer.writeByteString(value as string);
      writer.uint32((value as string).length);
      break;
    case 'bytes':
      writer.raw(value as Uint8Array);
      writer.uint32((value as Uint8Array).length);
      break;
    case 'string':
      writer.uint32(writer.text(value as string));
      break;
    case 'message': {
      const startLength = writer.length;
      writeMessage(resolveNestedPlan(field), value as MessageRecord);
      writer.uint32(writer.length - startLength);
    }
  }
}

// ---- decoding

/** `isFresh` is true if no field of `message` has been set yet. */
function readMessage(
  reader: Reader,
  plan: CodecPlan,
  message: MessageRecord,
  depthLeft: number,
  isFresh: boolean,
): void {
  if (depthLeft === 0) throw reader.parseError(`messages nested deeper than ${plan.depthMax}`);
  let mayHaveOneofSet = !isFresh;
  while (reader.at < reader.end) {
    const tag = reader.readTag();
    const field = plan.byNumber[tag >>> 3];
    if (field === undefined) reader.skip(tag & 7);
    else if (field.repeated) readElement(reader, field, tag, message[field.name] as unknown[], depthLeft);
    else if (tag !== field.tag) reader.skip(tag & 7);
    else {
      if (field.oneofSiblings.length > 0) {
        if (mayHaveOneofSet) clearOneofSiblings(field, message);
        mayHaveOneofSet = true;
      }
      message[field.name] =
        field.kind === 'message'
          ? readNested(reader, field, message[field.name] as MessageRecord | undefined, depthLeft)
          : readScalar(reader, field);
    }
  }
}

/** If several members of a oneof were sent, the last one wins. */
function clearOneofSiblings(field: FieldPlan, message: MessageRecord): void {
  for (let i = 0; i < field.oneofSiblings.length; i++) {
    const sibling = field.oneofSiblings[i]!;
    if (message[sibling] !== undefined) message[sibling] = undefined;
  }
}

function readElement(reader: Reader, field: FieldPlan, tag: number, list: unknown[], depthLeft: number): void {
  if (tag === field.tag) {
    list.push(field.kind === 'message' ? readNested(reader, field, undefined, depthLeft) : readScalar(reader, field));
  } else if (tag === field.packedTag) {
    const stop = reader.readDelimitedEnd();
    const outer = reader.end;
    reader.end = stop;
    while (reader.at < stop) list.push(readScalar(reader, field));
    reader.end = outer;
  } else reader.skip(tag & 7);
}

/** Reads a nested message, and merges it with an earlier one in the same field. */
function readNested(
  reader: Reader,
  field: FieldPlan,
  existing: MessageRecord | undefined,
  depthLeft: number,
): MessageRecord {
  const plan = resolveNestedPlan(field);
  const message = existing ?? plan.empty();
  const stop = reader.readDelimitedEnd();
  const outer = reader.end;
  reader.end = stop;
  readMessage(reader, plan, message, depthLeft - 1, existing === undefined);
  reader.end = outer;
  return message;
}

function readScalar(reader: Reader, field: FieldPlan): unknown {
  switch (field.kind) {
    case 'revision':
      return reader.readSignedInteger();
    case 'counter':
      return reader.readUnsignedInteger();
    case 'int64':
      return reader.int64();
    case 'uint64':
      return reader.uint64();
    case 'int32':
    case 'enum':
      return reader.int32();
    case 'uint32':
      return reader.uint32();
    case 'bool':
      return reader.bool();
    case 'bytes':
      return reader.readBytesView();
    case 'key':
      return reader.readByteString();
    default:
      return reader.text();
  }
}

/**
 * The `-w json` format. Encodes messages the way Go's encoding/json marshals etcd's structs: 64-bit integers as plain
 * numbers, bytes as base64, enums as numbers, and empty fields omitted. The HTTP gateway uses a different dialect (see
 * core/wire/json.ts).
 */
import { type ByteString, fromByteString, toBase64 } from '../../core/util/bytes.ts';
import type { ResponseHeader } from '../../core/wire/messages.ts';
import { ResponseHeader as HeaderType } from '../../core/wire/messages.ts';
import type { Field, MessageType } from '../../core/wire/schema.ts';

type Decoded<M> = M extends MessageType<infer T> ? T : never;
export type Header = Decoded<typeof ResponseHeader>;

/** With --hex, cluster and member IDs, including those in headers, are written as hexadecimal strings. */
export interface JsonOptions {
  hexIds?: boolean;
}

const HEX_ID_FIELDS = new Set(['cluster_id', 'member_id', 'ID']);

/** Encodes `message` as one line of JSON. */
export function toGoJson<T extends object>(type: MessageType<T>, message: T, options: JsonOptions = {}): string {
  return `{${encodeFields(type, message as Record<string, unknown>, options).join(',')}}`;
}

/** Encodes the header fields for lease responses, which embed them at the top level. */
export function encodeHeaderFields(header: Header | undefined): string[] {
  return header === undefined ? [] : encodeFields(HeaderType, header, {});
}

/** Encodes a JSON string like Go, which escapes HTML characters. */
export function toGoJsonString(text: string): string {
  return JSON.stringify(text).replace(/[<>&\u2028\u2029]/g, (character) => {
    return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  });
}

function encodeFields(type: MessageType<object>, message: Record<string, unknown>, options: JsonOptions): string[] {
  const result: string[] = [];
  const oneofFields: string[] = [];
  let oneofName: string | undefined;
  for (const [name, field] of Object.entries(type.fields)) {
    if (field.oneof !== undefined) oneofName = field.oneof;
    const value = message[name];
    if (isEmpty(field, value)) continue;
    const hex = options.hexIds === true && HEX_ID_FIELDS.has(name) && typeof value === 'bigint';
    const text = hex ? `"${BigInt.asUintN(64, value).toString(16)}"` : encodeFieldValue(field, value, options);
    (field.oneof === undefined ? result : oneofFields).push(`"${name}":${text}`);
  }
  // Go wraps a oneof in an additional field named after it.
  if (oneofName !== undefined) {
    const name = oneofName[0]!.toUpperCase() + oneofName.slice(1);
    result.push(`"${name}":${oneofFields.length === 0 ? 'null' : `{${oneofFields.join(',')}}`}`);
  }
  return result;
}

function isEmpty(field: Field, value: unknown): boolean {
  if (value === undefined) return true;
  if (field.repeated) return (value as unknown[]).length === 0;
  if (field.kind === 'message') return false;
  return value === 0 || value === 0n || value === '' || value === false || (value as Uint8Array).length === 0;
}

function encodeFieldValue(field: Field, value: unknown, options: JsonOptions): string {
  if (Array.isArray(value)) return `[${value.map((item) => encodeSingleValue(field, item, options)).join(',')}]`;
  return encodeSingleValue(field, value, options);
}

function encodeSingleValue(field: Field, value: unknown, options: JsonOptions): string {
  switch (field.kind) {
    case 'message':
      return toGoJson(field.type!(), value as object, options);
    case 'bytes':
      return `"${toBase64(value as Uint8Array)}"`;
    case 'key':
      return `"${toBase64(fromByteString(value as ByteString))}"`;
    case 'string':
      return toGoJsonString(value as string);
    default:
      return String(value);
  }
}

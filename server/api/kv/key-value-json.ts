/**
 * Converts key-value pairs to readable JSON. Valid UTF-8 is emitted as a string, and anything else as base64 with an
 * encoding field.
 */
import { type ByteString, fromByteString, toBase64, utf8ToText } from '../../../core/util/bytes.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';

/** Returns `{name: text}`, or `{name: base64, nameEncoding: 'base64'}`. */
export function encodeField(name: string, bytes: Uint8Array): Record<string, string> {
  const text = utf8ToText(bytes);
  return text === undefined ? { [name]: toBase64(bytes), [`${name}Encoding`]: 'base64' } : { [name]: text };
}

export function encodeKeyField(key: ByteString, name = 'key'): Record<string, string> {
  return encodeField(name, fromByteString(key));
}

export function toKeyValueJson(pair: KeyValue, withValue = true): Record<string, unknown> {
  const { create_revision, mod_revision, version, lease } = pair;
  return {
    ...encodeKeyField(pair.key),
    ...(withValue ? encodeField('value', pair.value) : {}),
    createRevision: create_revision,
    modRevision: mod_revision,
    version,
    ...(lease === 0n ? {} : { lease: formatLeaseId(lease) }),
  };
}

/** Formats a lease ID in hexadecimal, as etcdctl does. */
export function formatLeaseId(lease: bigint): string {
  return BigInt.asUintN(64, lease).toString(16);
}

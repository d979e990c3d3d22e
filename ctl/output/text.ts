/** Formats IDs, key-value pairs and sizes like etcdctl's simple output format. */

import { fromByteString, toBase64, utf8ToText } from '../../core/util/bytes.ts';
import { textToBytes } from '../../lib/text/byte-text.ts';
import { BASE64_KEY_PREFIX } from '../../model/transfer/export-reader.ts';

export { humanizeBytes } from '../../core/util/human-bytes.ts';

import type { Context } from '../context/context.ts';
import { goQuote } from '../input/go-text.ts';

/** Formats a lease ID as 16 hexadecimal digits, like Go's %016x. Negative IDs are printed as unsigned. */
export function formatHexId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

/** Formats an ID without leading zeros, like Go's %x. */
export function formatShortHexId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

/** Prints the key and the value on separate lines, as raw bytes or, with --hex, as `\x..` escapes. */
export function printKeyValue(context: Context, pair: { key: string; value: Uint8Array }, valueOnly = false): void {
  if (!valueOnly) printBytes(context, fromByteString(pair.key));
  printBytes(context, pair.value);
}

export function printBytes(context: Context, bytes: Uint8Array): void {
  context.print(context.globals.hex ? hexEscape(bytes) : bytes);
}

function hexEscape(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('');
}

/** Marks a base64-encoded key in JSON output. Used for keys that are not valid UTF-8 or that start with this prefix. */
/** Encodes a key for JSON output. The string may contain non-UTF-8 bytes (see raw-input.ts). */
export function encodeJsonKey(key: string): string {
  const isText = !/\p{Surrogate}/u.test(key) && !key.startsWith(BASE64_KEY_PREFIX);
  return isText ? key : BASE64_KEY_PREFIX + toBase64(textToBytes(key));
}

/** Encodes a value for JSON output: a string, or `{"base64": ...}` if it is not valid UTF-8. */
export function toJsonValue(value: Uint8Array): string | { base64: string } {
  return utf8ToText(value) ?? { base64: toBase64(value) };
}

const PREVIEW_CHARACTERS = 60;

/** Quotes a value and truncates it for display. */
export function previewValue(value: Uint8Array): string {
  const text = goQuote(value);
  return text.length <= PREVIEW_CHARACTERS ? text : `${text.slice(0, PREVIEW_CHARACTERS)}... (${value.length} bytes)`;
}

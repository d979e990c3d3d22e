/** Formats ids, pairs and sizes as etcdctl does in its plain output. */

import { fromByteString, toBase64, utf8ToText } from '../../core/util/bytes.ts';
import { textToBytes } from '../../lib/text/byte-text.ts';

export { humanBytes } from '../../core/util/human-bytes.ts';

import type { Context } from '../context/context.ts';
import { goQuote } from '../input/go-text.ts';

/** A lease id as 16 hexadecimal digits (Go's %016x of an int64, so a negative id has a sign). */
export function hexId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

/** An id without leading zeros (Go's %x). */
export function shortHexId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

/** Prints a line with the key and one with the value, as bytes or, with --hex, as `\x..` escapes. */
export function printPair(context: Context, pair: { key: string; value: Uint8Array }, valueOnly = false): void {
  if (!valueOnly) printOctets(context, fromByteString(pair.key));
  printOctets(context, pair.value);
}

export function printOctets(context: Context, octets: Uint8Array): void {
  context.print(context.globals.hex ? escaped(octets) : octets);
}

function escaped(octets: Uint8Array): string {
  return Array.from(octets, (octet) => `\\x${octet.toString(16).padStart(2, '0')}`).join('');
}

/** In JSON, the prefix of a key that is not UTF-8, or that begins with this prefix itself. */
export const BASE64_KEY = 'base64:';

/** A key in JSON, from a text that may hold bytes that are not UTF-8 (input.ts). */
export function keyJson(key: string): string {
  const isText = !/\p{Surrogate}/u.test(key) && !key.startsWith(BASE64_KEY);
  return isText ? key : BASE64_KEY + toBase64(textToBytes(key));
}

/** A value in JSON: text, or `{"base64": ...}` if it is not UTF-8. */
export function valueJson(value: Uint8Array): string | { base64: string } {
  return utf8ToText(value) ?? { base64: toBase64(value) };
}

const PREVIEW_CHARACTERS = 60;

/** The start of a value, quoted. */
export function preview(value: Uint8Array): string {
  const text = goQuote(value);
  return text.length <= PREVIEW_CHARACTERS ? text : `${text.slice(0, PREVIEW_CHARACTERS)}... (${value.length} bytes)`;
}

/**
 * Formats keys and values as readable JSON with one key per line, so identical data always produces identical output.
 * See docs/rosterctl.md for the format.
 */
import type { KeyValue } from '../../../client/index.ts';
import { type ByteString, toBase64, utf8ToText } from '../../../core/util/bytes.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { keyJson, shortHexId } from '../../output/text.ts';

export const VERSION = 1;

export function headText(prefix: ByteString): string {
  return `{\n  "rosterExport": ${VERSION},\n  "prefix": ${keyText(prefix)},\n  "keys": {`;
}

export const TAIL_TEXT = '\n  }\n}\n';

/** Formats one entry, including the preceding comma and newline. Pass `ttl` to include the lease. */
export function entryText({ key, value, lease }: KeyValue, first: boolean, ttl?: number): string {
  const start = `${first ? '' : ','}\n    ${keyText(key)}: `;
  const form = valueForm(value);
  if (ttl === undefined) return start + (typeof form === 'string' ? JSON.stringify(form) : indented(form));
  const fields = typeof form === 'string' ? { value: form } : form;
  return start + indented({ ...fields, lease: shortHexId(lease), ttl });
}

const indented = (value: object): string => JSON.stringify(value, null, 2).replaceAll('\n', '\n    ');

const keyText = (key: ByteString): string => JSON.stringify(keyJson(byteStringToText(key)));

function valueForm(value: Uint8Array): string | { lines: string[] } | { base64: string } {
  const text = utf8ToText(value);
  if (text === undefined || /[^\P{Cc}\t\n\r]/u.test(text)) return { base64: toBase64(value) };
  const end = text.indexOf('\n');
  return end === -1 || end === text.length - 1 ? text : { lines: text.split('\n') };
}

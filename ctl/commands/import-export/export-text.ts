/**
 * Formats keys and values as readable JSON with one key per line, so identical data always produces identical output.
 * See docs/reference/rosterctl-rules.md for the format.
 */
import type { KeyValue } from '../../../client/index.ts';
import { type ByteString, toBase64, utf8ToText } from '../../../core/util/bytes.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { EXPORT_VERSION } from '../../../model/transfer/export-reader.ts';
import { encodeJsonKey, formatShortHexId } from '../../output/text.ts';

export function formatExportHeader(prefix: ByteString): string {
  return `{\n  "rosterExport": ${EXPORT_VERSION},\n  "prefix": ${encodeKey(prefix)},\n  "keys": {`;
}

export const EXPORT_FOOTER = '\n  }\n}\n';

/** Formats one entry, including the preceding comma and newline. Pass `ttl` to include the lease. */
export function formatExportEntry({ key, value, lease }: KeyValue, isFirst: boolean, ttl?: number): string {
  const start = `${isFirst ? '' : ','}\n    ${encodeKey(key)}: `;
  const form = encodeValue(value);
  if (ttl === undefined) return start + (typeof form === 'string' ? JSON.stringify(form) : toIndentedJson(form));
  const fields = typeof form === 'string' ? { value: form } : form;
  return start + toIndentedJson({ ...fields, lease: formatShortHexId(lease), ttl });
}

const toIndentedJson = (value: object): string => JSON.stringify(value, null, 2).replaceAll('\n', '\n    ');

const encodeKey = (key: ByteString): string => JSON.stringify(encodeJsonKey(byteStringToText(key)));

function encodeValue(value: Uint8Array): string | { lines: string[] } | { base64: string } {
  const text = utf8ToText(value);
  if (text === undefined || /[^\P{Cc}\t\n\r]/u.test(text)) return { base64: toBase64(value) };
  const end = text.indexOf('\n');
  return end === -1 || end === text.length - 1 ? text : { lines: text.split('\n') };
}

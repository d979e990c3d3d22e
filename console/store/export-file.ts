/**
 * Key-value export files. Writes the `rosterctl export` format (docs/reference/rosterctl-rules.md). Reads that
 * format, a `/kv/PREFIX?prefix` response, or a plain object that maps keys to values.
 */
import { type Bytes, CONTROL_CHARACTERS, fromText, toText } from './bytes.ts';
import type { Pair } from './keys.ts';

interface Entry {
  readonly key: Bytes;
  readonly value: Bytes;
}

/** Marks a key that is not valid UTF-8 or that itself starts with this marker. */
const BASE64_KEY = 'base64:';

export function formatExportFile(prefix: Bytes, pairs: readonly Pair[]): string {
  const entries = pairs.map(({ key, value }) => `    ${encodeKey(key)}: ${encodeValue(value)}`);
  const keys = entries.length === 0 ? '' : `\n${entries.join(',\n')}`;
  return `{\n  "rosterExport": 1,\n  "prefix": ${encodeKey(prefix)},\n  "keys": {${keys}\n  }\n}\n`;
}

function encodeKey(key: Bytes): string {
  const text = toText(key);
  return JSON.stringify(text === undefined || text.startsWith(BASE64_KEY) ? BASE64_KEY + btoa(key) : text);
}

function encodeValue(value: Bytes): string {
  const text = toText(value);
  if (text === undefined || CONTROL_CHARACTERS.test(text)) return toIndentedJson({ base64: btoa(value) });
  const end = text.indexOf('\n');
  return end < 0 || end === text.length - 1 ? JSON.stringify(text) : toIndentedJson({ lines: text.split('\n') });
}

const toIndentedJson = (value: object) => JSON.stringify(value, null, 2).replaceAll('\n', '\n    ');

/** Throws a descriptive Error if the file is invalid. */
export function parseExportFile(text: string): Entry[] {
  let file: unknown;
  try {
    file = JSON.parse(text);
  } catch (error) {
    throw new Error(`the file is not valid JSON: ${(error as Error).message}`);
  }
  if (Array.isArray(file)) return file.map(parseEntry);
  if (typeof file !== 'object' || file === null) {
    throw new Error('expected a rosterctl export file or {"KEY":"VALUE"}');
  }
  const { rosterExport, keys, kvs } = file as { rosterExport?: unknown; keys?: unknown; kvs?: unknown };
  if (Array.isArray(kvs)) return kvs.map(parseEntry);
  if (rosterExport === undefined) {
    return Object.entries(file).map(([key, value]) => ({
      key: fromText(key),
      value: fromText(typeof value === 'string' ? value : JSON.stringify(value)),
    }));
  }
  if (rosterExport !== 1) throw new Error('the file was exported by a newer version of rosterctl');
  return Object.entries((keys ?? {}) as object).map(([name, value]) => ({
    key: name.startsWith(BASE64_KEY) ? decodeBase64(name.slice(BASE64_KEY.length), name) : fromText(name),
    value: decodeValue(name, value),
  }));
}

function decodeValue(name: string, value: unknown): Bytes {
  if (typeof value === 'string') return fromText(value);
  const { lines, base64, lease } = (value ?? {}) as { lines?: unknown; base64?: unknown; lease?: unknown };
  if (lease !== undefined) throw new Error(`${name} has a lease; import this file with rosterctl import`);
  if (typeof base64 === 'string') return decodeBase64(base64, name);
  if (Array.isArray(lines) && lines.every((line) => typeof line === 'string')) return fromText(lines.join('\n'));
  throw new Error(`the value of ${name} must be a string, {"lines":[...]} or {"base64":"..."}`);
}

function decodeBase64(base64: string, name: string): Bytes {
  try {
    return atob(base64);
  } catch {
    throw new Error(`${name}: invalid base64`);
  }
}

function parseEntry(entry: unknown, i: number): Entry {
  const { key, value, keyEncoding, valueEncoding } = (entry ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof key !== 'string' || typeof value !== 'string' || key === '') {
    throw new Error(`entry ${i + 1} must have the string fields "key" and "value"`);
  }
  const bytes = (text: string, encoding: unknown) => (encoding === 'base64' ? decodeBase64(text, key) : fromText(text));
  return { key: bytes(key, keyEncoding), value: bytes(value, valueEncoding) };
}

/**
 * Key-value export files. Writes the `rosterctl export` format (docs/reference/rosterctl-rules.md). Reads that
 * format, a `/kv/PREFIX?prefix` response, or a plain object that maps keys to values.
 */
import { isObject, tryParseJson } from '../../model/json.ts';
import {
  BASE64_KEY_PREFIX,
  EXPORT_VERSION,
  ExportReader,
  type ExportSource,
} from '../../model/transfer/export-reader.ts';
import { JsonTokenizer } from '../../model/transfer/json-tokenizer.ts';
import { type Bytes, CONTROL_CHARACTERS, fromText, toText } from './bytes.ts';
import type { Pair } from './keys.ts';

interface Entry {
  readonly key: Bytes;
  readonly value: Bytes;
}

export function formatExportFile(prefix: Bytes, pairs: readonly Pair[]): string {
  const entries = pairs.map(({ key, value }) => `    ${encodeKey(key)}: ${encodeValue(value)}`);
  const keys = entries.length === 0 ? '' : `\n${entries.join(',\n')}`;
  return `{\n  "rosterExport": ${EXPORT_VERSION},\n  "prefix": ${encodeKey(prefix)},\n  "keys": {${keys}\n  }\n}\n`;
}

function encodeKey(key: Bytes): string {
  const text = toText(key);
  return JSON.stringify(
    text === undefined || text.startsWith(BASE64_KEY_PREFIX) ? BASE64_KEY_PREFIX + btoa(key) : text,
  );
}

function encodeValue(value: Bytes): string {
  const text = toText(value);
  if (text === undefined || CONTROL_CHARACTERS.test(text)) return toIndentedJson({ base64: btoa(value) });
  const end = text.indexOf('\n');
  return end < 0 || end === text.length - 1 ? JSON.stringify(text) : toIndentedJson({ lines: text.split('\n') });
}

const toIndentedJson = (value: object) => JSON.stringify(value, null, 2).replaceAll('\n', '\n    ');

/** Throws a descriptive Error if the file is invalid. */
export async function parseExportFile(text: string): Promise<Entry[]> {
  const file = tryParseJson(text);
  if (Array.isArray(file)) return file.map(parseEntry);
  // The export reader also locates syntax errors.
  if (!isObject(file) || file.rosterExport !== undefined) return readExport(text);
  return Array.isArray(file.kvs) ? file.kvs.map(parseEntry) : readPlainObject(text);
}

function openSource(text: string): ExportSource<Bytes> {
  const parts = [text];
  return {
    read: async () => parts.pop(),
    errorAt: ({ line, column }, message) => new Error(`line ${line}, column ${column}: ${message}`),
    quote: (word) => JSON.stringify(word),
    encodeText: fromText,
    decodeBase64: tryDecodeBase64,
    toByteText: (bytes) => bytes,
  };
}

async function readExport(text: string): Promise<Entry[]> {
  const reader = new ExportReader(openSource(text));
  const found = new Map<Bytes, Entry>();
  for await (const entries of reader.entries()) {
    for (const { key, value, lease, place } of entries) {
      if (lease !== undefined)
        throw reader.errorAt(place, 'the key has a lease; import this file with rosterctl import');
      if (found.has(key)) throw reader.errorAt(place, 'duplicate key');
      found.set(key, { key, value });
    }
  }
  return [...found.values()];
}

/** `text` must be a valid JSON object. Works on tokens, because JSON.parse rounds numbers. */
async function readPlainObject(text: string): Promise<Entry[]> {
  const tokens = new JsonTokenizer(openSource(text));
  const found = new Map<Bytes, Entry>();
  await tokens.next();
  for (let name = await tokens.next(); name.kind === 'string'; name = await tokens.next()) {
    if (name.text === '') throw tokens.errorAt(name, 'keys must not be empty');
    await tokens.next();
    let [value, depth] = ['', 0];
    do {
      const { kind, text: part } = await tokens.next();
      value += kind === 'string' && depth > 0 ? JSON.stringify(part) : part;
      if (kind === '{' || kind === '[') depth++;
      else if (kind === '}' || kind === ']') depth--;
    } while (depth > 0);
    await tokens.next();
    const key = fromText(name.text);
    found.set(key, { key, value: fromText(value) });
  }
  return [...found.values()];
}

function tryDecodeBase64(base64: string): Bytes | undefined {
  try {
    return atob(base64);
  } catch {
    return undefined;
  }
}

function decodeBase64(base64: string, name: string): Bytes {
  const bytes = tryDecodeBase64(base64);
  if (bytes === undefined) throw new Error(`${name}: invalid base64`);
  return bytes;
}

function parseEntry(entry: unknown, i: number): Entry {
  const { key, value, keyEncoding, valueEncoding } = (entry ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof key !== 'string' || typeof value !== 'string' || key === '') {
    throw new Error(`entry ${i + 1} must have the string fields "key" and "value"`);
  }
  const bytes = (text: string, encoding: unknown) => (encoding === 'base64' ? decodeBase64(text, key) : fromText(text));
  return { key: bytes(key, keyEncoding), value: bytes(value, valueEncoding) };
}

/** Detects a value's format and converts the value to and from editable text. */
import { type Bytes, CONTROL_CHARACTERS, fromText, toHexByte, toText } from '../store/bytes.ts';

export const FORMATS = ['text', 'json', 'yaml', 'toml', 'properties', 'xml', 'nginx', 'hex'] as const;
export type ValueFormat = (typeof FORMATS)[number];

export const FORMAT_NAMES: Readonly<Record<ValueFormat, string>> = {
  text: 'Text',
  json: 'JSON',
  yaml: 'YAML',
  toml: 'TOML',
  properties: 'Properties',
  xml: 'XML',
  nginx: 'nginx',
  hex: 'Hexadecimal',
};

const FORMATS_BY_EXTENSION: Readonly<Record<string, ValueFormat>> = {
  json: 'json',
  yaml: 'yaml',
  yml: 'yaml',
  toml: 'toml',
  properties: 'properties',
  env: 'properties',
  ini: 'properties',
  xml: 'xml',
  conf: 'nginx',
};

/** Bytes per line in the hex view. */
const LINE_BYTES = 16;

/** Guesses the format from the key name, then from the value, then from the previous value (`before`). */
export function detectFormat(key: Bytes, value: Bytes, before: Bytes = ''): ValueFormat {
  const text = toText(value);
  if (text === undefined || CONTROL_CHARACTERS.test(text)) return 'hex';
  const byExtension = FORMATS_BY_EXTENSION[key.slice(key.lastIndexOf('.') + 1).toLowerCase()];
  if (byExtension !== undefined) return byExtension;
  if ([value, before].some(isJson)) return 'json';
  return /^\s*<[?!a-z]/i.test(text) ? 'xml' : 'text';
}

/** A bare number or word counts as text, not JSON. */
const isJson = (value: Bytes) => /^\s*[[{]/.test(value) && findJsonError(value) === undefined;

export function findJsonError(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

/** Returns a format in which all `values` can be compared: `format`, or hex if any value is not text. */
export function findCommonFormat(format: ValueFormat, ...values: readonly Bytes[]): ValueFormat {
  return values.every((value) => toText(value) !== undefined) ? format : 'hex';
}

/** Every format except hex requires valid UTF-8; see {@link findCommonFormat}. */
export function toEditorText(value: Bytes, format: ValueFormat): string {
  if (format !== 'hex') {
    const text = toText(value);
    if (text === undefined) throw new Error('a value that is not valid UTF-8 cannot be edited as text');
    return text;
  }
  const lines = [];
  for (let i = 0; i < value.length; i += LINE_BYTES)
    lines.push([...value.slice(i, i + LINE_BYTES)].map(toHexByte).join(' '));
  return lines.join('\n');
}

/** Returns undefined if the text is not hexadecimal. */
export function fromEditorText(text: string, format: ValueFormat): Bytes | undefined {
  if (format !== 'hex') return fromText(text);
  const digits = text.replace(/\s+/g, '');
  if (digits.length % 2 !== 0 || /[^0-9a-f]/i.test(digits)) return undefined;
  return digits.replace(/../g, (pair) => String.fromCharCode(Number.parseInt(pair, 16)));
}

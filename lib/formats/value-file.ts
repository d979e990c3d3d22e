/**
 * Parses a YAML, JSON or TOML values file into a tree, with list items numbered from 0. Scalars are stringified as in
 * confd, which follows YAML 1.1: `yes` becomes `true` and `0644` becomes `420`.
 */
import { decodeText } from '../files/decode-text.ts';
import { toErrorMessage } from '../log/log.ts';
import { decodeValue, type KeyValueText } from '../text/byte-text.ts';
import { formatPlain } from '../text/format-float.ts';
import { detectFormat } from './detect-format.ts';
import { parseJson } from './json.ts';
import { parseToml, TomlDate } from './toml.ts';
import { parseYaml, type YamlOptions } from './yaml.ts';

/** As in confd, `12:30` and dates are strings, and the last duplicate wins. */
const CONFD_YAML_OPTIONS: YamlOptions = {
  version: '1.1',
  intAsBigInt: true,
  duplicates: 'last',
  customTags: (tags) =>
    tags
      .filter((tag) => typeof tag === 'string' || (tag.format !== 'TIME' && tag.tag !== 'tag:yaml.org,2002:timestamp'))
      .map((tag) => {
        if (typeof tag === 'string' || tag.collection !== undefined || !tag.tag.endsWith(':float')) return tag;
        // The package's patterns also match `.`, `e2` and `12e4567`, which confd reads as strings.
        const resolve: typeof tag.resolve = (text, ...rest) =>
          /inf|nan/i.test(text) || Number.isFinite(Number(text.replaceAll('_', '')))
            ? tag.resolve(text, ...rest)
            : text;
        return { ...tag, resolve };
      }),
};

/** Like confd, reads only the first document. */
function parseYamlValues(text: string): unknown {
  for (const { data } of parseYaml(text, CONFD_YAML_OPTIONS)) return data;
  return undefined;
}

function parse(path: string, text: string): unknown {
  const format = detectFormat(path);
  if (format === 'toml') return parseToml(text, { integersAsBigInt: true });
  // JSON.parse rounds large integers.
  return format === 'json' && !/\d{16}/.test(text) ? parseJson(text) : parseYamlValues(text);
}

function formatScalar(value: unknown): KeyValueText {
  if (value instanceof Uint8Array) return decodeValue(value);
  if (value instanceof TomlDate) return value.toISOString();
  return typeof value === 'number' ? formatPlain(value) : String(value);
}

/** Thrown when a file cannot be parsed as values. The message starts with the file's path. */
export class ValueFileError extends Error {
  override name = 'ValueFileError';
}

export type ValueTree = Map<string, KeyValueText | ValueTree>;

/** Omits null values. Throws {@link ValueFileError}. */
export function parseValues(path: string, bytes: Uint8Array): ValueTree {
  const fileError = (reason: string) => new ValueFileError(`${path}: ${reason}`);
  let root: unknown;
  try {
    const text = decodeText(bytes).replaceAll('\r\n', '\n');
    root = text.trim() === '' ? undefined : parse(path, text);
  } catch (error) {
    throw fileError(toErrorMessage(error));
  }
  if (root === undefined || root === null) return new Map();
  if (typeof root !== 'object' || Array.isArray(root)) throw fileError('expected key-value pairs at the top level');
  return toTree(root);
}

function toTree(container: object): ValueTree {
  const tree: ValueTree = new Map();
  for (const [name, value] of Object.entries(container)) {
    if (value === null || value === undefined) continue;
    const isContainer = typeof value === 'object' && !(value instanceof Uint8Array) && !(value instanceof TomlDate);
    tree.set(name, isContainer ? toTree(value) : formatScalar(value));
  }
  return tree;
}

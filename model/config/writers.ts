/** Serializes a configuration as JSON, YAML or Java properties, in chunks that are each quick to produce. */
import { type Directory, isDirectory, isListIndex, isNull, toListItems } from './tree.ts';
import { escapeYaml, quoteYamlKeyIfNeeded } from './yaml-text.ts';

/** A value is a string, unless a schema has given it a type. */
type Tree = Directory<unknown>;
type Child = readonly [name: string, node: unknown];
type Properties = ReadonlyMap<string, string>;

export type TextChunks = Generator<string, void, void>;

const CHUNK_CHARS = 64 * 1024;
/** YAML limits a key to 1,024 characters, unless it follows a question mark. */
const YAML_KEY_CHARS_MAX = 1000;

export function writeJson(tree: Tree): TextChunks {
  const { isList, children } = sortChildren(tree);
  return writeJsonChildren(isList, children);
}

function* writeJsonChildren(isList: boolean, children: readonly Child[]): TextChunks {
  yield isList ? '[' : '{';
  for (const [index, [name, child]] of children.entries()) {
    const start = `${index > 0 ? ',' : ''}${isList ? '' : `${JSON.stringify(name)}:`}`;
    if (typeof child === 'string') yield* quote(start, child, escapeJson);
    else if (!hasChildren(child)) yield start + formatLeaf(child);
    else {
      yield start;
      yield* writeJson(child);
    }
  }
  yield isList ? ']' : '}';
}

/** The caller has already written the indentation of the first line. */
export function* writeYaml(tree: Tree, indent = ''): TextChunks {
  const { isList, children } = sortChildren(tree);
  if (children.length === 0) yield '{}\n';
  for (const [index, [name, child]] of children.entries()) {
    const start = `${index > 0 ? indent : ''}${isList ? '-' : formatYamlKey(name, indent)}`;
    if (typeof child === 'string') yield* quote(`${start} `, child, escapeYaml, '\n');
    // YAML 1.1 reads an exponent only after a decimal point.
    else if (!hasChildren(child)) yield `${start} ${formatLeaf(child).replace(/^(-?\d+)e/, '$1.0e')}\n`;
    else {
      yield isList ? `${start} ` : `${start}\n${indent}  `;
      yield* writeYaml(child, `${indent}  `);
    }
  }
}

/** Numeric names come first, in numeric order, and the others follow in alphabetical order. */
function sortChildren(tree: Tree): { isList: boolean; children: Child[] } {
  const numbered: Child[] = [];
  const named: Child[] = [];
  for (const child of tree) (child[0].length <= 9 && isListIndex(child[0]) ? numbered : named).push(child);
  numbered.sort(([a], [b]) => Number(a) - Number(b));
  named.sort(([a], [b]) => (a < b ? -1 : 1));
  return { isList: toListItems(tree) !== undefined, children: numbered.concat(named) };
}

const hasChildren = (node: unknown): node is Tree => isDirectory(node) && node.size > 0;

function formatLeaf(node: unknown): string {
  if (!isDirectory(node)) return JSON.stringify(node);
  return isNull(node) ? 'null' : node.marker === 'list' ? '[]' : '{}';
}

function formatYamlKey(name: string, indent: string): string {
  const key = quoteYamlKeyIfNeeded(name);
  return key.length > YAML_KEY_CHARS_MAX ? `? ${key}\n${indent}:` : `${key}:`;
}

export function* writeProperties(properties: Properties): TextChunks {
  for (const [name, value] of properties) {
    yield* escapeInChunks(name, (text) => escapeProperty(text, /[\\:= \t\n\r\f#!]/g));
    // A leading space would be part of the separator.
    yield /^[ \t]/.test(value) ? ': \\' : ': ';
    yield* escapeInChunks(value, (text) => escapeProperty(text, /[\\\n\r\f]/g));
    yield '\n';
  }
}

/** Writes Spring's `propertySources` JSON array from the properties of each prefix. */
export function* writePropertySources(sources: ReadonlyMap<string, Properties>): TextChunks {
  let separator = '';
  yield '[';
  for (const [name, properties] of sources) {
    yield `${separator}{"name":${JSON.stringify(name)},"source":`;
    yield* writeJsonChildren(false, [...properties]);
    yield '}';
    separator = ',';
  }
  yield ']';
}

const ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t', '\f': '\\f' };
const escapeProperty = (text: string, characters: RegExp): string =>
  text.replace(characters, (character) => ESCAPES[character] ?? `\\${character}`);

const escapeJson = (text: string): string => JSON.stringify(text).slice(1, -1);

function* quote(before: string, text: string, escapeChunk: (text: string) => string, after = ''): TextChunks {
  if (text.length <= CHUNK_CHARS) return yield `${before}"${escapeChunk(text)}"${after}`;
  yield `${before}"`;
  yield* escapeInChunks(text, escapeChunk);
  yield `"${after}`;
}

function* escapeInChunks(text: string, escapeChunk: (text: string) => string): TextChunks {
  for (let start = 0; start < text.length;) {
    let end = start + CHUNK_CHARS;
    // Keeps a surrogate pair together.
    if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end++;
    yield escapeChunk(text.slice(start, end));
    start = end;
  }
}

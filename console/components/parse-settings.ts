/**
 * Extracts the settings from a JSON, YAML, TOML or properties document. Values keep their source text, so `1.10` stays
 * distinct from `1.1` and large numbers keep their digits.
 */
import { jsonLanguage } from '@codemirror/lang-json';
import { yamlLanguage } from '@codemirror/lang-yaml';
import type { SyntaxNode } from '@lezer/common';
import { parseToml, TomlDate } from '../../lib/formats/toml.ts';
import type { ValueFormat } from './format.ts';

/** Keyed by space-separated path, such as `paths /refund`. */
type Settings = ReadonlyMap<string, string>;

/** Longer texts are compared line by line. */
const TEXT_LENGTH_MAX = 200_000;
const DEPTH_MAX = 100;

const PARSERS: Partial<Record<ValueFormat, (text: string) => Map<string, string>>> = {
  json: (text) => fromTree(text, jsonLanguage.parser.parse(text).topNode),
  yaml: (text) => fromTree(text, yamlLanguage.parser.parse(text).topNode),
  toml: fromToml,
  properties: fromLines,
};

/** Returns undefined if the text is not a valid document in this format. */
export function parseSettings(text: string, format: ValueFormat): Settings | undefined {
  const read = text.length > TEXT_LENGTH_MAX ? undefined : PARSERS[format];
  try {
    const found = read?.(text);
    return found === undefined || found.has('') ? undefined : found;
  } catch {
    return undefined;
  }
}

/** Returns the line of the first syntax error. Longer texts are not checked. */
export function findYamlErrorLine(text: string): number | undefined {
  if (text.length > TEXT_LENGTH_MAX) return undefined;
  const cursor = yamlLanguage.parser.parse(text).cursor();
  while (cursor.next()) {
    if (cursor.type.isError) return text.slice(0, cursor.from).split('\n').length;
  }
  return undefined;
}

const joinPath = (path: string, name: string) => (path === '' ? name : `${path} ${name}`);

const PAIR_NODES: ReadonlySet<string> = new Set(['Property', 'Pair']);
const MAP_NODES: ReadonlySet<string> = new Set(['Object', 'BlockMapping', 'FlowMapping']);
const LIST_NODES: ReadonlySet<string> = new Set(['Array', 'BlockSequence', 'FlowSequence']);
const IGNORED_NODES: ReadonlySet<string> = new Set(['{', '}', '[', ']', ',', ':', '-', 'Comment']);
/** YAML nodes that wrap a value. */
const WRAPPER_NODES: ReadonlySet<string> = new Set(['Item', 'Anchored', 'Tagged']);

function fromTree(text: string, top: SyntaxNode): Map<string, string> {
  const found = new Map<string, string>();
  const readSource = ({ from, to }: SyntaxNode) => text.slice(from, to);
  const visit = (node: SyntaxNode, path: string, depth: number): void => {
    if (node.type.isError || depth > DEPTH_MAX) throw new SyntaxError(`not readable at ${node.from}`);
    const inner = WRAPPER_NODES.has(node.name) ? node.lastChild : undefined;
    if (inner && (WRAPPER_NODES.has(inner.name) || MAP_NODES.has(inner.name) || LIST_NODES.has(inner.name))) {
      visit(inner, path, depth + 1);
      return;
    }
    const parts = listChildren(node);
    if (MAP_NODES.has(node.name) && parts.length > 0) {
      for (const pair of parts) {
        if (!PAIR_NODES.has(pair.name)) throw new SyntaxError(`no pair at ${pair.from}`);
        const [key, value] = listChildren(pair);
        const name = joinPath(path, unquote(readSource(key!)));
        if (value === undefined) found.set(name, '');
        else visit(value, name, depth + 1);
      }
    } else if (LIST_NODES.has(node.name) && parts.some(isNested)) {
      parts.forEach((part, i) => {
        visit(part, joinPath(path, String(i + 1)), depth + 1);
      });
    } else {
      for (const part of parts) if (part.type.isError) throw new SyntaxError(`not readable at ${part.from}`);
      found.set(path, readSource(node).replace(/\s*\n\s*/g, ' '));
    }
  };
  const documents = listChildren(top);
  const contents = documents.flatMap((each) => (each.name === 'Document' ? listChildren(each) : [each]));
  if (contents.length !== 1) throw new SyntaxError('not one document');
  visit(contents[0]!, '', 0);
  return found;
}

function listChildren(node: SyntaxNode): SyntaxNode[] {
  const children: SyntaxNode[] = [];
  for (let child = node.firstChild; child !== null; child = child.nextSibling) {
    if (!IGNORED_NODES.has(child.name)) children.push(child);
  }
  return children;
}

/** Whether a list item has nested settings. */
function isNested(node: SyntaxNode): boolean {
  if (MAP_NODES.has(node.name) || LIST_NODES.has(node.name)) return true;
  return WRAPPER_NODES.has(node.name) && node.lastChild !== null && isNested(node.lastChild);
}

function unquote(text: string): string {
  return /^(["']).*\1$/s.test(text) ? text.slice(1, -1) : text;
}

function fromToml(text: string): Map<string, string> {
  const found = new Map<string, string>();
  const visit = (value: unknown, path: string): void => {
    const isMap = typeof value === 'object' && value !== null && !(value instanceof TomlDate) && !Array.isArray(value);
    const isList = Array.isArray(value) && value.some((each) => typeof each === 'object');
    if (isMap) for (const [name, each] of Object.entries(value)) visit(each, joinPath(path, name));
    else if (isList) for (const [i, each] of value.entries()) visit(each, joinPath(path, String(i + 1)));
    else found.set(path, formatTomlValue(value));
  };
  visit(parseToml(text, { integersAsBigInt: true }), '');
  return found;
}

function formatTomlValue(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(formatTomlValue).join(', ')}]`;
  if (value instanceof TomlDate) return value.toISOString();
  return typeof value === 'string' ? JSON.stringify(value) : String(value);
}

/** Parses `name = value` and `name: value` lines. A `[section]` line starts a section. */
function fromLines(text: string): Map<string, string> {
  const found = new Map<string, string>();
  let section = '';
  for (const line of text.replace(/\\\r?\n\s*/g, '').split(/\r?\n/)) {
    const [, title] = /^\s*\[(.+)\]\s*$/.exec(line) ?? [];
    const [, name, value] = /^\s*([^\s=:#!;][^=:]*?)\s*[=:]\s*(.*?)\s*$/.exec(line) ?? [];
    if (title !== undefined) section = title;
    else if (name !== undefined) found.set(joinPath(section, name), value!);
    else if (!/^\s*(?:[#!;].*)?$/.test(line)) throw new SyntaxError(`no setting: ${line}`);
  }
  return found;
}

/** Reads TOML from its syntax tree, because parsed values lose the original spelling of numbers and dates. */
import { type AST, ParseError, parseTOML } from 'toml-eslint-parser';
import { FormatError } from '../format-error.ts';
import { parseToml } from '../toml.ts';
import type { DocumentMap, DocumentNode, SourceDocument } from './document.ts';

/** @throws FormatError */
export function parseTomlDocuments(text: string): SourceDocument[] {
  const convert = (node: AST.TOMLContentNode): DocumentNode => {
    if (node.type === 'TOMLArray') return node.elements.map(convert);
    if (node.type === 'TOMLInlineTable') return assign(new Map(), node.body);
    return node.kind === 'string' ? node.value : text.slice(...node.range);
  };
  const assign = (table: DocumentMap, pairs: readonly AST.TOMLKeyValue[]): DocumentMap => {
    for (const { key, value } of pairs) {
      const names = key.keys.map((part) => (part.type === 'TOMLBare' ? part.name : part.value));
      getOrCreateTable(table, names.slice(0, -1)).set(names.at(-1)!, convert(value));
    }
    return table;
  };
  const root: DocumentMap = new Map();
  for (const node of parse(text).body[0].body) {
    if (node.type === 'TOMLTable') assign(getOrCreateTable(root, node.resolvedKey), node.body);
    else assign(root, [node]);
  }
  return [{ root, line: 1 }];
}

function parse(text: string): AST.TOMLProgram {
  // Run the shared parser first, so that the same limits and error messages apply to all TOML files.
  parseToml(text, { integersAsBigInt: true });
  try {
    return parseTOML(text, { tomlVersion: '1.1' });
  } catch (error) {
    throw error instanceof ParseError ? new FormatError(error.message, text, error.index) : error;
  }
}

/** A number in `path` is an index into an array of tables. */
function getOrCreateTable(root: DocumentMap, path: readonly (string | number)[]): DocumentMap {
  let node: DocumentMap | DocumentNode[] = root;
  for (const [index, step] of path.entries()) {
    const found: DocumentNode | undefined = Array.isArray(node) ? node[Number(step)] : node.get(String(step));
    const child: DocumentNode = found ?? (typeof path[index + 1] === 'number' ? [] : new Map());
    if (Array.isArray(node)) node[Number(step)] = child;
    else node.set(String(step), child);
    node = child as DocumentMap | DocumentNode[];
  }
  return node as DocumentMap;
}

/** Reads JSON with comments and trailing commas, as used by .NET and VS Code. */
import { getNodeValue, type Node, parseTree, printParseErrorCode, visit } from 'jsonc-parser';
import { DEPTH_MAX, TOO_DEEP_MESSAGE } from '../depth.ts';
import { FormatError } from '../format-error.ts';
import { checkUnicode, type DocumentMap, type DocumentNode, type SourceDocument } from './document.ts';

const OPTIONS = { allowTrailingComma: true, allowEmptyContent: true };

/** @throws FormatError */
export function parseJsonDocuments(text: string): SourceDocument[] {
  const convert = ({ type, value, offset, length, children = [] }: Node): DocumentNode => {
    if (type === 'null') return null;
    if (type === 'string') return checkUnicode(value as string, text, offset);
    if (type === 'array') return children.map(convert);
    if (type !== 'object') return text.slice(offset, offset + length);
    const map: DocumentMap = new Map();
    for (const property of children) {
      const [name, child] = property.children!.map(convert) as [string, DocumentNode];
      if (map.has(name)) throw new FormatError(`duplicate key ${JSON.stringify(name)}`, text, property.offset);
      map.set(name, child);
    }
    return map;
  };
  const tree = validateAndParse(text);
  return tree === undefined ? [] : [{ root: convert(tree), line: 1 }];
}

/** Returns typed values, like `JSON.parse`. @throws FormatError */
export function parseJsonWithComments(text: string): unknown {
  const tree = validateAndParse(text);
  return tree && getNodeValue(tree);
}

/**
 * The parser is recursive and tolerates errors, so a validation pass runs first and stops at the first error or the
 * depth limit.
 */
function validateAndParse(text: string): Node | undefined {
  let depth = 0;
  const enter = (offset: number): void => {
    if (++depth > DEPTH_MAX) throw new FormatError(TOO_DEEP_MESSAGE, text, offset);
  };
  const leave = (): void => {
    depth--;
  };
  const onError = (code: number, offset: number): never => {
    const reason = printParseErrorCode(code)
      .replace(/\B[A-Z]/g, ' $&')
      .toLowerCase();
    throw new FormatError(`invalid JSON: ${reason}`, text, offset);
  };
  visit(text, { onObjectBegin: enter, onArrayBegin: enter, onObjectEnd: leave, onArrayEnd: leave, onError }, OPTIONS);
  return parseTree(text, [], OPTIONS);
}

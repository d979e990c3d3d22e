/** Reads Java properties. As in Java, the last duplicate wins. */
import { type Comment, type EmptyLine, type Pair, parseLines } from 'dot-properties';
import { FormatError, findLineNumber } from '../format-error.ts';
import { checkUnicode, type DocumentMap, type SourceDocument } from './document.ts';

/** Spring Boot treats this comment as a document separator. */
const SEPARATOR = /^[#!]---\s*$/;

/** @throws FormatError */
export function parsePropertiesDocuments(text: string): SourceDocument[] {
  const documents: { root: DocumentMap; line: number }[] = [{ root: new Map(), line: 1 }];
  const nodes = parseLines(text, true) as (Comment | EmptyLine | Pair)[];
  for (const [index, node] of nodes.entries()) {
    const start = node.range![0];
    if (node.type === 'PAIR') {
      if (/\\u(?![\da-fA-F]{4})/.test(text.slice(start, node.range!.at(-1)).replaceAll('\\\\', '/'))) {
        throw new FormatError('malformed \\uXXXX escape; write a backslash as \\\\', text, start);
      }
      documents.at(-1)!.root.set(checkUnicode(node.key, text, start), checkUnicode(node.value, text, start));
    } else if (node.type === 'COMMENT' && SEPARATOR.test(node.comment) && nodes[index - 1]?.type !== 'COMMENT') {
      documents.push({ root: new Map(), line: findLineNumber(text, start) });
    }
  }
  return documents;
}

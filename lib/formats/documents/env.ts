/**
 * Reads `.env` files with Docker Compose's quoting, but without interpolation. The dotenv package would silently skip a
 * malformed line, and cut an unquoted value at any `#`.
 */
import { FormatError } from '../format-error.ts';
import type { DocumentMap, SourceDocument } from './document.ts';

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t' };

/** @throws FormatError */
export function readEnvDocuments(text: string): SourceDocument[] {
  const root: DocumentMap = new Map();
  let at = 0;
  const take = (pattern: RegExp): string | undefined => {
    pattern.lastIndex = at;
    const found = pattern.exec(text);
    at += found?.[0].length ?? 0;
    return found?.[1];
  };
  const fail = (reason: string): never => {
    throw new FormatError(reason, text, at);
  };
  /** As in a shell, quoted parts may adjoin, which is how `'it'\''s'` holds a quote. */
  const readQuoted = (): string => {
    let value = '';
    while (take(/([ \t]*(?:#[^\n]*)?)(?:\n|$)/y) === undefined) {
      value +=
        take(/'([^']*)'/y) ??
        take(/"([^"\\]*(?:\\.[^"\\]*)*)"/sy)?.replace(/\\([nrt"\\$`])/g, (_, code: string) => ESCAPES[code] ?? code) ??
        take(/\\(')/y) ??
        fail('unterminated quote, or text after a closing quote');
    }
    return value;
  };
  while (at < text.length) {
    if (take(/(\s+|#[^\n]*)/y) !== undefined) continue;
    const name = take(/(?:export[ \t]+)?([\w.:-]+)[ \t]*=/y) ?? fail('expected NAME=VALUE');
    const isQuoted = take(/([ \t]*)(?=['"])/y) !== undefined;
    root.set(
      name,
      isQuoted
        ? readQuoted()
        : take(/([^\n]*)/y)!
            .replace(/[ \t]#.*/s, '')
            .trim(),
    );
  }
  return [{ root, line: 1 }];
}

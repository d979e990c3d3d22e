/**
 * Reads `.env` files with Docker Compose's quoting rules, but without interpolation. The dotenv package is unsuitable:
 * it silently skips malformed lines and truncates unquoted values at any `#`.
 */
import { FormatError } from '../format-error.ts';
import type { DocumentMap, SourceDocument } from './document.ts';

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t' };

/** @throws FormatError */
export function parseEnvDocuments(text: string): SourceDocument[] {
  const root: DocumentMap = new Map();
  let offset = 0;
  const take = (pattern: RegExp): string | undefined => {
    pattern.lastIndex = offset;
    const found = pattern.exec(text);
    offset += found?.[0].length ?? 0;
    return found?.[1];
  };
  const fail = (reason: string): never => {
    throw new FormatError(reason, text, offset);
  };
  const isAtLineEnd = (): boolean => take(/([ \t]*(?:#[^\n]*)?)(?:\n|$)/y) !== undefined;
  /** As in a shell, adjacent quoted parts are concatenated, which is how `'it'\''s'` embeds a quote. */
  const readShellWord = (): string | undefined => {
    let value = '';
    while (!isAtLineEnd()) {
      const part =
        take(/'([^']*)'/y) ??
        take(/"([^"\\]*(?:\\.[^"\\]*)*)"/sy)?.replace(/\\([nrt"\\$`])/g, (_, code: string) => ESCAPES[code] ?? code) ??
        take(/\\(')/y);
      if (part === undefined) return undefined;
      value += part;
    }
    return value;
  };
  /** Compose also accepts `'it\'s'`, which is invalid in a shell. */
  const readQuoted = (): string => {
    const start = offset;
    const word = readShellWord();
    if (word !== undefined) return word;
    const failedAt = offset;
    offset = start;
    const escaped = take(/'([^'\\]*(?:\\.[^'\\]*)*)'/sy);
    if (escaped !== undefined && isAtLineEnd()) return escaped.replaceAll("\\'", "'");
    offset = failedAt;
    return fail('unterminated quote, or text after a closing quote');
  };
  while (offset < text.length) {
    if (take(/(\s+|#[^\n]*)/y) !== undefined) continue;
    const name = take(/(?:export[ \t]+)?([\w.:-]+)(?:[ \t]*=|:[ \t])/y) ?? fail('expected NAME=VALUE');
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

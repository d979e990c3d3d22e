/** Follows the `include` directives in the user's files. */
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { GENERATED_MARK } from '../common/setup.ts';
import { listMatches, MAIN_FILE } from './main-file.ts';
import { parseDirectives } from './syntax.ts';

const NESTING_MAX = 8;
const WILDCARD = /[*?[]/;
/** What {@link listMatches} expands as nginx does. The base of a relative path depends on how nginx is started. */
const SUPPORTED_PATTERN = /^\/[^*?[\\]*\*[^*?[\\/]*$/;

/** An `include` that cannot be followed may hide access rules. */
export class UnsupportedInclude extends Error {}

/** Returns `fallback` if an `include` cannot be followed. */
export function attempt<T>(inspect: () => T, fallback: T): T {
  try {
    return inspect();
  } catch (error) {
    if (error instanceof UnsupportedInclude) return fallback;
    throw error;
  }
}

export interface NginxStatement {
  readonly name: string;
  readonly values: readonly string[];
  readonly text: string;
  /** Those in its block. */
  readonly children: readonly NginxStatement[];
}

/** nginx reports the files that cannot be read. */
function listIncludedFiles(pattern: string): string[] {
  if (!WILDCARD.test(pattern)) return [resolve(dirname(MAIN_FILE), pattern)];
  if (!SUPPORTED_PATTERN.test(pattern))
    throw new UnsupportedInclude(
      `include ${pattern}: a pattern must be an absolute path with one "*" in the file name`,
    );
  return existsSync(dirname(pattern)) ? listMatches(resolve(pattern)) : [];
}

/** Returns the directives with each `include` replaced by its files, except Roster's. Throws an {@link UnsupportedInclude}. */
export function listStatements(text: string, directives = parseDirectives(text), depth = 0): NginxStatement[] {
  return directives.flatMap(({ words: [name = '', ...values], start, end, children = [] }) => {
    if (name !== 'include')
      return { name, values, text: text.slice(start, end), children: listStatements(text, [...children], depth) };
    const [pattern = ''] = values;
    if (depth === NESTING_MAX)
      throw new UnsupportedInclude(`include ${pattern}: includes form a cycle, or nest more than ${NESTING_MAX} deep`);
    return listIncludedFiles(pattern)
      .map((file) => readFileOrEmpty(file))
      .filter((included) => !included.startsWith(GENERATED_MARK))
      .flatMap((included) => listStatements(included, undefined, depth + 1));
  });
}

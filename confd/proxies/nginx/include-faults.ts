/** Finds mistakes in include files that `nginx -t` accepts, or crashes on. */
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { readFileOrEmpty } from '../../../lib/host/read-file.ts';
import { listIncludeNames } from '../common/sites.ts';
import { ALL_HOSTS, GLOBAL, type IncludeTexts } from '../includes/include-files.ts';
import { listMatches, MAIN_FILE } from './main-file.ts';
import { type Directive, parseDirectives } from './syntax.ts';

/** These would affect other hosts, or fail only once nginx reloads. */
const RESERVED_DIRECTIVES = ['listen', 'server_name'];
const ACCESS_DIRECTIVES = ['allow', 'deny'];

const NESTING_MAX = 8;
const WILDCARD = /[*?[]/;
/** What {@link listMatches} expands as nginx does. The base of a relative path depends on how nginx is started. */
const SUPPORTED_PATTERN = /^\/[^*?[\\]*\*[^*?[\\/]*$/;

/** An `include` that cannot be followed may hide access rules. */
class UnsupportedInclude extends Error {}

/** nginx reports the files that cannot be read. */
function listIncludedFiles(pattern: string): string[] {
  if (!WILDCARD.test(pattern)) return [resolve(dirname(MAIN_FILE), pattern)];
  if (!SUPPORTED_PATTERN.test(pattern))
    throw new UnsupportedInclude(
      `include ${pattern}: a pattern must be an absolute path with one "*" in the file name`,
    );
  return existsSync(dirname(pattern)) ? listMatches(resolve(pattern)) : [];
}

/** Follows `include`. Returns only the names outside blocks. */
function listNames(directives: readonly Directive[], depth: number): string[] {
  return directives.flatMap(({ words: [name = '', pattern = ''], children }) => {
    if (children !== undefined) listNames(children, depth);
    if (name !== 'include') return name;
    if (depth === NESTING_MAX)
      throw new UnsupportedInclude(`include ${pattern}: includes form a cycle, or nest more than ${NESTING_MAX} deep`);
    const included = listIncludedFiles(pattern).map((file) => parseDirectives(readFileOrEmpty(file)));
    return [...new Set(included.flatMap((each) => listNames(each, depth + 1)))];
  });
}

export function findIncludeFault(texts: IncludeTexts): string | undefined {
  try {
    return findConflict(new Map([...texts].map(([name, text]) => [name, listNames(parseDirectives(text), 0)])));
  } catch (error) {
    if (error instanceof UnsupportedInclude) return error.message;
    throw error;
  }
}

function findConflict(directives: ReadonlyMap<string, readonly string[]>): string | undefined {
  const has = (name: string, directive: string): boolean => directives.get(name)?.includes(directive) ?? false;
  const inherited = ACCESS_DIRECTIVES.find((directive) => has(GLOBAL, directive));
  if (inherited !== undefined)
    return `move "${inherited}" to ${ALL_HOSTS}.conf, because a host's own rules would replace those in ${GLOBAL}.conf`;
  for (const name of directives.keys()) {
    if (name === GLOBAL) continue;
    const reserved = RESERVED_DIRECTIVES.find((directive) => has(name, directive));
    if (reserved !== undefined) return `"${reserved}" is set by Roster; define your own servers in ${GLOBAL}.conf`;
    const earlier = name === ALL_HOSTS ? [] : [ALL_HOSTS, ...listIncludeNames(name).slice(0, -1)];
    const allowing = has(name, 'deny') ? earlier.find((each) => has(each, 'allow')) : undefined;
    if (allowing !== undefined)
      return `"allow" in ${allowing}.conf would override "deny" in ${name}.conf, because nginx stops at the first matching rule`;
  }
  return undefined;
}

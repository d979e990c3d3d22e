/** Finds mistakes in include files that `nginx -t` accepts. */
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { readFileOrEmpty } from '../../../lib/host/read-file.ts';
import { listIncludeNames } from '../common/sites.ts';
import { ALL_HOSTS, GLOBAL, type IncludeTexts } from '../includes/include-files.ts';
import { listMatches, MAIN_FILE } from './main-file.ts';
import { parseDirectives } from './syntax.ts';

/** These would affect other hosts, or fail only once nginx reloads. */
const RESERVED_DIRECTIVES = ['listen', 'server_name'];

const NESTING_MAX = 4;

/** Follows `include`. nginx reports the files that cannot be read. */
function listDirectiveNames(text: string, depth = 0): string[] {
  return parseDirectives(text).flatMap(({ words: [name = '', pattern = ''] }) => {
    if (name !== 'include' || depth === NESTING_MAX) return name;
    const path = resolve(dirname(MAIN_FILE), pattern);
    const files = existsSync(dirname(path)) ? listMatches(path) : [];
    return [...new Set(files.flatMap((file) => listDirectiveNames(readFileOrEmpty(file), depth + 1)))];
  });
}

export function findIncludeFault(texts: IncludeTexts): string | undefined {
  const directives = new Map([...texts].map(([name, text]) => [name, listDirectiveNames(text)]));
  const has = (name: string, directive: string): boolean => directives.get(name)?.includes(directive) ?? false;
  for (const name of texts.keys()) {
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

/** Fits the generated file into the distribution's `nginx.conf`. */
import { readdirSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { type Directive, parseDirectives } from './syntax.ts';

export const MAIN_FILE = '/etc/nginx/nginx.conf';

const DEFAULT_DEST = '/etc/nginx/conf.d/zz-roster.conf';
/** Used if the main file has no suitable include, so that one has to be added. */
const OWN_DEST = '/etc/nginx/roster.d/routes.conf';
/** The destination for each include pattern. */
const DESTS: Readonly<Record<string, string>> = {
  '/etc/nginx/sites-enabled/*': '/etc/nginx/sites-enabled/zz-roster',
  '/etc/nginx/conf.d/*.conf': DEFAULT_DEST,
  '/etc/nginx/roster.d/*.conf': OWN_DEST,
};

const findHttp = (main: string): Directive | undefined =>
  parseDirectives(main).find(({ words }) => words[0] === 'http');

/** The directives that every server inherits, apart from those in included files. */
export const readHttpSettings = (main: string): string =>
  (findHttp(main)?.children ?? [])
    .flatMap(({ words, children, start, end }) => (children || words[0] === 'include' ? [] : main.slice(start, end)))
    .join('\n');

const readPattern = ({ words: [name, path = ''] }: Directive): string =>
  name === 'include' ? resolve(dirname(MAIN_FILE), path) : '';

/** An unknown directory is assumed to hold sites, unlike a single file such as `mime.types`. */
function mayDefineServers(directive: Directive): boolean {
  const pattern = readPattern(directive);
  return directive.words[0] === 'server' || (pattern.includes('*') && DESTS[pattern] === undefined);
}

/**
 * The first server of a port is its default, so the generated file must follow all hand-written servers. RHEL and its
 * derivatives define one after their last include.
 */
export function chooseDest(main: string): string {
  const directives = findHttp(main)?.children;
  if (directives === undefined) return DEFAULT_DEST;
  const patterns = directives.slice(directives.findLastIndex(mayDefineServers) + 1).map(readPattern);
  const dests = patterns.flatMap((pattern) => DESTS[pattern] ?? []);
  return dests.at(-1) ?? OWN_DEST;
}

/** Returns the main file with an include for `dest`, which may be the unchanged text. */
export function addInclude(main: string, dest: string): string {
  const http = findHttp(main);
  const isIncluded = http?.children?.some((directive) => DESTS[readPattern(directive)] === dest);
  if (dest !== OWN_DEST || http === undefined || isIncluded) return main;
  const at = http.end - 1;
  return `${main.slice(0, at)}\n    include ${dirname(dest)}/*.conf;\n${main.slice(at)}`;
}

/** Returns a main file that includes `sample` instead of `dest`. */
export function substituteSample(main: string, dest: string, sample: string): string {
  const http = findHttp(main);
  if (http === undefined) throw new Error(`found no http block in ${MAIN_FILE}`);
  const include = http.children?.find((directive) => isMatch(readPattern(directive), dest));
  const others = include === undefined ? [] : listMatches(readPattern(include)).filter((path) => path !== dest);
  const { start = http.end - 1, end = start } = include ?? {};
  const lines = [...others, sample].map((path) => `include ${JSON.stringify(path)};`);
  return `${main.slice(0, start)}${lines.join(' ')}${main.slice(end)}`;
}

function isMatch(pattern: string, path: string): boolean {
  const [prefix = '', suffix] = pattern.split('*');
  if (suffix === undefined) return pattern === path;
  // As in a shell, a leading dot must be matched explicitly.
  const isHidden = basename(path).startsWith('.') && !basename(pattern).startsWith('.');
  return !isHidden && dirname(pattern) === dirname(path) && path.startsWith(prefix) && path.endsWith(suffix);
}

/** Supports one `*` in the file's name. Throws if the directory cannot be read. */
export function listMatches(pattern: string): string[] {
  const paths = readdirSync(dirname(pattern)).map((name) => join(dirname(pattern), name));
  return paths.filter((path) => isMatch(pattern, path)).sort();
}

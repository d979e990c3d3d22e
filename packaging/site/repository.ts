/** Reads the repository. Paths are relative to its root. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** Excludes the files that Git ignores, so that a link cannot publish one. */
export const FILES: readonly string[] = execFileSync('git', ['ls-files', '-z', '-co', '--exclude-standard'], {
  cwd: ROOT,
  encoding: 'utf8',
})
  .split('\0')
  .filter((path) => path !== '' && existsSync(join(ROOT, path)));

export const readFile = (path: string): Buffer => readFileSync(join(ROOT, path));

export const listDirectory = (path: string): string[] => FILES.filter((file) => file.startsWith(`${path}/`));

export const isExternal = (href: string): boolean => /^(?:[a-z][a-z\d+.-]*:|\/\/)/i.test(href);

/** Resolves a link in the file `from` as GitHub does. Returns undefined unless its target is in the repository. */
export function resolveLink(from: string, href: string): string | undefined {
  if (isExternal(href)) return undefined;
  const target = href.replace(/[?#].*/, '').replaceAll('%20', ' ');
  if (target === '') return from;
  const path = posix.join(target.startsWith('/') ? '.' : posix.dirname(from), target).replace(/\/$/, '');
  const file = [path, posix.join(path, 'README.md')].find((candidate) => FILES.includes(candidate));
  return file ?? (listDirectory(path).length > 0 ? path : undefined);
}

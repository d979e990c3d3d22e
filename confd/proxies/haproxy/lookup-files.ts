/** The tables in which HAProxy looks up hosts and certificates. It reads them from files, along with its configuration. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';
import { groupBy } from '../../../model/grouping.ts';
import { isWildcard, toWildcard } from '../../../model/routes/route.ts';
import type { ProxySite } from '../common/sites.ts';

/** A rollback or a pending check may need an earlier file. */
const RECENT_FILES_KEPT = 10;
/** HAProxy limits a line of a certificate list to 2,048 words and 64 KiB. */
const NAMES_PER_LINE = 50;
const EXCLUSIONS_MAX = 2_000;
const EXCLUSION_CHARS_MAX = 65_000;
const HTTP2 = ' [alpn h2,http/1.1]';

/**
 * Maps each site's key to its digest, and `/KEY/PATH/` to the backend. HAProxy selects the longest matching path. `+KEY`
 * marks a site that has a certificate. A site's key comes last, because it makes HAProxy use the site's other entries.
 */
export function formatRouteMap(sites: readonly ProxySite[]): string {
  let text = '';
  for (const site of sites) {
    const { key, routesDigest, routes, certificate } = site;
    text += `${certificate && `+${key} 1\n`}${formatGuards(site)}`;
    for (const { path, upstream } of routes) text += `/${key}${path === '/' ? '' : path}/ ${upstream}\n`;
    text += `${key} ${routesDigest}\n`;
  }
  return text;
}

/**
 * `~KEY/PATH/` is looked up with the normalized path, and `=KEY/PATH/` with the raw one. A request passes if both give the
 * same result. No request can pass two guards that spell a segment differently.
 */
function formatGuards({ key, guards }: ProxySite): string {
  if (guards.length === 0) return '';
  const paths = [...new Set(['', ...guards.map(({ path }) => path)])];
  const spellings = groupBy(paths, (path) => path.toLowerCase());
  const isSatisfiable = (path: string): boolean =>
    [...`${path}/`.matchAll(/\//g)].every(({ index }) => {
      const prefix = path.slice(0, index);
      return spellings.get(prefix.toLowerCase())?.every((each) => each === prefix) ?? true;
    });
  const loose = [...spellings].map(
    ([lower, [path = '']]) => `~${key}${lower}/ ${isSatisfiable(path) ? `${path}/` : '-'}\n`,
  );
  return [...loose, ...paths.map((path) => `=${key}${path}/ ${path}/\n`)].join('');
}

/**
 * Limits each certificate to the names for which it was chosen, and offers HTTP/2 to `grpcSites`. `chosen` maps names to files in
 * `crt-base`. HAProxy prefers a wildcard with a better key type to an exact name, unless the wildcard's own line excludes that name.
 */
export function formatCertificateList(
  chosen: ReadonlyMap<string, string>,
  grpcSites: readonly Pick<ProxySite, 'host' | 'certificate'>[] = [],
): string {
  const grpc = new Map(grpcSites.flatMap(({ host, certificate }) => (certificate ? [[host, certificate]] : [])));
  const choices = new Map([...chosen, ...grpc]);
  const formatFile = (name: string): string => `${basename(choices.get(name)!)}${grpc.has(name) ? HTTP2 : ''}`;
  const lines: string[] = [];
  const all = [...choices.keys()].sort();
  const exact = all.filter((name) => !isWildcard(name));
  const covered = groupBy(exact, toWildcard);
  for (const wildcard of all.filter(isWildcard)) {
    let line = `${formatFile(wildcard)} ${wildcard}`;
    for (const name of covered.get(wildcard)?.slice(0, EXCLUSIONS_MAX) ?? [])
      if (line.length < EXCLUSION_CHARS_MAX) line += ` !${name}`;
    lines.push(`${line}\n`);
  }
  for (const [file, names] of groupBy(exact, formatFile)) {
    for (let at = 0; at < names.length; at += NAMES_PER_LINE)
      lines.push(`${file} ${names.slice(at, at + NAMES_PER_LINE).join(' ')}\n`);
  }
  return lines.join('');
}

/**
 * Returns the path for a table of the configuration `dest`. It is named after its content, so that the configuration
 * changes with it, and a restored configuration finds its own tables.
 */
export function resolveLookupFile(dest: string, text: string, extension: string): string {
  const digest = createHash('sha256').update(text).digest('hex').slice(0, 32);
  return join(dirname(dest), 'roster-tables', `${digest}.${extension}`);
}

/** Also removes old tables of the same kind, except those that `dest` refers to. */
export function writeLookupFile(dest: string, text: string, extension: string): string {
  const path = resolveLookupFile(dest, text, extension);
  if (existsSync(path)) return path;
  const directory = dirname(path);
  mkdirSync(directory, { recursive: true });
  const old = readdirSync(directory)
    .filter((name) => name.endsWith(`.${extension}`))
    .map((name) => ({ name, modifiedMs: statSync(join(directory, name)).mtimeMs }))
    .sort((a, b) => b.modifiedMs - a.modifiedMs)
    .slice(RECENT_FILES_KEPT);
  const current = old.length === 0 ? '' : readFileOrEmpty(dest, 'latin1');
  for (const { name } of old) if (!current.includes(name)) rmSync(join(directory, name), { force: true });
  replaceFileSync(path, text, 0o644);
  return path;
}

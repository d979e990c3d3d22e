/**
 * Scopes, which describe the keys that a template resource requests. A scope is a clean path ('' for all keys) and
 * includes the key with that name and all keys below it: `/web` does not include `/web-admin`.
 */
import { type ByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { cleanPath } from '../../lib/text/go-path.ts';

/**
 * `replace`: a global prefix replaces that of the resource, as in confd since 0.12. `join`: it is put in front of it.
 */
export type PrefixMode = 'replace' | 'join';

/** Normalizes a prefix or scope to `/a/b`, or '' for the root. */
export function normalPath(path: string): string {
  const clean = cleanPath(`/${path}`);
  return clean === '/' ? '' : clean;
}

export function effectivePrefix(globalPrefix: string, ownPrefix: string, mode: PrefixMode): string {
  if (mode === 'join') return normalPath(`${globalPrefix}/${ownPrefix}`);
  return normalPath(globalPrefix !== '' ? globalPrefix : ownPrefix);
}

export function inScope(scope: string, key: string): boolean {
  return scope === '' || key === scope || (key.startsWith(scope) && key[scope.length] === '/');
}

/**
 * Half-open range of keys in the store that includes all keys of its scopes, and maybe siblings such as `/web-admin`.
 */
export interface ScopeRange {
  readonly start: ByteString;
  readonly end: ByteString;
  readonly scopes: readonly string[];
}

/** '0' is the character after '/': `[/web, /web0)` includes `/web`, `/web/...`, and few others. */
export function rangeOf(scope: string, isDirectory = false): { start: ByteString; end: ByteString } {
  const path = utf8ToByteString(scope);
  return { start: isDirectory || scope === '' ? `${path}/` : path, end: `${path}0` };
}

/**
 * Returns the fewest ranges that include all scopes, in key order. Scopes inside others are dropped, and overlapping
 * ranges are merged. Of `directories`, only the keys below the path are included.
 */
export function mergeScopes(scopes: Iterable<string>, directories: ReadonlySet<string> = new Set()): ScopeRange[] {
  const all = new Set(scopes);
  const ranges = [...all]
    .filter((scope) => !isInsideAny(scope, all))
    .map((scope) => ({ ...rangeOf(scope, directories.has(scope)), scopes: [scope] }))
    .sort((a, b) => (a.start < b.start ? -1 : 1));
  const merged: { start: ByteString; end: ByteString; scopes: string[] }[] = [];
  for (const range of ranges) {
    const last = merged.at(-1);
    if (last !== undefined && range.start < last.end) {
      if (range.end > last.end) last.end = range.end;
      last.scopes.push(...range.scopes);
    } else merged.push(range);
  }
  return merged;
}

function isInsideAny(scope: string, others: ReadonlySet<string>): boolean {
  for (let at = scope.indexOf('/'); at !== -1; at = scope.indexOf('/', at + 1)) {
    if (others.has(scope.slice(0, at))) return true;
  }
  return false;
}

/** Returns those of `ranges` that have keys of `scope`. They must be in key order and must not overlap. */
export function rangesWith<T extends ScopeRange>(ranges: readonly T[], scope: string): T[] {
  const { start, end } = rangeOf(scope);
  let first = 0;
  for (let last = ranges.length; first < last; ) {
    const middle = (first + last) >>> 1;
    if (ranges[middle]!.end <= start) first = middle + 1;
    else last = middle;
  }
  const found: T[] = [];
  for (let at = first; at < ranges.length && ranges[at]!.start < end; at++) {
    if (ranges[at]!.scopes.some((held) => inScope(held, scope) || inScope(scope, held))) found.push(ranges[at]!);
  }
  return found;
}

/**
 * Scopes describe the keys that a template resource requests. A scope is a normalized path ('' for all keys) that
 * covers the key with that name and all keys under it: `/web` does not cover `/web-admin`.
 */
import type { RequestRange } from '../../client/kv/key.ts';
import { type ByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { cleanPath } from '../../lib/text/go-path.ts';

/**
 * `replace`: a global prefix replaces the resource's prefix, as in confd since 0.12. `join`: the global prefix is
 * prepended to it.
 */
export type PrefixMode = 'replace' | 'join';

/** Normalizes a prefix or scope to `/a/b`, or '' for the root. */
export function normalizePath(path: string): string {
  const clean = cleanPath(`/${path}`);
  return clean === '/' ? '' : clean;
}

export function resolveEffectivePrefix(globalPrefix: string, ownPrefix: string, mode: PrefixMode): string {
  if (mode === 'join') return normalizePath(`${globalPrefix}/${ownPrefix}`);
  return normalizePath(globalPrefix !== '' ? globalPrefix : ownPrefix);
}

export function inScope(scope: string, key: string): boolean {
  return scope === '' || key === scope || (key.startsWith(scope) && key[scope.length] === '/');
}

/** A half-open key range that covers all keys in its scopes, and possibly siblings such as `/web-admin`. */
export interface ScopeRange {
  readonly start: ByteString;
  readonly end: ByteString;
  readonly scopes: readonly string[];
  /** Requested without their descendants. */
  readonly singleKeys: readonly string[];
}

export function coversKey({ scopes, singleKeys }: ScopeRange, key: string): boolean {
  return scopes.some((scope) => inScope(scope, key)) || singleKeys.includes(key);
}

/** '0' is the character after '/', so `[/web, /web0)` covers `/web`, `/web/...` and little else. */
export function scopeToRange(scope: string, isDirectory = false): { start: ByteString; end: ByteString } {
  const path = utf8ToByteString(scope);
  return { start: isDirectory || scope === '' ? `${path}/` : path, end: `${path}0` };
}

export function singleKeyToRange(key: string): { start: ByteString; end: ByteString } {
  const start = utf8ToByteString(key);
  return { start, end: `${start}\0` };
}

/** A permission on a single key does not cover the equivalent range. */
export function toKeyRange({ start, end }: Pick<ScopeRange, 'start' | 'end'>): RequestRange {
  return { key: start, range_end: end === `${start}\0` ? '' : end };
}

/**
 * Returns the smallest set of ranges that covers all scopes, in key order. Nested scopes are dropped and overlapping
 * ranges are merged. For scopes in `directories`, only the keys under the path are covered.
 */
export function mergeScopes(
  scopes: Iterable<string>,
  directories: ReadonlySet<string> = new Set(),
  singleKeys: Iterable<string> = [],
): ScopeRange[] {
  const all = new Set(scopes);
  const listOutermost = (paths: Iterable<string>) => [...new Set(paths)].filter((path) => !isInsideAny(path, all));
  const merged: { start: ByteString; end: ByteString; scopes: string[]; singleKeys: string[] }[] = [];
  const ranges: typeof merged = [
    ...listOutermost(all).map((scope) => ({
      ...scopeToRange(scope, directories.has(scope)),
      scopes: [scope],
      singleKeys: [],
    })),
    ...listOutermost(singleKeys).map((key) => ({ ...singleKeyToRange(key), scopes: [], singleKeys: [key] })),
  ].sort((a, b) => (a.start < b.start ? -1 : 1));
  for (const range of ranges) {
    const last = merged.at(-1);
    if (last !== undefined && range.start < last.end) {
      if (range.end > last.end) last.end = range.end;
      last.scopes.push(...range.scopes);
      last.singleKeys.push(...range.singleKeys);
    } else merged.push(range);
  }
  return merged;
}

/** Takes time in proportion to the depth of the key, rather than to the number of scopes. */
export function inAnyScope(scopes: ReadonlySet<string>, key: string): boolean {
  return scopes.has('') || scopes.has(key) || isInsideAny(key, scopes);
}

function isInsideAny(scope: string, others: ReadonlySet<string>): boolean {
  for (let at = scope.indexOf('/'); at !== -1; at = scope.indexOf('/', at + 1)) {
    if (others.has(scope.slice(0, at))) return true;
  }
  return false;
}

/** Returns the ranges that contain keys in `scope`. `ranges` must be sorted by key and must not overlap. */
export function findRangesForScope<T extends ScopeRange>(ranges: readonly T[], scope: string): T[] {
  const { start, end } = scopeToRange(scope);
  let first = 0;
  for (let last = ranges.length; first < last;) {
    const middle = (first + last) >>> 1;
    if (ranges[middle]!.end <= start) first = middle + 1;
    else last = middle;
  }
  const found: T[] = [];
  for (let at = first; at < ranges.length && ranges[at]!.start < end; at++) {
    const range = ranges[at]!;
    const isInside = (path: string): boolean => inScope(scope, path);
    if (coversKey(range, scope) || range.scopes.some(isInside) || range.singleKeys.some(isInside)) found.push(range);
  }
  return found;
}

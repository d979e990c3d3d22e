/**
 * Go's path functions (Clean, Base, Dir) and string ordering, as used by confd templates. Go compares bytes, which for
 * UTF-8 is code point order.
 */
import { posix } from 'node:path';

/** Go's path.Clean: the shortest equivalent path without a trailing slash; `.` for the empty path. */
export function cleanPath(path: string): string {
  const normal = posix.normalize(path);
  return normal.length > 1 && normal.endsWith('/') ? normal.slice(0, -1) : normal;
}

/** Go's path.Base: the last element, without trailing slashes; `.` for '' and `/` for slashes only. */
export function basePath(path: string): string {
  if (path === '') return '.';
  let end = path.length;
  while (end > 0 && path[end - 1] === '/') end--;
  if (end === 0) return '/';
  return path.slice(path.lastIndexOf('/', end - 1) + 1, end);
}

/** Go's path.Dir: everything before the last slash, cleaned (`/a/b/` gives `/a/b`). */
export function dirPath(path: string): string {
  return cleanPath(path.slice(0, path.lastIndexOf('/') + 1));
}

/** Ranks a UTF-16 unit: surrogates (code points above U+FFFF) sort after all other units, as they do in UTF-8. */
function rankCodeUnit(unit: number): number {
  if (unit < 0xd800) return unit;
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}

/** Compares two strings by code point, like Go's `sort.Strings` for UTF-8. */
export function compareText(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const x = a.charCodeAt(i);
    const y = b.charCodeAt(i);
    if (x !== y) return rankCodeUnit(x) - rankCodeUnit(y);
  }
  return a.length - b.length;
}

/**
 * Sorts strings in place by code point. Sorting by UTF-16 unit is much faster, and gives the same order if all units
 * are below U+D800.
 */
export function sortText(texts: string[]): string[] {
  return texts.some((text) => /[\ud800-\uffff]/.test(text)) ? texts.sort(compareText) : texts.sort();
}

/**
 * The part of a configuration that an instance reads, as keys and directories (which end with a slash). Undefined stands
 * for the whole configuration, which is also assumed of an instance that does not say.
 */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';

export type ReadPaths = readonly string[] | undefined;

/** Limit on the entries in one report. An instance that reads more counts as reading everything. */
export const READS_MAX = 100;

const contains = (path: string, key: string): boolean =>
  path.endsWith('/') ? `${key}/`.startsWith(path) : key === path;

/** Omits the paths outside `prefix`, which are no business of that configuration's readers. */
export function selectReads(paths: ReadPaths, prefix: string): ReadPaths {
  if (paths === undefined || paths.some((path) => path.endsWith('/') && prefix.startsWith(path))) return undefined;
  const own = [...new Set(paths.filter((path) => path.startsWith(prefix)))];
  return own.length > READS_MAX ? undefined : own.sort();
}

export const mergeReads = (a: ReadPaths, b: ReadPaths): ReadPaths => a && b && [...new Set([...a, ...b])];

export function readsAnyKey(reads: ReadPaths, keys: readonly ByteText[]): boolean {
  if (reads === undefined) return keys.length > 0;
  return reads.map(encodeUtf8).some((path) => keys.some((key) => contains(path, key)));
}

export function readsUnder(reads: ReadPaths, prefix: ByteText): boolean {
  return reads?.map(encodeUtf8).some((path) => path.startsWith(prefix) || contains(path, prefix)) ?? true;
}

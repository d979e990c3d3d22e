/**
 * Converts permissions between v2 and v3 roles. The pattern `/a` matches one key, and `/a*` matches all keys with that
 * prefix. v3 ranges that are not prefixes have no v2 equivalent and are omitted.
 */
import { byteStringToUtf8, prefixEnd, utf8ToByteString } from '../../../core/util/bytes.ts';
import { type Permission, PermissionType } from '../../../core/wire/messages.ts';

const { READ, WRITE, READWRITE } = PermissionType.values;

/** Both lists are sorted. */
export interface Patterns {
  readonly read: readonly string[];
  readonly write: readonly string[];
}

export const NO_PATTERNS: Patterns = { read: [], write: [] };
/** Shown for the root role. */
export const ROOT_PATTERNS: Patterns = { read: ['/*'], write: ['/*'] };

export function toPatterns(permissions: readonly Permission[]): Patterns {
  const read: string[] = [];
  const write: string[] = [];
  for (const { permType, key, range_end } of permissions) {
    const pattern = range_end === '' ? key : range_end === prefixEnd(key) ? `${key}*` : undefined;
    if (pattern === undefined) continue;
    const text = byteStringToUtf8(pattern);
    if (permType === READ || permType === READWRITE) read.push(text);
    if (permType === WRITE || permType === READWRITE) write.push(text);
  }
  return { read: read.sort(), write: write.sort() };
}

/** Returns undefined if `pattern` is invalid. A bare `*` matches every node. */
export function parsePattern(pattern: string): Pick<Permission, 'key' | 'range_end'> | undefined {
  const normalized = pattern === '*' ? '/*' : pattern;
  if (!normalized.startsWith('/')) return undefined;
  const key = utf8ToByteString(normalized.endsWith('*') ? normalized.slice(0, -1) : normalized);
  return { key, range_end: normalized.endsWith('*') ? prefixEnd(key) : '' };
}

/** Returns the v3 permission type that a role needs for `pattern`, or undefined if it needs no permission. */
export function resolvePermissionType(pattern: string, { read, write }: Patterns): number | undefined {
  const reads = read.includes(pattern);
  const writes = write.includes(pattern);
  if (reads) return writes ? READWRITE : READ;
  return writes ? WRITE : undefined;
}

/** The user's permissions, used to hide actions that the server would reject. */
import { computed } from '@preact/signals';
import { type Bytes, prefixEnd } from './bytes.ts';
import { mayChange, session, type WireKeyRange } from './session.ts';

/** The keys from `from` up to, but not including, `to`. An undefined `to` means unbounded. */
export interface PermissionRange {
  readonly from: Bytes;
  readonly to: Bytes | undefined;
  /** The prefix that matches exactly this range, or undefined if there is none. `''` matches all keys. */
  readonly prefix: Bytes | undefined;
}

const getRangeEnd = (prefix: Bytes): Bytes | undefined => {
  const end = prefixEnd(prefix);
  return end === '\0' ? undefined : end;
};

function decodeKeyRange([first, last]: WireKeyRange): PermissionRange {
  // Keys are never empty, so both '' and '\0' mean the start of the keyspace.
  const from = atob(first) === '\0' ? '' : atob(first);
  const to = last === null ? undefined : atob(last);
  return { from, to, prefix: getRangeEnd(from) === to ? from : undefined };
}

/** The ranges that the user can read, in ascending order. They are neither adjacent nor overlapping. */
export const readableRanges = computed(() => (session.value?.reads ?? []).map(decodeKeyRange));
/** The ranges that the user can write from this console. */
export const writableRanges = computed(() => (mayChange() ? (session.value?.writes ?? []).map(decodeKeyRange) : []));

const covers = (ranges: readonly PermissionRange[], from: Bytes, to: Bytes | undefined): boolean =>
  ranges.some((range) => range.from <= from && (range.to === undefined || (to !== undefined && to <= range.to)));

/** Whether the user can read all keys under `prefix`. */
export const mayRead = (prefix: Bytes): boolean => covers(readableRanges.value, prefix, getRangeEnd(prefix));
export const mayReadKey = (key: Bytes): boolean => covers(readableRanges.value, key, `${key}\0`);
/** Returns the prefixes at or under `prefix` that the user can read. */
export const listReadablePrefixes = (prefix: Bytes): Bytes[] =>
  mayRead(prefix)
    ? [prefix]
    : readableRanges.value.flatMap((range) => (range.prefix?.startsWith(prefix) ? range.prefix : []));
/** Whether the user can write all keys under `prefix`. */
export const mayWrite = (prefix: Bytes): boolean => covers(writableRanges.value, prefix, getRangeEnd(prefix));
export const mayWriteKey = (key: Bytes): boolean => covers(writableRanges.value, key, `${key}\0`);
/** Root access is required to manage users, members, snapshots, and compaction. */
export const isRoot = (): boolean => session.value?.root === true;

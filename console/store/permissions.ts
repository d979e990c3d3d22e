/** What the store allows the user, so that the page offers nothing that would be refused. */
import { computed } from '@preact/signals';
import { type Bytes, prefixEnd } from './bytes.ts';
import { mayChange, session, type WireKeyRange } from './session.ts';

/** Keys from `from` on, up to `to`; undefined: there is no end. */
export interface KeyRange {
  readonly from: Bytes;
  readonly to: Bytes | undefined;
  /** What all keys of the range begin with, and no others; undefined if there is no such text. `''`: all keys. */
  readonly prefix: Bytes | undefined;
}

const endOf = (prefix: Bytes): Bytes | undefined => {
  const end = prefixEnd(prefix);
  return end === '\0' ? undefined : end;
};

function rangeOf([first, last]: WireKeyRange): KeyRange {
  // No key is empty, so the two lowest ones both stand for the beginning.
  const from = atob(first) === '\0' ? '' : atob(first);
  const to = last === null ? undefined : atob(last);
  return { from, to, prefix: endOf(from) === to ? from : undefined };
}

/** What the user may read, in ascending order. Ranges neither touch nor overlap. */
export const readable = computed(() => (session.value?.reads ?? []).map(rangeOf));
/** What the user may change here. */
export const writable = computed(() => (mayChange() ? (session.value?.writes ?? []).map(rangeOf) : []));

const covers = (ranges: readonly KeyRange[], from: Bytes, to: Bytes | undefined): boolean =>
  ranges.some((range) => range.from <= from && (range.to === undefined || (to !== undefined && to <= range.to)));

/** Whether the user may read all keys that begin with `prefix`. */
export const mayRead = (prefix: Bytes): boolean => covers(readable.value, prefix, endOf(prefix));
export const mayReadKey = (key: Bytes): boolean => covers(readable.value, key, `${key}\0`);
/** The prefixes at or under `prefix` that the user may read. */
export const listReadable = (prefix: Bytes): Bytes[] =>
  mayRead(prefix)
    ? [prefix]
    : readable.value.flatMap((range) => (range.prefix?.startsWith(prefix) ? range.prefix : []));
/** Whether the user may change all keys that begin with `prefix`. */
export const mayWrite = (prefix: Bytes): boolean => covers(writable.value, prefix, endOf(prefix));
export const mayWriteKey = (key: Bytes): boolean => covers(writable.value, key, `${key}\0`);
/** Users, members, snapshots and compaction. */
export const isRoot = (): boolean => session.value?.root === true;

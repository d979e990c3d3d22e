/** Fits more writes into one transaction than `--max-txn-ops` allows in a list. */

/** The default limit, in Roster and etcd, on the conditions of a transaction and on its writes. */
export const OPERATIONS_MAX = 128;

export function splitEvery<T>(items: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) => items.slice(i * size, (i + 1) * size));
}

/**
 * Every nested transaction may use what the longest list of its parent leaves of the limit, so 64 groups of 64 writes
 * fit. `nest` wraps a group in a transaction without conditions.
 */
export function nestWrites<T>(writes: T[], conditions: number, nest: (group: T[]) => T): T[] {
  const size = OPERATIONS_MAX - Math.max(conditions, OPERATIONS_MAX / 2);
  return writes.length <= OPERATIONS_MAX || size < 1 ? writes : splitEvery(writes, size).map(nest);
}

/** Uses nesting to fit more writes into one transaction than `--max-txn-ops` allows in a single list. */

/** The default limit in Roster and etcd on a transaction's conditions, and on its writes. */
export const OPERATIONS_MAX = 128;

export function splitIntoChunks<T>(items: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) => items.slice(i * size, (i + 1) * size));
}

/**
 * Each nested transaction may use the limit minus the length of its parent's longest list, so 64 groups of 64 writes
 * fit. `nest` wraps a group in an unconditional transaction.
 */
export function nestWrites<T>(writes: T[], conditions: number, nest: (group: T[]) => T): T[] {
  const size = OPERATIONS_MAX - Math.max(conditions, OPERATIONS_MAX / 2);
  return writes.length <= OPERATIONS_MAX || size < 1 ? writes : splitIntoChunks(writes, size).map(nest);
}

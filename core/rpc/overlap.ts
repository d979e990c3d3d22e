/**
 * Detects operation lists that modify a key twice: two puts, or a put and a delete. The rule matches etcd's exactly,
 * including two loopholes that clients rely on: open-ended ("from key") deletes are ignored, and puts in a nested
 * transaction are not checked against deletes in a later sibling transaction.
 */
import type { ByteString } from '../util/bytes.ts';
import type { RequestOp } from '../wire/messages.ts';

/** The changes in one list of operations. */
interface TxnLevel {
  puts: ByteString[];
  /** Half-open ranges; open-ended deletes are left out. */
  deletes: { from: ByteString; to: ByteString }[];
  /** The branches of each nested transaction, of which only one will run. */
  nested: [TxnLevel, TxnLevel][];
  /** The number of changes in this level, nested ones included. */
  weight: number;
}

/**
 * Returns true if a key would be modified twice. Assumes that each operation is valid on its own and that the nesting
 * depth is bounded.
 */
export function hasOverlappingChanges(ops: readonly RequestOp[]): boolean {
  const keys: ByteString[] = [];
  const level = buildTxnLevel(ops, keys);
  if (keys.length === 0) return false;
  if (level.weight === keys.length && level.nested.length === 0) return new Set(keys).size < keys.length;
  return new OverlapCheck(keys).walk(level);
}

function buildTxnLevel(ops: readonly RequestOp[], keys: ByteString[]): TxnLevel {
  const level: TxnLevel = { puts: [], deletes: [], nested: [], weight: 0 };
  for (const { request_put: put, request_delete_range: remove, request_txn: txn } of ops) {
    if (put !== undefined) {
      level.puts.push(put.key);
      keys.push(put.key);
    } else if (remove !== undefined) {
      const { key, range_end: end } = remove;
      if (end === '') level.deletes.push({ from: key, to: `${key}\0` });
      else if (key < end) level.deletes.push({ from: key, to: end });
    } else if (txn !== undefined) {
      const branches: [TxnLevel, TxnLevel] = [buildTxnLevel(txn.success, keys), buildTxnLevel(txn.failure, keys)];
      level.nested.push(branches);
      level.weight += branches[0].weight + branches[1].weight;
    }
  }
  level.weight += level.puts.length + level.deletes.length;
  return level;
}

/** A recorded change, as an index range into the sorted list of all put keys. */
interface Change {
  put: boolean;
  first: number;
  /** Exclusive. */
  end: number;
}

/**
 * Walks the tree so that each put is checked against exactly the changes that it must not overlap: first the deletes at
 * its own level and nested levels, then the puts at its own level. While walking one branch of a nested transaction,
 * the other branch's changes are hidden. Always hiding the smaller branch means that each change is toggled at most
 * O(log n) times.
 */
class OverlapCheck {
  readonly #keys: ByteString[];
  /** Number of visible puts of each key. */
  readonly #putCounts: Int32Array;
  /** Fenwick tree over differences: the number of visible deletes that cover each key. */
  readonly #deleteCoverage: Int32Array;
  readonly #changes: Change[] = [];

  constructor(keys: readonly ByteString[]) {
    this.#keys = [...new Set(keys)].sort();
    this.#putCounts = new Int32Array(this.#keys.length);
    this.#deleteCoverage = new Int32Array(this.#keys.length + 2);
  }

  /** Returns true as soon as it finds a key that is modified twice. */
  walk(level: TxnLevel): boolean {
    for (const { from, to } of level.deletes) {
      this.#record({ put: false, first: this.#lowerBound(from), end: this.#lowerBound(to) });
    }
    for (const branches of level.nested) if (this.#walkNested(branches)) return true;
    for (const key of level.puts) {
      const first = this.#lowerBound(key);
      if (this.#putCounts[first]! > 0 || this.#countCoveringDeletes(first) > 0) return true;
      this.#record({ put: true, first, end: first + 1 });
    }
    return false;
  }

  #walkNested([success, failure]: [TxnLevel, TxnLevel]): boolean {
    const [light, heavy] = success.weight <= failure.weight ? [success, failure] : [failure, success];
    const start = this.#changes.length;
    if (this.walk(light)) return true;
    const end = this.#changes.length;
    for (let i = start; i < end; i++) this.#adjustVisibility(this.#changes[i]!, -1);
    if (this.walk(heavy)) return true;
    for (let i = start; i < end; i++) this.#adjustVisibility(this.#changes[i]!, 1);
    return false;
  }

  #record(change: Change): void {
    this.#changes.push(change);
    this.#adjustVisibility(change, 1);
  }

  /** Makes a change visible (1) or hides it (-1). */
  #adjustVisibility({ put, first, end }: Change, delta: 1 | -1): void {
    if (put) this.#putCounts[first]! += delta;
    else if (first < end) {
      this.#addCoverageFrom(first, delta);
      this.#addCoverageFrom(end, -delta);
    }
  }

  #addCoverageFrom(index: number, delta: number): void {
    for (let i = index + 1; i < this.#deleteCoverage.length; i += i & -i) this.#deleteCoverage[i]! += delta;
  }

  #countCoveringDeletes(index: number): number {
    let sum = 0;
    for (let i = index + 1; i > 0; i -= i & -i) sum += this.#deleteCoverage[i]!;
    return sum;
  }

  /** The position of the first key that is not less than `key`. */
  #lowerBound(key: ByteString): number {
    let low = 0;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Evaluates a transaction's compares against the state before the transaction. */
import type { KvReader } from '../mvcc/kv-store.ts';
import { compareBytes, EMPTY_BYTES } from '../util/bytes.ts';
import { type Compare, CompareResult, CompareTarget, type KeyValue } from '../wire/messages.ts';

const { VERSION, CREATE, MOD, VALUE, LEASE } = CompareTarget.values;
const { EQUAL, GREATER, LESS, NOT_EQUAL } = CompareResult.values;

/** Whether all `compares` are true. An empty list is true. */
export function evaluateCompares(reader: KvReader, compares: readonly Compare[]): boolean {
  for (const compare of compares) if (!evaluateCompare(reader, compare)) return false;
  return true;
}

/** The key-value fields that a compare can target. All are zero for a missing key. */
type CompareFields = Pick<KeyValue, 'version' | 'create_revision' | 'mod_revision' | 'value' | 'lease'>;

const MISSING_KEY_FIELDS: CompareFields = {
  version: 0,
  create_revision: 0,
  mod_revision: 0,
  value: EMPTY_BYTES,
  lease: 0n,
};

function evaluateCompare(reader: KvReader, compare: Compare): boolean {
  const { target } = compare;
  if (compare.range_end === '' && (target === VERSION || target === CREATE || target === MOD)) {
    // Fast path for nearly every transaction: the index alone is enough.
    const meta = reader.meta(compare.key);
    const number = meta === undefined ? 0 : getTargetNumber(meta, target);
    return satisfiesOperator(compare.result, number - getOperandNumber(compare));
  }
  const result = reader.range(compare.key, compare.range_end);
  if (typeof result === 'string') return false;
  // A missing value would look like an empty one, so comparing the value of a missing key always fails.
  if (result.kvs.length === 0)
    return target !== VALUE && satisfiesOperator(compare.result, compareToOperand(compare, MISSING_KEY_FIELDS));
  for (const kv of result.kvs) if (!satisfiesOperator(compare.result, compareToOperand(compare, kv))) return false;
  return true;
}

function getTargetNumber(kv: Omit<CompareFields, 'value' | 'lease'>, target: number): number {
  if (target === VERSION) return kv.version;
  return target === CREATE ? kv.create_revision : kv.mod_revision;
}

/** The right-hand side of the compare. A value given for another target is ignored. */
function getOperandNumber(compare: Compare): number {
  if (compare.target === VERSION) return compare.version ?? 0;
  return (compare.target === CREATE ? compare.create_revision : compare.mod_revision) ?? 0;
}

/**
 * Returns a negative number, 0, or a positive number if the target field is less than, equal to, or greater than the
 * compare's operand. Returns 0 for an unknown target.
 */
function compareToOperand(compare: Compare, kv: CompareFields): number {
  switch (compare.target) {
    case VALUE:
      return compareBytes(kv.value, compare.value ?? EMPTY_BYTES);
    case LEASE: {
      const lease = compare.lease ?? 0n;
      if (kv.lease === lease) return 0;
      return kv.lease < lease ? -1 : 1;
    }
    case VERSION:
    case CREATE:
    case MOD:
      return getTargetNumber(kv, compare.target) - getOperandNumber(compare);
    default:
      return 0;
  }
}

/** An unknown operator evaluates to true, as in etcd. */
function satisfiesOperator(result: number, order: number): boolean {
  switch (result) {
    case EQUAL:
      return order === 0;
    case NOT_EQUAL:
      return order !== 0;
    case GREATER:
      return order > 0;
    case LESS:
      return order < 0;
    default:
      return true;
  }
}

/**
 * Generates random operations on a small set of keys so that they interact. Most are valid, but every error can occur.
 */
import * as fc from 'fast-check';
import type * as m from '../../../core/wire/messages.ts';
import {
  LEASE_IDS,
  type LeaseRef,
  type Operation,
  type RevisionRef,
  type Symbolic,
  type UnaryOperation,
  WATCH_STREAMS,
} from './operations.ts';

const KEYS = ['a', 'b', 'ab', 'a\0', 'c/1', 'c/2', 'c/\xff', '\0', '\xff', '\xff\xff\x80'];
const RANGE_ENDS = [...KEYS, 'c0', 'd', '\0\0'];
const VALUES = ['', '1', '2', '10', '\0\xfe', 'longer'].map((text) => new Uint8Array(Buffer.from(text, 'latin1')));
/** One size exceeds the request limit once the envelope is added, and the other exceeds the transport limit. */
const OVERSIZED_VALUE_SIZES = [1_572_864, 2_200_000];
/** Three values of this size force a watch response to be split. */
const LARGE_VALUE_BYTES = 900_000;

const weightedChoice = <T>(weight: number, common: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> =>
  fc.oneof({ weight, arbitrary: common }, { weight: 1, arbitrary: rare });
/** Mostly false. */
const flag = (weight = 4): fc.Arbitrary<boolean> => weightedChoice(weight, fc.constant(false), fc.constant(true));

const key = weightedChoice(40, fc.constantFrom(...KEYS), fc.constant(''));
const rangeEnd = fc.oneof(
  { weight: 4, arbitrary: fc.constant('') },
  { weight: 3, arbitrary: fc.constant('\0') },
  { weight: 5, arbitrary: fc.constantFrom(...RANGE_ENDS) },
);
const value = fc.oneof(
  { weight: 300, arbitrary: fc.constantFrom(...VALUES) },
  { weight: 2, arbitrary: fc.constant({ fill: LARGE_VALUE_BYTES }) },
  { weight: 1, arbitrary: fc.constantFrom(...OVERSIZED_VALUE_SIZES.map((fill) => ({ fill }))) },
);
const smallValue = fc.constantFrom(...VALUES);

const revision: fc.Arbitrary<RevisionRef> = weightedChoice(
  30,
  fc.record({
    revisionOf: fc.constantFrom('zero', 'start', 'compacted', 'current', 'current'),
    plus: fc.integer({ min: -4, max: 2 }),
  }),
  fc.record({
    revisionOf: fc.constant('zero'),
    plus: fc.constantFrom(Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER),
  }),
);
const optionalRevision = weightedChoice(2, fc.constant(0 as number | RevisionRef), revision);
const leaseRef: fc.Arbitrary<LeaseRef> = fc.record({ leaseIn: fc.nat({ max: LEASE_IDS.length - 1 }) });
const optionalLease = weightedChoice(2, fc.constant(0n as bigint | LeaseRef), leaseRef);
/** Only leases with a fixed ID, because server-assigned IDs compare differently on each server. */
const comparableLease = weightedChoice(
  2,
  fc.constant(0n as bigint | LeaseRef),
  fc.record({ leaseIn: fc.constantFrom(...LEASE_IDS.flatMap((id, slot) => (id === 0n ? [] : [slot]))) }),
);

const range: fc.Arbitrary<Symbolic<m.RangeRequest>> = fc.record({
  key,
  range_end: rangeEnd,
  limit: weightedChoice(1, fc.constant(0), fc.constantFrom(-1, 1, 2, 3, 100)),
  revision: weightedChoice(3, fc.constant(0 as number | RevisionRef), revision),
  sort_order: fc.constantFrom(0, 0, 1, 2),
  sort_target: fc.constantFrom(0, 0, 1, 2, 3, 4),
  serializable: flag(),
  keys_only: flag(),
  count_only: flag(8),
  min_mod_revision: weightedChoice(8, fc.constant(0 as number | RevisionRef), revision),
  max_mod_revision: weightedChoice(8, fc.constant(0 as number | RevisionRef), revision),
  min_create_revision: weightedChoice(8, fc.constant(0 as number | RevisionRef), revision),
  max_create_revision: weightedChoice(8, fc.constant(0 as number | RevisionRef), revision),
});

/**
 * A range with an invalid sort order. Not used in transactions, where the servers would apply different writes (see
 * differences.ts).
 */
const invalidSortRange: fc.Arbitrary<Symbolic<m.RangeRequest>> = fc
  .record({ range, order: fc.constantFrom(-1, 3) })
  .map(({ range: request, order }) => ({ ...request, sort_order: order, sort_target: 0 }));

const put = (values: fc.Arbitrary<Uint8Array | { fill: number }>): fc.Arbitrary<Symbolic<m.PutRequest>> =>
  fc.record({
    key,
    value: values,
    lease: optionalLease,
    prev_kv: flag(2),
    ignore_value: flag(6),
    ignore_lease: flag(6),
  });

const deleteRange: fc.Arbitrary<Symbolic<m.DeleteRangeRequest>> = fc.record({
  key,
  range_end: rangeEnd,
  prev_kv: flag(2),
});

const compare: fc.Arbitrary<Symbolic<m.Compare>> = fc
  .record({
    result: weightedChoice(60, fc.constantFrom(0, 1, 2, 3), fc.constantFrom(-1, 4)),
    target: weightedChoice(60, fc.constantFrom(0, 1, 2, 3, 4), fc.constant(5)),
    key,
    range_end: weightedChoice(2, fc.constant(''), rangeEnd),
    right: fc.oneof(
      fc.record({ version: fc.integer({ min: -1, max: 4 }) }),
      fc.record({ create_revision: optionalRevision }),
      fc.record({ mod_revision: optionalRevision }),
      fc.record({ value: smallValue }),
      fc.record({ lease: comparableLease }),
      fc.constant({}),
    ),
    matching: flag(3),
  })
  .map(({ right, matching, target, ...rest }) => {
    const [name] = Object.keys(right);
    const matchingTarget = ['version', 'create_revision', 'mod_revision', 'value', 'lease'].indexOf(name ?? '');
    // A value for a different target is valid and treated as zero. Usually the target and value match.
    return {
      ...rest,
      target: matching || matchingTarget < 0 ? target : matchingTarget,
      ...right,
    } as Symbolic<m.Compare>;
  });

const OP_NESTING_MAX = 2;

function requestOp(depth: number): fc.Arbitrary<Symbolic<m.RequestOp>> {
  return fc.oneof(
    { weight: 20, arbitrary: fc.record({ request_range: range }) },
    { weight: 32, arbitrary: fc.record({ request_put: put(smallValue) }) },
    { weight: 16, arbitrary: fc.record({ request_delete_range: deleteRange }) },
    ...(depth === 0 ? [] : [{ weight: 12, arbitrary: fc.record({ request_txn: txnTree(depth - 1) }) }]),
    // An empty operation.
    ...(depth === OP_NESTING_MAX ? [{ weight: 1, arbitrary: fc.constant({}) }] : []),
  );
}

function txnTree(depth: number): fc.Arbitrary<Symbolic<m.TxnRequest>> {
  const ops = fc.array(requestOp(depth), { maxLength: 4 });
  return fc.record({ compare: fc.array(compare, { maxLength: 2 }), success: ops, failure: ops });
}

/** A transaction with one list at or just above the length limit. */
const longTxn: fc.Arbitrary<Symbolic<m.TxnRequest>> = fc
  .record({ txn: txnTree(1), length: fc.constantFrom(8, 9), list: fc.constantFrom('compare', 'success', 'failure') })
  .map(({ txn, length, list }) => {
    const filler =
      list === 'compare' ? { key: 'a' } : { request_range: { key: 'a', serializable: true, range_end: '\0' } };
    return { ...txn, [list]: Array.from({ length }, () => filler) };
  });

/**
 * etcd panics when an operation fails in the middle of a transaction that writes. A put with `ignore_value` or
 * `ignore_lease` fails after an open-ended delete, so such transactions are sent without these flags.
 */
function avoidEtcdPanic(txn: Symbolic<m.TxnRequest>): Symbolic<m.TxnRequest> {
  return hasOpenDelete(txn) ? withoutIgnoreFlags(txn) : txn;
}

function listOps(txn: Symbolic<m.TxnRequest>): Symbolic<m.RequestOp>[] {
  return [...(txn.success ?? []), ...(txn.failure ?? [])];
}

function hasOpenDelete(txn: Symbolic<m.TxnRequest>): boolean {
  return listOps(txn).some(
    ({ request_delete_range: remove, request_txn: inner }) =>
      remove?.range_end === '\0' || (inner !== undefined && hasOpenDelete(inner)),
  );
}

function withoutIgnoreFlags(txn: Symbolic<m.TxnRequest>): Symbolic<m.TxnRequest> {
  const strip = (op: Symbolic<m.RequestOp>): Symbolic<m.RequestOp> => {
    if (op.request_txn !== undefined) return { request_txn: withoutIgnoreFlags(op.request_txn) };
    if (op.request_put === undefined) return op;
    return { request_put: { ...op.request_put, ignore_value: false, ignore_lease: false } };
  };
  return { ...txn, success: (txn.success ?? []).map(strip), failure: (txn.failure ?? []).map(strip) };
}

const compactRevision: fc.Arbitrary<RevisionRef> = fc.oneof(
  fc.record({ revisionOf: fc.constant('current' as const), plus: fc.integer({ min: -6, max: 1 }) }),
  fc.record({ revisionOf: fc.constant('compacted' as const), plus: fc.integer({ min: -1, max: 2 }) }),
  fc.record({ revisionOf: fc.constant('zero' as const), plus: fc.integer({ min: -1, max: 1 }) }),
);

const ttlSeconds = fc.oneof(
  { weight: 6, arbitrary: fc.bigInt({ min: 600n, max: 1000n }) },
  {
    weight: 2,
    arbitrary: fc.constantFrom(-(2n ** 63n), -1n, 0n, 1n, 2n, 3n, 9_000_000_000n, 9_000_000_001n, 2n ** 63n - 1n),
  },
);

const LEASE_SLOT = fc.nat({ max: LEASE_IDS.length - 1 });
const leaseId = weightedChoice(12, leaseRef as fc.Arbitrary<bigint | LeaseRef>, fc.constant(0n));

/** All unary operations. */
export const unaryOperation: fc.Arbitrary<UnaryOperation> = fc.oneof(
  {
    weight: 18,
    arbitrary: fc.record({ op: fc.constant('range' as const), request: weightedChoice(80, range, invalidSortRange) }),
  },
  { weight: 20, arbitrary: fc.record({ op: fc.constant('put' as const), request: put(value) }) },
  { weight: 7, arbitrary: fc.record({ op: fc.constant('deleteRange' as const), request: deleteRange }) },
  {
    weight: 20,
    arbitrary: fc.record({
      op: fc.constant('txn' as const),
      request: weightedChoice(15, txnTree(OP_NESTING_MAX), longTxn).map(avoidEtcdPanic),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      op: fc.constant('compact' as const),
      request: fc.record({ revision: compactRevision, physical: fc.boolean() }),
    }),
  },
  { weight: 10, arbitrary: fc.record({ op: fc.constant('leaseGrant' as const), slot: LEASE_SLOT, ttlSeconds }) },
  {
    weight: 2,
    arbitrary: fc.record({ op: fc.constant('leaseRevoke' as const), request: fc.record({ ID: leaseId }) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      op: fc.constant('leaseTimeToLive' as const),
      request: fc.record({ ID: leaseId, keys: fc.boolean() }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ op: fc.constant('leaseLeases' as const) }) },
);

const stream = fc.nat({ max: WATCH_STREAMS - 1 });

export const watchRequest: fc.Arbitrary<Symbolic<m.WatchCreateRequest>> = fc.record({
  key: weightedChoice(8, fc.constantFrom(...KEYS), fc.constant('')),
  range_end: rangeEnd,
  start_revision: optionalRevision,
  progress_notify: flag(),
  filters: fc.array(weightedChoice(10, fc.constantFrom(0, 1), fc.constant(7)), { maxLength: 2 }),
  prev_kv: fc.boolean(),
  watch_id: weightedChoice(3, fc.constant(0n), fc.constantFrom(1n, 5n, 6n, -3n)),
  fragment: fc.boolean(),
});

export const leaseKeepAlive = fc.record({
  op: fc.constant('leaseKeepAlive' as const),
  request: fc.record({ ID: leaseId }),
});

/** All operations except auth operations. */
export const operation: fc.Arbitrary<Operation> = fc.oneof(
  { weight: 640, arbitrary: unaryOperation },
  { weight: 16, arbitrary: leaseKeepAlive },
  { weight: 64, arbitrary: fc.record({ op: fc.constant('watch' as const), stream, request: watchRequest }) },
  { weight: 16, arbitrary: fc.record({ op: fc.constant('cancelWatch' as const), stream, nth: fc.nat({ max: 3 }) }) },
  {
    weight: 4,
    arbitrary: fc.record({ op: fc.constant('cancelUnknown' as const), stream, id: fc.constantFrom(99n, -1n) }),
  },
  { weight: 4, arbitrary: fc.record({ op: fc.constant('progress' as const), stream }) },
  { weight: 2, arbitrary: fc.record({ op: fc.constant('halfClose' as const), stream }) },
  { weight: 2, arbitrary: fc.record({ op: fc.constant('closeStream' as const), stream }) },
  { weight: 2, arbitrary: fc.record({ op: fc.constant('watchNothing' as const), stream }) },
  // Takes three seconds.
  {
    weight: 1,
    arbitrary: fc.record({
      op: fc.constant('leaseExpire' as const),
      keys: fc.array(fc.constantFrom(...KEYS), { maxLength: 4 }),
    }),
  },
);

/**
 * Produces watch responses that must be split: one between revisions, and one within a revision because of the previous
 * values.
 */
export const largeResponses: readonly Operation[] = [
  ...['a', 'b', 'ab'].map(
    (name): Operation => ({ op: 'put', request: { key: name, value: { fill: LARGE_VALUE_BYTES } } }),
  ),
  ...[1, 2].map(
    (): Operation => ({
      op: 'txn',
      request: {
        success: ['a', 'b'].map((name) => ({ request_put: { key: name, value: { fill: LARGE_VALUE_BYTES * 0.75 } } })),
      },
    }),
  ),
  ...[0, 1, 2].map(
    (stream): Operation => ({
      op: 'watch',
      stream,
      request: {
        key: 'a',
        range_end: '\0',
        start_revision: { revisionOf: 'start', plus: 1 },
        prev_kv: stream > 0,
        fragment: stream > 1,
      },
    }),
  ),
  { op: 'deleteRange', request: { key: 'a', range_end: '\0' } },
];

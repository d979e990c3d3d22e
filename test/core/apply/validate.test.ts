import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { hasOverlappingChanges } from '../../../core/rpc/overlap.ts';
import { checkDeleteRange, checkPut, checkRange, checkTxn, TXN_DEPTH_MAX } from '../../../core/rpc/validate.ts';
import type { RequestOp } from '../../../core/wire/messages.ts';
import { scaleRuns } from '../../support/tier.ts';
import {
  compare,
  del,
  deleteRequest,
  get,
  put,
  putRequest,
  rangeRequest,
  toResultCode,
  txn,
  txnRequest,
} from './harness.ts';

const limits = { maxTxnOps: 128 };

function check(success: RequestOp[], failure: RequestOp[] = []): string {
  return toResultCode(checkTxn(txnRequest({ success, failure }), limits));
}

describe('single requests', () => {
  it.each([
    ['rejects a range without a key', checkRange(rangeRequest('')), 'EmptyKey'],
    [
      'rejects a range with an unknown sort order',
      checkRange(rangeRequest('a', { sort_order: 3 })),
      'InvalidSortOption',
    ],
    [
      'rejects a range with a negative sort order',
      checkRange(rangeRequest('a', { sort_order: -1 })),
      'InvalidSortOption',
    ],
    [
      'rejects a range with an unknown sort target',
      checkRange(rangeRequest('a', { sort_target: 5 })),
      'InvalidSortOption',
    ],
    [
      'accepts the highest valid sort order and target',
      checkRange(rangeRequest('a', { sort_order: 2, sort_target: 4 })),
      'ok',
    ],
    ['accepts a range whose end sorts before its key', checkRange(rangeRequest('b', { range_end: 'a' })), 'ok'],
    ['rejects a put without a key', checkPut(putRequest('')), 'EmptyKey'],
    ['rejects ignore_value with a value', checkPut(putRequest('a', 'v', { ignore_value: true })), 'ValueProvided'],
    [
      'rejects ignore_lease with a lease',
      checkPut(putRequest('a', '', { ignore_lease: true, lease: 1n })),
      'LeaseProvided',
    ],
    [
      'accepts ignore_value and ignore_lease without a value or lease',
      checkPut(putRequest('a', '', { ignore_lease: true, ignore_value: true })),
      'ok',
    ],
    ['rejects a delete without a key', checkDeleteRange(deleteRequest('')), 'EmptyKey'],
    ['accepts a delete', checkDeleteRange(deleteRequest('a', '\0')), 'ok'],
  ])('%s', (_what, result, code) => expect(toResultCode(result)).toBe(code));
});

describe('transaction validation', () => {
  it('checks every operation of both branches and of nested transactions', () => {
    expect(check([put('')])).toBe('EmptyKey');
    expect(check([], [put('a', 'v', { ignore_value: true })])).toBe('ValueProvided');
    expect(check([txn([], [get('a', { sort_order: 9 })])])).toBe('InvalidSortOption');
    expect(check([txn([del('')])])).toBe('EmptyKey');
    expect(toResultCode(checkTxn(txnRequest({ compare: [compare({})] }), limits))).toBe('EmptyKey');
    expect(check([txn([], [], [compare({ key: '' })])])).toBe('EmptyKey');
    expect(check([])).toBe('ok');
  });

  it('rejects an empty operation with "key not found", as etcd does', () => {
    expect(check([{}])).toBe('KeyNotFound');
    expect(checkTxn(txnRequest({ success: [{}] }), limits)?.message).toBe('etcdserver: key not found');
  });

  it('rejects more than 128 compares, or more than 128 operations in a branch', () => {
    const ops = (n: number) => Array.from({ length: n }, (_, i) => put(`k${i}`));
    const compares = (n: number) => Array.from({ length: n }, () => compare({ key: 'a' }));
    expect(check(ops(128), ops(128))).toBe('ok');
    expect(check(ops(129))).toBe('TooManyOps');
    expect(check([], ops(129))).toBe('TooManyOps');
    expect(toResultCode(checkTxn(txnRequest({ compare: compares(128) }), limits))).toBe('ok');
    expect(toResultCode(checkTxn(txnRequest({ compare: compares(129) }), limits))).toBe('TooManyOps');
  });

  it('counts the operations of a nested transaction against the limit of its parent', () => {
    const gets = (n: number) => Array.from({ length: n }, () => get('a'));
    expect(check([txn(gets(127))])).toBe('ok');
    expect(check([txn(gets(128))])).toBe('TooManyOps');
    expect(check([...gets(27), txn(gets(100))])).toBe('ok');
    expect(check([...gets(27), txn([], gets(101))])).toBe('TooManyOps');
    // The larger branch counts, even if the nested transaction is in the smaller one.
    expect(check([txn(gets(28))], gets(100))).toBe('ok');
    expect(check([txn(gets(29))], gets(100))).toBe('TooManyOps');
  });

  it('limits the nesting depth even if the operation limit is high', () => {
    const nest = (depth: number): RequestOp => (depth === 0 ? get('a') : txn([nest(depth - 1)]));
    const highLimits = { maxTxnOps: 1_000_000 };
    const checkDepth = (depth: number) =>
      toResultCode(checkTxn(txnRequest({ success: [nest(depth - 1)] }), highLimits));
    expect(checkDepth(TXN_DEPTH_MAX)).toBe('ok');
    expect(checkDepth(TXN_DEPTH_MAX + 1)).toBe('TooManyOps');
  });

  it('reports an invalid operation before an overlap', () => {
    expect(check([put('a'), put('a')], [{}])).toBe('KeyNotFound');
  });
});

describe('duplicate key detection in a transaction', () => {
  it.each<[string, RequestOp[], boolean]>([
    ['rejects two puts of the same key', [put('a'), put('a')], true],
    ['accepts puts of two different keys', [put('a'), put('b')], false],
    ['rejects a put followed by a delete of the same key', [put('a'), del('a')], true],
    ['rejects a delete followed by a put of the same key', [del('a'), put('a')], true],
    ['accepts a delete and a put of the next key', [del('a'), put('a\0')], false],
    ['rejects a put inside a deleted range', [put('b'), del('a', 'c')], true],
    ['accepts a put at the end of a deleted range', [put('c'), del('a', 'c')], false],
    ['rejects a put at the start of a deleted range', [put('a'), del('a', 'c')], true],
    ['accepts a put and a delete of an empty range', [put('b'), del('c', 'a')], false],
    ['accepts overlapping deletes', [del('a', 'c'), del('b')], false],
    ['accepts a put inside an open-ended delete, which etcd does not detect', [put('b'), del('a', '\0')], false],
    ['rejects a put that a nested transaction repeats', [put('a'), txn([put('a')])], true],
    ['rejects a put inside a range that a nested transaction deletes', [txn([], [del('a', 'b')]), put('a')], true],
    ['accepts the same put in both branches of a transaction', [txn([put('a')], [put('a')])], false],
    [
      'accepts a put and a delete of the same key in different branches of a transaction',
      [txn([put('a')], [del('a')])],
      false,
    ],
    ['rejects the same put in two nested transactions', [txn([put('a')]), txn([], [put('a')])], true],
    [
      'rejects a delete followed by a put of the same key in two nested transactions',
      [txn([del('a')]), txn([put('a')])],
      true,
    ],
    [
      'accepts a put followed by a delete of the same key in two nested transactions, which etcd does not detect',
      [txn([put('a')]), txn([del('a')])],
      false,
    ],
    ['rejects a duplicate put nested two levels deep', [txn([txn([], [put('a')])]), txn([txn([put('a')])])], true],
    ['rejects a put that is repeated within a branch', [txn([put('a'), txn([put('a')])])], true],
    [
      'rejects a put from the longer failure branch of an earlier transaction',
      [txn([put('a')], [put('b'), put('c')]), txn([put('b')])],
      true,
    ],
    [
      'rejects a put from the shorter failure branch of an earlier transaction',
      [txn([put('a'), put('d')], [put('b')]), txn([put('b')])],
      true,
    ],
  ])('%s', (_what, ops, overlap) => {
    expect(hasOverlappingChanges(ops)).toBe(overlap);
    expect(check(ops)).toBe(overlap ? 'DuplicateKey' : 'ok');
    expect(check([], ops)).toBe(overlap ? 'DuplicateKey' : 'ok');
  });

  it('accepts the same key in both branches of the outer transaction', () => {
    expect(check([put('a')], [put('a')])).toBe('ok');
  });

  /** Reference implementation of the rule: checks one level at a time, using sets. */
  function collectChangesNaively(
    ops: readonly RequestOp[],
  ): { puts: Set<string>; deletes: [string, string][] } | undefined {
    const deletes: [string, string][] = [];
    const puts = new Set<string>();
    const covered = (key: string) => deletes.some(([from, to]) => from <= key && key < to);
    for (const { request_delete_range: range } of ops) {
      if (range !== undefined) deletes.push([range.key, range.range_end === '' ? `${range.key}\0` : range.range_end]);
    }
    for (const { request_txn: inner } of ops) {
      if (inner === undefined) continue;
      const success = collectChangesNaively(inner.success);
      const failure = collectChangesNaively(inner.failure);
      if (success === undefined || failure === undefined) return undefined;
      const both = new Set([...success.puts, ...failure.puts]);
      for (const key of both) {
        if (puts.has(key) || covered(key)) return undefined;
      }
      for (const key of both) puts.add(key);
      deletes.push(...success.deletes, ...failure.deletes);
    }
    for (const { request_put: request } of ops) {
      if (request === undefined) continue;
      if (puts.has(request.key) || covered(request.key)) return undefined;
      puts.add(request.key);
    }
    return { puts, deletes };
  }

  it('matches the reference implementation on random transactions', async () => {
    // Use many keys in large trees and few in small trees, so that both outcomes are common.
    const tree = (keys: number, width: number) => {
      const key = fc.integer({ min: 0, max: keys - 1 }).map((n) => String(n).padStart(3, '0'));
      return fc.letrec<{ ops: RequestOp[] }>((tie) => ({
        ops: fc.array(
          fc.oneof(
            { maxDepth: 4, withCrossShrink: true },
            { weight: 6, arbitrary: key.map((k) => put(k)) },
            { weight: 1, arbitrary: fc.tuple(key, fc.option(key, { nil: '' })).map(([a, b]) => del(a, b)) },
            { weight: 1, arbitrary: key.map((k) => del(k, '\0')) },
            { weight: 4, arbitrary: fc.tuple(tie('ops'), tie('ops')).map(([a, b]) => txn(a, b)) },
          ),
          { maxLength: width },
        ),
      })).ops;
    };
    const seen = { overlap: 0, fine: 0 };
    await fc.assert(
      fc.property(fc.oneof(tree(12, 3), tree(60, 4), tree(500, 6)), (ops) => {
        const expected = collectChangesNaively(ops) === undefined;
        seen[expected ? 'overlap' : 'fine']++;
        expect(hasOverlappingChanges(ops)).toBe(expected);
      }),
      { numRuns: scaleRuns(2_000), seed: 11 },
    );
    expect(Math.min(seen.overlap, seen.fine)).toBeGreaterThan(scaleRuns(200));
  });

  it('runs in O(n log n) time', () => {
    // A quadratic check would take minutes and time out the test.
    const wide = Array.from({ length: 200_000 }, (_, i) => (i % 2 ? put(`p${i}`) : del(`d${i}`, `d${i}~`)));
    expect(hasOverlappingChanges(wide)).toBe(false);
    const nest = (depth: number, at: number): RequestOp =>
      depth === 0 ? put(`${at}`) : txn([nest(depth - 1, 2 * at), del(`x${at}`)], [nest(depth - 1, 2 * at + 1)]);
    let chained = [nest(15, 1)];
    for (let i = 0; i < 100; i++) chained = [txn(chained, [del(`y${i}`)])];
    expect(hasOverlappingChanges(chained)).toBe(false);
    expect(hasOverlappingChanges([...chained, put('y3')])).toBe(true);
  });
});

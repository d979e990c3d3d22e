import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { scaleRuns } from '../../support/tier.ts';
import { Harness } from '../apply/harness.ts';

/** Sums the sizes of the live and superseded rows by scanning the backend. */
function measureRows(h: Harness): { live: number; history: number } {
  const { store } = h.machine;
  const kvs = store.range('\0', '\0');
  if (typeof kvs === 'string') throw new Error(kvs);
  const newest = new Set(kvs.kvs.map(({ mod_revision, key }) => `${mod_revision} ${key}`));
  let live = 0;
  let all = 0;
  const pairs = new Map<string, number>();
  h.backend.scan('key', '', undefined, (rowKey, value) => {
    all += rowKey.length + value.length;
    pairs.set(rowKey, rowKey.length + value.length);
    return true;
  });
  expect(newest.size).toBe(kvs.kvs.length);
  for (const kv of kvs.kvs) {
    // Find the row that holds this key-value pair, by revision and key.
    const at = [...pairs].find(([rowKey, bytes]) => {
      const value = h.backend.get('key', rowKey)!;
      return (
        bytes > 0 && rowKey.length === 17 && parseMainRevision(rowKey) === kv.mod_revision && parseKey(value) === kv.key
      );
    })!;
    live += at[1];
  }
  return { live, history: all - live };
}

function parseMainRevision(rowKey: string): number {
  return Buffer.from(rowKey, 'latin1').readUInt32BE(4);
}

function parseKey(value: Uint8Array): string {
  return Buffer.from(value.subarray(2, 2 + value[1]!)).toString('latin1');
}

const key = fc.constantFrom('a', 'b', 'c', 'd');
const operation = fc.oneof(
  { weight: 5, arbitrary: fc.record({ kind: fc.constant('put' as const), key, value: fc.string({ maxLength: 300 }) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('delete' as const), key, to: fc.constantFrom('', '\0') }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('compact' as const), back: fc.nat(5) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('settle' as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('restart' as const) }) },
);

describe('store byte counts', () => {
  it('match the sizes of the live and superseded rows after any history', async () => {
    await fc.assert(
      fc.property(fc.array(operation, { maxLength: 60 }), (operations) => {
        let h = new Harness();
        for (const op of operations) {
          if (op.kind === 'put') h.put(op.key, op.value);
          else if (op.kind === 'delete') h.del(op.key, op.to);
          else if (op.kind === 'compact') h.compact(Math.max(1, h.machine.store.revision - op.back));
          else if (op.kind === 'settle') h.settle();
          else {
            h.commit();
            h = h.reopen();
          }
          expect(h.machine.store.bytes).toEqual(measureRows(h));
        }
      }),
      { numRuns: scaleRuns(100) },
    );
  });

  it('shrink to the live size, slice by slice, as history is compacted', () => {
    const h = new Harness();
    for (let i = 0; i < 2000; i++) h.put('k', 'v'.repeat(1000));
    const { live, history } = h.machine.store.bytes;
    expect(live).toBeGreaterThan(1000);
    expect(history).toBeGreaterThan(1999 * 1000);
    h.compact(2001);
    expect(h.machine.store.bytes.history).toBe(history);
    h.machine.work();
    const remainingHistory = h.machine.store.bytes.history;
    expect(remainingHistory).toBeLessThan(history);
    expect(remainingHistory).toBeGreaterThan(0);
    h.settle();
    expect(h.machine.store.bytes).toEqual({ live, history: 0 });
    expect(h.machine.usedBytes).toBe(live);
    h.grant(1n);
    expect(h.machine.usedBytes).toBe(live + 64);
  });
});

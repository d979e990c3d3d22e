import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { PRUNING_LIMIT_MAX, SortedPairCollector } from '../../../core/apply/collected-pairs.ts';
import { buildRangeResponse } from '../../../core/apply/range.ts';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { scaleRuns } from '../../support/tier.ts';

/** Collects `kvs` in slices of `slice` key-value pairs and returns the pairs that end up in the response. */
function collect(request: m.RangeRequest, kvs: readonly m.KeyValue[], slice: number) {
  const pairs = new SortedPairCollector(request);
  let peakBytes = 0;
  for (const [i, kv] of kvs.entries()) {
    pairs.add(encode(m.KeyValue, kv));
    if (i % slice === slice - 1) pairs.endSlice();
    peakBytes = Math.max(peakBytes, pairs.bytes);
  }
  pairs.endSlice();
  const sizes: number[] = [];
  while (!pairs.measure(7, (bytes) => sizes.push(bytes)));
  const taken: Uint8Array[] = [];
  while (!pairs.take({ pairs: 5, bytes: 100 }, (pair) => taken.push(pair.slice())));
  expect(taken.map(({ length }) => length)).toEqual(sizes);
  return { kvs: taken.map((pair) => decode(m.KeyValue, pair)), more: pairs.more, most: peakBytes };
}

it('returns the same key-value pairs in the same order as a single full sort', async () => {
  const number = fc.nat(6);
  const pair = fc.record({
    create_revision: number,
    mod_revision: number,
    version: number,
    lease: fc.bigInt(0n, 3n),
    value: fc.uint8Array({ maxLength: 2 }),
  });
  const request = fc.record({
    sort_order: fc.constantFrom(...Object.values(m.SortOrder.values)),
    sort_target: fc.constantFrom(...Object.values(m.SortTarget.values)),
    limit: fc.constantFrom(0, 0, 1, 2, 5, 20, -1),
    keys_only: fc.boolean(),
    min_mod_revision: fc.constantFrom(0, 0, 3),
    max_create_revision: fc.constantFrom(0, 0, 4),
  });
  await fc.assert(
    fc.property(fc.array(pair, { maxLength: 60 }), request, fc.integer({ min: 1, max: 20 }), (found, more, slice) => {
      const kvs = found.map((fields, i) => ({ ...fields, key: `k${String(i).padStart(3, '0')}` }));
      const rangeRequest = { ...createDefaultMessage(m.RangeRequest), ...more };
      const expected = buildRangeResponse(rangeRequest, { kvs, count: kvs.length, revision: 1 });
      const result = collect(rangeRequest, kvs, slice);
      expect(result.kvs).toEqual(expected.kvs.map((kv) => decode(m.KeyValue, encode(m.KeyValue, kv))));
      expect(result.more).toBe(expected.more);
    }),
    { numRuns: scaleRuns(1000) },
  );
});

it('retains only the top-ranked key-value pairs when the request has a limit', () => {
  const kvs = Array.from({ length: 20_000 }, (_, i) => ({
    ...createDefaultMessage(m.KeyValue),
    key: `k${i}`,
    mod_revision: (i * 7919) % 20_011,
    value: new Uint8Array(100),
  }));
  const request = { ...createDefaultMessage(m.RangeRequest), sort_target: m.SortTarget.values.MOD, limit: 10 };
  const { kvs: best, more, most } = collect(request, kvs, 500);
  expect([best.map(({ mod_revision }) => mod_revision), more]).toEqual([[0, 1, 2, 3, 4, 5, 6, 7, 8, 9], true]);
  expect(most).toBeLessThan(50 * 200);
  expect(collect({ ...request, limit: PRUNING_LIMIT_MAX + 1 }, kvs, 500).kvs).toHaveLength(PRUNING_LIMIT_MAX + 1);
});

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type LeaseLookup, planWrites, type StoredPair, toBatches } from '../../../registrator/write/plan.ts';
import { BATCH_KEYS_MAX } from '../../../registrator/write/registries/registry.ts';

const key = fc.constantFrom<string>('a', 'b', 'c', 'd', 'e');
const value = fc.constantFrom('1', '2');
const CURRENT_LEASE = 1n;
const PREVIOUS_LEASE = 2n;
const leases: LeaseLookup = {
  isOwn: (id) => id === CURRENT_LEASE || id === PREVIOUS_LEASE,
  isLive: (id) => id === CURRENT_LEASE,
};
const pair: fc.Arbitrary<StoredPair> = fc.record({
  value: fc.option(value, { nil: undefined }),
  lease: fc.constantFrom(CURRENT_LEASE, PREVIOUS_LEASE, 0n, 7n),
  yielded: fc.boolean(),
});
const map = <T>(values: fc.Arbitrary<T>) => fc.array(fc.tuple(key, values)).map((entries) => new Map(entries));

describe('write planning', () => {
  it('converges on the desired state without touching foreign keys, and then plans no further writes', async () => {
    await fc.assert(
      fc.property(map(value), map(pair), (desired, stored) => {
        const after = new Map(stored);
        const desiredEntries = new Map([...desired].map(([name, text]) => [name, { value: text }]));
        for (const write of planWrites(desiredEntries, stored, leases)) {
          if (write.kind === 'put') {
            expect([CURRENT_LEASE, undefined]).toContain(write.lease);
            expect(write.holder).toBe(stored.get(write.key)?.lease ?? 0n);
          }
          if (write.kind === 'put') after.set(write.key, { value: write.value, lease: CURRENT_LEASE, yielded: false });
          else {
            expect(write.kind).toBe('delete');
            expect([CURRENT_LEASE, PREVIOUS_LEASE]).toContain(stored.get(write.key)!.lease);
            after.delete(write.key);
          }
        }
        for (const [name, text] of desired) {
          if (stored.get(name)?.yielded) expect(after.get(name)).toBe(stored.get(name));
          else expect(after.get(name)).toEqual({ value: text, lease: CURRENT_LEASE, yielded: false });
        }
        for (const [name, before] of stored) {
          if (!desired.has(name) && !leases.isOwn(before.lease)) expect(after.get(name)).toBe(before);
        }
        expect(planWrites(desiredEntries, after, leases)).toEqual([]);
      }),
    );
  });

  it("keeps a service's instances together when it needs multiple transactions", () => {
    const names = Array.from({ length: BATCH_KEYS_MAX + 1 }, (_, i) => `/s/${'abc'[i % 3]}/${i}`);
    const desired = new Map(names.map((name) => [name, { value: 'x' }]));
    const services = planWrites(desired, new Map(), leases).map((write) => write.key.split('/')[2]);
    expect(services.join('')).toMatch(/^a+b+c+$/);
  });

  it('splits writes into transactions of the largest size that the store accepts', () => {
    const sizes = (count: number): number[] => toBatches(Array.from({ length: count })).map((batch) => batch.length);
    expect(sizes(0)).toEqual([]);
    expect(sizes(BATCH_KEYS_MAX)).toEqual([BATCH_KEYS_MAX]);
    expect(sizes(BATCH_KEYS_MAX + 1)).toEqual([BATCH_KEYS_MAX, 1]);
  });
});

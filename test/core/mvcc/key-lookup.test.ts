import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { KeyIndex } from '../../../core/mvcc/key-index.ts';
import { KeyLookup } from '../../../core/mvcc/key-lookup.ts';
import { KeySpace } from '../../../core/mvcc/key-space.ts';

const entry = (key: string) => new KeyIndex(key, 2, 1, false, 2, 0);

describe('KeyLookup', () => {
  it('finds added keys until they are deleted', () => {
    const lookup = new KeyLookup();
    const entries = ['', 'a', 'b', 'a'.repeat(1000), '\xff\0'].map(entry);
    for (const each of entries) lookup.add(each);
    for (const each of entries) expect(lookup.get(each.key)).toBe(each);
    expect({ c: lookup.get('c'), aa: lookup.get('aa') }).toEqual({ c: undefined, aa: undefined });
    lookup.delete('a');
    expect({ a: lookup.get('a'), b: lookup.get('b') }).toEqual({ a: undefined, b: entries[2] });
    expect(lookup.size).toBe(4);
  });

  it('clears a shard that would exceed its limit', () => {
    const lookup = new KeyLookup(3);
    // These keys differ only in the middle, which the hash skips for keys of this length, so they all map to one shard.
    const keys = ['b', 'c', 'd', 'e'].map((one) => `${'a'.repeat(50)}${one}${'a'.repeat(49)}`);
    for (const key of keys.slice(0, 3)) lookup.add(entry(key));
    expect(keys.map((key) => lookup.get(key)?.key)).toEqual([...keys.slice(0, 3), undefined]);
    lookup.add(entry(keys[3]!));
    expect(keys.map((key) => lookup.get(key)?.key)).toEqual([undefined, undefined, undefined, keys[3]]);
  });

  it.each([
    ['a numeric suffix', (i: number) => `fill-${String(i).padStart(8, '0')}`],
    ['a number before a common suffix', (i: number) => `/services/${i}/config`],
    [
      'a number in the middle of a long key',
      (i: number) => `/registry/pods/namespace-${i * 7}/the-name-of-a-pod-that-is-long`,
    ],
  ])('distributes keys that differ only in %s', (_what, key) => {
    // A shard holds 100 keys on average, and none should reach 400.
    const lookup = new KeyLookup(400);
    for (let i = 0; i < 6400; i++) lookup.add(entry(key(i)));
    expect(lookup.size).toBe(6400);
  });
});

describe('KeySpace', () => {
  const key = fc.constantFrom('a', 'b', 'c', 'd', 'e');
  const step = fc.record({ what: fc.constantFrom('put', 'delete', 'compact', 'ask'), key });

  /** Runs the steps and returns, for each step, the results that a faulty lookup would affect. */
  function runSteps(space: KeySpace, steps: readonly { what: string; key: string }[]): unknown[] {
    let main = 10;
    return steps.map(({ what, key: name }) => {
      main++;
      const before = space.find(name);
      if (what === 'put') space.recordWrite(space.put(name, main, 0), 10);
      if (what === 'delete' && before?.live) {
        space.tombstone(before, main, 0);
        space.recordWrite(before, 5);
      }
      if (what === 'compact' && before?.live === false) space.remove(before, main);
      const { created, version, lastMain } = space.find(name) ?? {};
      return { what, created, version, lastMain, live: space.findLive(name)?.key, count: space.liveCount };
    });
  }

  function restoreKeySpace(lookup: KeyLookup): KeySpace {
    const space = new KeySpace(lookup);
    space.restorePut('a', { main: 2, sub: 0 }, 2, 1, 10);
    space.restorePut('d', { main: 3, sub: 0 }, 3, 1, 10);
    space.restorePut('b', { main: 3, sub: 1 }, 3, 1, 10);
    space.restorePut('a', { main: 4, sub: 0 }, 2, 2, 10);
    space.restoreTombstone('d', { main: 5, sub: 0 }, 5);
    space.restoreTombstone('e', { main: 6, sub: 0 }, 5);
    space.finishRestore(6);
    return space;
  }

  it('returns the same results when the lookup holds only one key per shard', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        expect(runSteps(restoreKeySpace(new KeyLookup(1)), steps)).toEqual(
          runSteps(restoreKeySpace(new KeyLookup()), steps),
        );
      }),
    );
  });

  it('finds keys restored at startup', () => {
    const space = restoreKeySpace(new KeyLookup());
    expect(['a', 'b', 'c', 'd', 'e'].map((name) => space.findLive(name)?.lastMain)).toEqual([
      4,
      3,
      undefined,
      undefined,
      undefined,
    ]);
    expect(['a', 'c', 'd', 'e'].map((name) => space.find(name)?.lastMain)).toEqual([4, undefined, 5, 6]);
    const { version, created } = space.put('a', 7, 0);
    expect({ version, created, putCreated: space.put('d', 8, 0).created }).toEqual({
      version: 3,
      created: 2,
      putCreated: 8,
    });
  });
});

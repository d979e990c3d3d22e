import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { BackendHash } from '../../../core/mvcc/backend-hash.ts';
import { HASH_SLICE_BYTES, HASH_SLICE_ROWS, type KvHash, type KvHashResult } from '../../../core/mvcc/kv-hash.ts';
import { MvccStore } from '../../../core/mvcc/store.ts';
import { crc32c } from '../../../core/util/crc32.ts';
import { MemoryBackend, MemoryDisk } from '../../../server/storage/memory/memory-backend.ts';
import { scaleRuns } from '../../support/tier.ts';

const NO_LEASES = { has: () => false, attach: () => {}, detach: () => {} };

class Fixture {
  readonly backend: MemoryBackend;
  readonly store: MvccStore;

  constructor(disk = new MemoryDisk()) {
    this.backend = new MemoryBackend((task) => task(), disk);
    this.store = new MvccStore({ backend: this.backend, leases: NO_LEASES });
    for (const _ of this.store.restore());
  }

  put(...pairs: [string, string][]): this {
    return this.change(pairs, []);
  }

  del(...keys: string[]): this {
    return this.change([], keys);
  }

  change(puts: readonly (readonly [string, string])[], deletes: readonly string[]): this {
    const writer = this.store.write();
    for (const [key, value] of puts) writer.put(key, Buffer.from(value), 0n);
    for (const key of deletes) writer.deleteRange(key, '');
    writer.end();
    return this;
  }

  compactAll(): this {
    while (!this.store.compactSlice(1000)) {}
    return this;
  }

  hash(revision = 0): KvHashResult {
    const result = run(this.store.hash(revision) as KvHash);
    if (typeof result === 'string') throw new Error(result);
    return result;
  }

  /** Commits everything, then simulates a restart after a crash. */
  reopen(): Fixture {
    this.backend.commit(() => {});
    return new Fixture(this.backend.disk);
  }
}

function run(hash: KvHash): KvHashResult | string {
  for (;;) {
    const result = hash.step();
    if (result !== undefined) return result;
  }
}

it('crc32c computes the CRC specified in RFC 3720', () => {
  expect(crc32c(Buffer.from('123456789'))).toBe(0xe3069283);
  expect(crc32c(new Uint8Array(32))).toBe(0x8a9136aa);
  expect(crc32c(Buffer.from('6789'), crc32c(Buffer.from('12345')))).toBe(0xe3069283);
});

describe('HashKV', () => {
  it('matches the etcd 3.4.23 hash after the same commands', () => {
    const f = new Fixture();
    expect(f.hash()).toEqual({ hash: 1084519789, revision: 1, compactRevision: -1 });
    f.put(['a', '1']).put(['b', '22']);
    expect(f.hash().hash).toBe(2627027711);
    f.del('a').put(['c', '']);
    expect(f.hash().hash).toBe(4041549965);
    f.change(
      [
        ['x', '7'],
        ['y', '8'],
      ],
      ['b'],
    );
    expect(f.hash()).toEqual({ hash: 519552255, revision: 6, compactRevision: -1 });
    expect(f.hash(4).hash).toBe(2304249277);
    f.put(['a', 'again']);
    f.store.compact(7);
    expect(f.hash()).toEqual({ hash: 2489846918, revision: 7, compactRevision: 7 });
    expect(f.compactAll().hash().hash).toBe(2489846918);
    expect(f.put(['d', 'new']).hash().hash).toBe(697256550);
  });

  it('omits pre-compaction key-value pairs that have since changed, as etcd 3.4 and 3.8 do', () => {
    const f = new Fixture().put(['a', '1']).put(['b', '2']).put(['c', '3']);
    f.store.compact(3);
    f.put(['a', '4']);
    expect(f.hash().hash).toBe(170281979);
    f.del('b');
    expect([4, 5, 6].map((revision) => f.hash(revision).hash)).toEqual([962318141, 170281979, 1917557686]);
    f.del('a', 'c');
    expect(f.hash().hash, 'without live keys').toBe(3003062229);
    expect(f.put(['b', '5']).hash().hash).toBe(1717531876);
    expect(f.compactAll().hash().hash).toBe(1717531876);
  });

  it('covers everything readable since the compaction when comparing members', () => {
    const f = new Fixture().put(['a', '1']).put(['b', '2']);
    f.store.compact(3);
    f.put(['a', '4']);
    let expected = crc32c(Buffer.from('key'));
    f.backend.scan('key', '', undefined, (key, value) => {
      expected = crc32c(value, crc32c(Buffer.from(key, 'latin1'), expected));
      return true;
    });
    expect(run(f.store.hash(0, 'members') as KvHash)).toEqual({ hash: expected, revision: 4, compactRevision: 3 });
  });

  it('rejects compacted and future revisions', () => {
    const f = new Fixture().put(['a', '1']).put(['a', '2']).put(['a', '3']);
    f.store.compact(3);
    expect(f.store.hash(2)).toBe('Compacted');
    expect(f.store.hash(5)).toBe('FutureRev');
    expect(f.hash(3)).toMatchObject({ revision: 3, compactRevision: 3 });
    expect(f.hash(-7)).toEqual(f.hash(4));
  });

  it('reads one slice at a time, limited by rows and bytes', () => {
    const f = new Fixture();
    for (let i = 0; i < HASH_SLICE_ROWS + 1; i++) f.put([`k${i}`, 'v']);
    const byRows = f.store.hash(0) as KvHash;
    expect(byRows.step()).toBeUndefined();
    expect(byRows.step()).toMatchObject({ revision: HASH_SLICE_ROWS + 2 });
    const g = new Fixture();
    for (let i = 0; i < 4; i++) g.put(['k', 'v'.repeat(HASH_SLICE_BYTES / 2)]);
    const byBytes = g.store.hash(0) as KvHash;
    expect([byBytes.step(), byBytes.step()]).toMatchObject([undefined, { revision: 5 }]);
  });

  it('hashes a fixed revision despite later writes, and restarts when a compaction is requested', () => {
    const f = new Fixture();
    for (let i = 0; i < 3 * HASH_SLICE_ROWS; i++) f.put([`k${i % 50}`, `${i}`]);
    const { revision } = f.store;
    const before = f.hash().hash;
    const hash = f.store.hash(0) as KvHash;
    hash.step();
    f.put(['k1', 'later']).del('k2');
    expect(hash.step()).toBeUndefined();
    expect(run(hash)).toEqual({ hash: before, revision, compactRevision: -1 });

    const second = f.store.hash(revision) as KvHash;
    second.step();
    f.store.compact(revision - 10);
    f.store.compactSlice(20);
    expect(run(second)).toEqual(f.hash(revision));
    expect(f.hash(revision).compactRevision).toBe(revision - 10);

    const third = f.store.hash(revision - 5) as KvHash;
    third.step();
    f.store.compact(revision);
    expect(third.step()).toBe('Compacted');
  });

  it('is equal on all members with the same revision and compact revision, regardless of compaction progress', async () => {
    const key = fc.constantFrom('a', 'b', 'c', 'd');
    const op = fc.oneof(
      { weight: 6, arbitrary: fc.record({ puts: fc.uniqueArray(key, { minLength: 1 }), deletes: fc.constant([]) }) },
      { weight: 3, arbitrary: fc.record({ puts: fc.constant([]), deletes: fc.uniqueArray(key, { minLength: 1 }) }) },
      { weight: 2, arbitrary: fc.record({ compact: fc.nat(6) }) },
    );
    const lag = fc.array(fc.nat(3), { minLength: 40, maxLength: 40 });
    await fc.assert(
      fc.property(fc.array(op, { minLength: 5, maxLength: 40 }), lag, fc.nat(39), (ops, slices, crashAt) => {
        const fast = new Fixture();
        const idle = new Fixture();
        let slow = new Fixture();
        let alwaysRestarted = new Fixture();
        for (const [i, operation] of ops.entries()) {
          for (const f of [fast, idle, slow, alwaysRestarted]) {
            if ('compact' in operation) f.store.compact(f.store.revision - operation.compact);
            else {
              const puts = operation.puts.map((name) => [name, `${i}`] as const);
              f.change(puts, operation.deletes);
            }
          }
          fast.compactAll();
          if (slices[i]! > 0) slow.store.compactSlice(slices[i]!);
          if (i === crashAt) slow = slow.reopen();
          alwaysRestarted = alwaysRestarted.reopen();
        }
        const { revision, compactRevision } = fast.store;
        for (let at = Math.max(1, compactRevision); at <= revision; at++) {
          const expected = fast.hash(at);
          expect(expected.compactRevision).toBe(compactRevision);
          for (const f of [idle, slow, alwaysRestarted]) expect(f.hash(at)).toEqual(expected);
        }
      }),
      { numRuns: scaleRuns(120) },
    );
  });

  it('differs for different histories', () => {
    const base = new Fixture().put(['a', '1']).put(['b', '2']);
    const others = [
      new Fixture().put(['a', '1']).put(['b', '3']),
      new Fixture().put(['b', '2']).put(['a', '1']),
      new Fixture().put(['a', '1'], ['b', '2']),
      new Fixture().put(['a', '1']).put(['b', '2']).del('a'),
    ];
    expect(new Set([base, ...others].map((f) => f.hash().hash)).size).toBe(5);
  });
});

describe('Hash', () => {
  const computeHash = (f: Fixture) => {
    const hash = new BackendHash(f.backend.view());
    for (let steps = 1; ; steps++) {
      const result = hash.step();
      if (result === undefined) continue;
      hash.close();
      return { result, steps };
    }
  };

  it('covers the committed rows of every bucket except meta', () => {
    const f = new Fixture().put(['a', '1']);
    const empty = computeHash(f).result;
    f.backend.commit(() => {});
    const oneKeyHash = computeHash(f).result;
    expect(oneKeyHash).not.toBe(empty);
    f.backend.put('meta', 'x', Buffer.from('y'));
    f.backend.commit(() => {});
    expect(computeHash(f).result).toBe(oneKeyHash);
    f.backend.put('lease', 'x', Buffer.from('y'));
    expect(computeHash(f).result, 'not committed').toBe(oneKeyHash);
    f.backend.commit(() => {});
    const leased = computeHash(f).result;
    expect(leased).not.toBe(oneKeyHash);
    f.backend.delete('lease', 'x');
    f.backend.put('members', 'x', Buffer.from('y'));
    f.backend.commit(() => {});
    expect(computeHash(f).result, 'the hash includes the bucket').not.toBe(leased);
  });

  it('reads a view in slices, unaffected by later writes', () => {
    const f = new Fixture();
    for (let i = 0; i < 2 * HASH_SLICE_ROWS + 1; i++) f.put([`k${i}`, 'v']);
    f.backend.commit(() => {});
    const { result, steps } = computeHash(f);
    expect(steps).toBeGreaterThan(3);
    const hash = new BackendHash(f.backend.view());
    hash.step();
    f.put(['k0', 'other']).put(['k400', 'other']);
    f.backend.commit(() => {});
    for (;;) {
      const later = hash.step();
      if (later === undefined) continue;
      expect(later).toBe(result);
      break;
    }
    hash.close();
  });
});

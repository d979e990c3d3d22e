import { describe, expect, it } from 'vitest';
import {
  AWAITED_REMOVALS_PER_COMMIT,
  COMPACTION_REMOVALS_PER_COMMIT,
  COMPACTION_SLICE_REVISIONS,
} from '../../../core/apply/compaction-pacer.ts';
import { RosterError } from '../../../core/errors.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { del, get, Harness, put, text, toResultCode, unwrap } from './harness.ts';

describe('put', () => {
  it('sets only the revision in the response header', () => {
    const h = new Harness();
    expect(h.put('a', '1')).toEqual({
      header: { cluster_id: 0n, member_id: 0n, revision: 2, raft_term: 0 },
      prev_kv: undefined,
    });
    expect(unwrap(h.put('a', '1')).header?.revision).toBe(3);
  });

  it('returns the previous key-value pair if prev_kv is set', () => {
    const h = new Harness();
    expect(unwrap(h.put('a', '1', { prev_kv: true })).prev_kv).toBeUndefined();
    const { prev_kv } = unwrap(h.put('a', '2', { prev_kv: true }));
    expect(prev_kv).toMatchObject({ key: 'a', create_revision: 2, mod_revision: 2, version: 1 });
    expect(text(prev_kv!.value)).toBe('1');
  });

  it('keeps the value or the lease with ignore_value or ignore_lease, and rejects both for a missing key', () => {
    const h = new Harness();
    h.grant(7n);
    expect(toResultCode(h.put('a', '', { ignore_value: true }))).toBe('KeyNotFound');
    expect(toResultCode(h.put('a', 'x', { ignore_lease: true }))).toBe('KeyNotFound');
    expect(h.machine.store.revision).toBe(1);
    h.put('a', 'v', { lease: 7n });
    h.put('a', 'w', { ignore_lease: true });
    expect(unwrap(h.get('a')).kvs[0]).toMatchObject({ lease: 7n, version: 2, mod_revision: 3 });
    h.put('a', '', { ignore_value: true });
    const [kv] = unwrap(h.get('a')).kvs;
    expect({ kv: text(kv!.value), lease: kv!.lease }).toEqual({ kv: 'w', lease: 0n });
  });

  it('reports a missing lease before a missing key', () => {
    const h = new Harness();
    expect(toResultCode(h.put('a', '', { lease: 9n, ignore_value: true }))).toBe('LeaseNotFound');
  });

  it('attaches a key to the lease of the latest put, or detaches it if that put has no lease', () => {
    const h = new Harness();
    h.grant(1n);
    h.grant(2n);
    h.put('a', '', { lease: 1n });
    h.put('a', '', { lease: 2n });
    h.put('b', '', { lease: 1n });
    h.put('b', '');
    h.revoke(1n);
    expect(Object.keys(h.dump())).toEqual(['a', 'b']);
    h.revoke(2n);
    expect(Object.keys(h.dump())).toEqual(['b']);
  });
});

describe('delete', () => {
  it('returns the count and the previous key-value pairs in key order, and does not bump the revision if no key matches', () => {
    const h = new Harness();
    for (const key of ['b', 'a', 'c']) h.put(key, key);
    const some = h.del('a', 'c', { prev_kv: true });
    expect({
      deleted: some.deleted,
      revision: some.header?.revision,
      prev_kvs: some.prev_kvs.map((kv) => kv.key),
    }).toEqual({ deleted: 2, revision: 5, prev_kvs: ['a', 'b'] });
    const none = h.del('a', 'c', { prev_kv: true });
    expect({ deleted: none.deleted, revision: none.header?.revision, prev_kvs: none.prev_kvs }).toEqual({
      deleted: 0,
      revision: 5,
      prev_kvs: [],
    });
  });
});

describe('lease requests', () => {
  it('grant the requested ID, raise a short TTL to the minimum, and reject a duplicate ID or an excessive TTL', () => {
    const h = new Harness();
    expect(h.grant(5n, 1n)).toMatchObject({ ID: 5n, TTL: 2, error: '', header: { revision: 1 } });
    expect(toResultCode(h.grant(5n, 100n))).toBe('LeaseExist');
    expect(toResultCode(h.grant(6n, 9_000_000_001n))).toBe('LeaseTTLTooLarge');
    expect(toResultCode(h.grant(6n, 9_000_000_000n))).toBe('ok');
  });

  it('delete the keys of a revoked lease in key order, in one revision', () => {
    const h = new Harness();
    const batches: m.Event[][] = [];
    const stream = h.machine.hub.openStream({ send: (r) => batches.push(r.events) > 0 });
    stream.create({ ...createDefaultMessage(m.WatchCreateRequest), key: '\0', range_end: '\0' });
    batches.length = 0;
    h.grant(5n);
    for (const key of ['z', 'a', 'm\xff', 'm']) h.put(key, '', { lease: 5n });
    batches.length = 0;
    expect(h.revoke(5n)).toMatchObject({ header: { revision: 6 } });
    expect(batches).toHaveLength(1);
    expect(batches[0]!.map((event) => [event.type, event.kv!.key, event.kv!.mod_revision])).toEqual(
      ['a', 'm', 'm\xff', 'z'].map((key) => [1, key, 6]),
    );
    expect(toResultCode(h.revoke(5n))).toBe('LeaseNotFound');
    expect(toResultCode(h.put('q', '', { lease: 5n }))).toBe('LeaseNotFound');
  });

  it('do not bump the revision when a lease without keys is revoked', () => {
    const h = new Harness();
    h.grant(5n);
    h.put('a', '', { lease: 5n });
    h.del('a');
    expect(h.revoke(5n)).toMatchObject({ header: { revision: 3 } });
  });
});

describe('the applied index', () => {
  it('matches the restored data after a restart', () => {
    const h = new Harness();
    h.grant(8n, 30n);
    h.put('a', '1', { lease: 8n });
    h.machine.commit(() => {});
    h.put('b', 'lost');
    h.machine.apply(4, 2, undefined);
    h.flush();
    const restarted = h.reopen();
    expect({ appliedIndex: restarted.machine.appliedIndex, appliedTerm: restarted.machine.appliedTerm }).toEqual({
      appliedIndex: 2,
      appliedTerm: 1,
    });
    expect(restarted.dump()).toEqual({ a: '1' });
    expect(restarted.machine.lessor.timeToLive(8n)).toMatchObject({ ttlSeconds: 30, remainingSeconds: 30 });
    expect(restarted.revoke(8n)).toMatchObject({ header: { revision: 3 } });
    expect(restarted.dump()).toEqual({});
  });

  it('counts as a pending write if an entry changes nothing else', () => {
    const h = new Harness();
    expect(h.machine.pendingWrites).toBe(0);
    h.machine.apply(1, 3, undefined);
    expect(h.machine.pendingWrites).toBe(1);
    h.machine.commit(() => {});
    expect(h.machine.pendingWrites).toBe(0);
    h.flush();
    expect(h.reopen().machine.appliedIndex).toBe(1);
  });

  it('can exceed 32 bits', () => {
    const h = new Harness();
    const index = 2 ** 40 + 5;
    h.backend.put('meta', 'consistent_index', Buffer.from('0000010000000005', 'hex'));
    h.backend.put('meta', 'term', Buffer.from('0000000000000009', 'hex'));
    h.backend.commit(() => {});
    h.flush();
    const restarted = h.reopen();
    expect({ appliedIndex: restarted.machine.appliedIndex, appliedTerm: restarted.machine.appliedTerm }).toEqual({
      appliedIndex: index,
      appliedTerm: 9,
    });
    restarted.machine.apply(index + 1, 10, undefined);
    restarted.machine.commit(() => {});
    restarted.flush();
    expect(restarted.reopen().machine.appliedIndex).toBe(index + 1);
  });

  it('rejects duplicate, out-of-order and stale-term entries', () => {
    const h = new Harness();
    h.put('a');
    expect(() => h.machine.apply(1, 1, undefined)).toThrow('in order');
    expect(() => h.machine.apply(3, 1, undefined)).toThrow('in order');
    expect(() => h.machine.apply(2, 0, undefined)).toThrow('terms');
  });

  it('must be present and well-formed in stored data', () => {
    const h = new Harness();
    h.put('a');
    h.backend.commit(() => {});
    h.flush();
    expect(() => h.reopen()).toThrow(/has revisions/);
    const other = new Harness();
    other.backend.put('meta', 'consistent_index', Buffer.from('no'));
    other.backend.commit(() => {});
    other.flush();
    expect(() => other.reopen()).toThrow(RosterError);
  });
});

describe('compaction', () => {
  it('rejects future and compacted revisions, and responds with the current revision', () => {
    const h = new Harness();
    for (let i = 0; i < 5; i++) h.put('a', String(i));
    expect(toResultCode(h.compact(7))).toBe('FutureRev');
    expect(h.compact(4)).toMatchObject({ header: { revision: 6 } });
    expect(toResultCode(h.compact(4))).toBe('Compacted');
    expect(toResultCode(h.get('a', { revision: 3 }))).toBe('Compacted');
    expect(unwrap(h.get('a', { revision: 4 })).kvs[0]!.mod_revision).toBe(4);
  });

  it('limits removals per commit, and raises the limit under write load', () => {
    const h = new Harness();
    const limit = COMPACTION_REMOVALS_PER_COMMIT;
    const revisions = 5 * limit;
    for (let i = 0; i < revisions; i++) h.put('a', String(i));
    h.compact(revisions);
    let wakes = 0;
    h.machine.onWork = () => wakes++;
    const commit = () => {
      h.machine.commit(() => {});
      h.flush();
    };
    const work = () => {
      while (h.machine.work()) {}
      return h.machine.pendingRemovals;
    };
    commit();
    const first = work();
    expect(first).toBeGreaterThanOrEqual(limit);
    expect(first).toBeLessThan(limit + COMPACTION_SLICE_REVISIONS);
    expect({
      commitWish: h.machine.commitWish,
      compacting: h.machine.compacting,
      pendingWrites: h.machine.pendingWrites,
    }).toEqual({ commitWish: 'due', compacting: true, pendingWrites: first });
    wakes = 0;
    commit();
    expect({ commitWish: h.machine.commitWish, pendingRemovals: h.machine.pendingRemovals, wakes }).toEqual({
      commitWish: 'none',
      pendingRemovals: 0,
      wakes: 1,
    });
    for (let i = 0; i < limit; i++) h.put('b', String(i));
    expect(work()).toBeGreaterThanOrEqual(2 * limit);
    while (h.machine.compacting) {
      commit();
      work();
    }
    expect(h.machine.commitWish).toBe('none');
  });

  it('removes more rows per commit while a caller is waiting', () => {
    const h = new Harness();
    const revisions = 2 * AWAITED_REMOVALS_PER_COMMIT;
    for (let i = 0; i < revisions; i++) h.put('a', String(i));
    const inProgress: boolean[] = [];
    h.machine.onCompaction = (isCompacting) => inProgress.push(isCompacting);
    h.compact(revisions);
    h.machine.commit(() => {});
    h.flush();
    while (h.machine.work()) {}
    expect(h.machine.commitWish).toBe('due');
    let wakes = 0;
    h.machine.onWork = () => wakes++;
    let done = 0;
    h.machine.whenCompacted(revisions, () => done++);
    expect(wakes).toBe(1);
    while (h.machine.work()) {}
    expect({ commitWish: h.machine.commitWish, underWay: inProgress }).toEqual({ commitWish: 'now', underWay: [true] });
    expect(h.machine.pendingRemovals).toBeGreaterThanOrEqual(AWAITED_REMOVALS_PER_COMMIT);
    h.machine.commit(() => {});
    h.flush();
    while (h.machine.work()) {}
    h.flush();
    // The first put is at revision 2, and compaction keeps the key-value pair at the compacted revision.
    expect({ done, underWay: inProgress, compactedRows: h.machine.store.compactedRows }).toEqual({
      done: 1,
      underWay: [true, false],
      compactedRows: revisions - 2,
    });
  });

  it('reports completion only after the rows are removed and committed to disk', () => {
    const h = new Harness();
    const revisions = 3 * COMPACTION_SLICE_REVISIONS;
    for (let i = 0; i < revisions; i++) h.put('a', String(i));
    let wakes = 0;
    h.machine.onWork = () => wakes++;
    h.compact(revisions);
    expect(wakes).toBe(1);
    let done = 0;
    h.machine.whenCompacted(revisions, () => done++);
    let slices = 1;
    while (h.machine.work()) slices++;
    expect(slices).toBeGreaterThan(2);
    expect(done).toBe(0);
    h.flush();
    expect(done).toBe(1);
    let rows = 0;
    h.backend.scan('key', '', undefined, () => ++rows > 0);
    expect(rows).toBe(2);
    h.machine.whenCompacted(revisions, () => done++);
    h.flush();
    expect(done).toBe(2);
  });

  it('resumes after a restart', () => {
    const h = new Harness();
    for (let i = 0; i < 50; i++) h.put('a', String(i));
    h.compact(50);
    h.machine.commit(() => {});
    h.flush();
    const restarted = h.reopen();
    expect(toResultCode(restarted.get('a', { revision: 49 }))).toBe('Compacted');
    restarted.settle();
    let rows = 0;
    restarted.backend.scan('key', '', undefined, () => ++rows > 0);
    expect(rows).toBe(2);
  });
});

describe('a key changed twice in one revision', () => {
  // etcd accepts an open-ended delete together with a put of a key in its range, so the store must support both.
  it('is absent after a put and a delete', () => {
    const h = new Harness();
    h.put('b', 'old');
    const result = unwrap(h.txn({ success: [put('b', 'x'), del('a', '\0'), get('b')] }));
    expect(result.responses[1]!.response_delete_range).toMatchObject({ deleted: 1, header: { revision: 3 } });
    expect(result.responses[2]!.response_range).toMatchObject({ kvs: [], count: 0 });
    expect(h.dump()).toEqual({});
    expect(unwrap(h.put('b', 'new')).header?.revision).toBe(4);
    expect(unwrap(h.get('b')).kvs[0]).toMatchObject({ create_revision: 4, version: 1 });
    expect(unwrap(h.get('b', { revision: 3 })).kvs).toEqual([]);
    expect(text(unwrap(h.get('b', { revision: 2 })).kvs[0]!.value)).toBe('old');
  });

  it('is recreated by a delete followed by a put', () => {
    const h = new Harness();
    h.put('b', 'old');
    h.txn({ success: [del('a', '\0'), put('b', 'x')] });
    expect(unwrap(h.get('b')).kvs[0]).toMatchObject({ create_revision: 3, mod_revision: 3, version: 1 });
    h.compact(3);
    h.machine.commit(() => {});
    h.settle();
    expect(h.reopen().dump()).toEqual({ b: 'x' });
  });

  it('is rejected without side effects if ignore_value needs the deleted value (etcd panics here)', () => {
    const h = new Harness();
    h.put('b', 'old');
    expect(toResultCode(h.txn({ success: [del('a', '\0'), put('b', '', { ignore_value: true })] }))).toBe(
      'KeyNotFound',
    );
    expect(h.dump()).toEqual({ b: 'old' });
    expect(toResultCode(h.txn({ success: [del('c', '\0'), put('b', '', { ignore_value: true })] }))).toBe('ok');
  });
});

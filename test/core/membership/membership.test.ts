import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../core/errors.ts';
import { Membership } from '../../../core/membership/membership.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';

class Fixture {
  readonly backend = new MemoryBackend((task) => task());
  readonly membership = new Membership(this.backend);
  changes = 0;

  constructor() {
    this.membership.onChange = () => this.changes++;
  }

  /** Commits, then returns the membership that a new process would read from the same disk. */
  reopen(): Membership {
    this.backend.commit(() => {});
    const restored = new Membership(new MemoryBackend((task) => task(), this.backend.disk));
    restored.restore();
    return restored;
  }

  /** Returns the members, after checking that memory and disk agree. */
  get members(): Member[] {
    const restored = this.reopen();
    expect(restored.members).toEqual(this.membership.members);
    expect([...restored.removed].sort()).toEqual([...this.membership.removed].sort());
    expect(restored.clusterVersion).toBe(this.membership.clusterVersion);
    return restored.members;
  }
}

function member(id: bigint, overrides: Partial<Member> = {}): Member {
  return { ID: id, name: '', peerURLs: [`http://m${id & 0xffn}:1`], clientURLs: [], isLearner: false, ...overrides };
}

const toResultCode = (error: RosterError | undefined) => error?.code ?? 'ok';

describe('membership', () => {
  it('is initially empty', () => {
    const f = new Fixture();
    expect(f.members).toEqual([]);
    expect({
      clusterVersion: f.membership.clusterVersion,
      removedCount: f.membership.removed.size,
      changes: f.changes,
    }).toEqual({ clusterVersion: '', removedCount: 0, changes: 0 });
  });

  it('can be bootstrapped only once, and sorts members by unsigned ID', () => {
    const f = new Fixture();
    const big = 0xffff_ffff_ffff_ff03n;
    f.membership.bootstrap([member(big), member(2n, { name: 'ü' }), member(0x100n)]);
    expect(f.members.map(({ ID }) => ID)).toEqual([2n, 0x100n, big]);
    expect(f.members[0]?.name).toBe('ü');
    expect(f.changes).toBe(1);
    expect(() => f.membership.bootstrap([member(1n)])).toThrow('once');
  });

  it('adds and promotes members, and remembers removed ones', () => {
    const f = new Fixture();
    f.membership.bootstrap([member(1n)]);
    f.membership.add(member(2n, { isLearner: true }));
    expect(f.members.map(({ isLearner }) => isLearner)).toEqual([false, true]);
    const before = f.membership.members;
    f.membership.promote(2n);
    expect(f.members.map(({ isLearner }) => isLearner)).toEqual([false, false]);
    expect(before[1]?.isLearner, 'a returned member does not change later').toBe(true);
    f.membership.remove(2n);
    expect(f.members.map(({ ID }) => ID)).toEqual([1n]);
    expect({
      isRemoved2: f.membership.isRemoved(2n),
      isRemoved1: f.membership.isRemoved(1n),
      member2: f.membership.member(2n),
    }).toEqual({ isRemoved2: true, isRemoved1: false, member2: undefined });
    expect(f.changes).toBe(4);
    f.membership.promote(2n);
    expect(f.membership.member(2n)).toBeUndefined();
  });

  it('updates only the peer URLs, so a learner stays a learner (etcd #21694)', () => {
    const f = new Fixture();
    const learner = member(2n, { isLearner: true, name: 'two', clientURLs: ['http://c:1'] });
    f.membership.bootstrap([member(1n), learner]);
    expect(toResultCode(f.membership.updatePeerUrls(2n, ['http://z:1', ' http://y:1']))).toBe('ok');
    expect(f.members[1]).toEqual({ ...learner, peerURLs: ['http://y:1', 'http://z:1'] });
    expect(toResultCode(f.membership.updatePeerUrls(2n, ['http://z:1'])), 'its own URL').toBe('ok');
    const before = f.members;
    const { changes } = f;
    expect(toResultCode(f.membership.updatePeerUrls(3n, ['http://q:1']))).toBe('MemberNotFound');
    expect(toResultCode(f.membership.updatePeerUrls(2n, []))).toBe('MemberBadURLs');
    expect(toResultCode(f.membership.updatePeerUrls(2n, ['http://m1:1']))).toBe('PeerURLExist');
    expect(f.members).toEqual(before);
    expect(f.changes).toBe(changes);
  });

  it('stores the attributes that a member publishes, unless it was removed', () => {
    const f = new Fixture();
    f.membership.bootstrap([member(1n), member(2n, { isLearner: true })]);
    const attributes = { ID: 2n, name: 'two', clientURLs: ['http://c:1'] };
    expect(f.membership.setAttributes(attributes)).toBe(true);
    expect(f.members[1]).toEqual(member(2n, { isLearner: true, name: 'two', clientURLs: ['http://c:1'] }));
    f.membership.remove(2n);
    expect(f.membership.setAttributes(attributes)).toBe(false);
    expect(f.membership.setAttributes({ ...attributes, ID: 9n })).toBe(false);
    expect(f.members.map(({ ID }) => ID)).toEqual([1n]);
  });

  it('persists the cluster version', () => {
    const f = new Fixture();
    f.membership.setClusterVersion('3.6.0');
    f.membership.setClusterVersion('3.7.0');
    expect(f.reopen().clusterVersion).toBe('3.7.0');
    expect(f.changes).toBe(2);
  });

  it('switches to a new backend, as it does after a snapshot', () => {
    const f = new Fixture();
    f.membership.bootstrap([member(1n)]);
    f.membership.remove(1n);
    f.membership.setClusterVersion('3.6.0');
    const other = new Fixture();
    other.membership.bootstrap([member(5n), member(6n)]);
    other.membership.remove(6n);
    f.membership.restore(other.backend);
    expect(f.membership.members.map(({ ID }) => ID)).toEqual([5n]);
    expect([...f.membership.removed]).toEqual([6n]);
    expect(f.membership.clusterVersion).toBe('');
    f.membership.add(member(7n));
    expect(
      other.reopen().members.map(({ ID }) => ID),
      'writes to the new backend',
    ).toEqual([5n, 7n]);
  });

  it.each([
    ['members', 'x', 'member'],
    ['members', '\0\0\0\0\0\0\0\x01', 'member'],
    ['members_removed', 'x', 'removed member'],
  ] as const)('rejects a corrupt row in %s', (bucket, key, what) => {
    const f = new Fixture();
    f.backend.put(bucket, key, Buffer.from([0xff]));
    const restore = () => f.membership.restore();
    expect(restore).toThrow(RosterError);
    expect(restore).toThrow(`the store is damaged: corrupt ${what} record`);
  });
});

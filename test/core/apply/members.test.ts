import { describe, expect, it } from 'vitest';
import { HASHES_PENDING_MAX } from '../../../core/apply/hashes.ts';
import type { ClusterView } from '../../../core/machine/machine.ts';
import { LEAVE_JOINT } from '../../../core/raft/conf-change.ts';
import { ConfState } from '../../../core/raft/messages.ts';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { MemberChange } from '../../../core/wire/stored.ts';
import { Harness, toResultCode } from './harness.ts';

const HEADER = { cluster_id: 0n, member_id: 0n, revision: 0, raft_term: 0 };
const HEALTHY_CLUSTER: ClusterView = { lastIndex: 10, isActive: () => true, match: () => 10 };

function conf(voters: bigint[], learners: bigint[] = []): ConfState {
  return { ...createDefaultMessage(ConfState), voters, learners };
}

function member(id: bigint, overrides: Partial<m.Member> = {}): m.Member {
  return { ...createDefaultMessage(m.Member), ID: id, peerURLs: [`http://m${id}:1`], ...overrides };
}

function applyChange(
  h: Harness,
  memberChange: Omit<MemberChange, 'id'>,
  after: ConfState,
  term = 1,
): object | undefined {
  const context = encode(MemberChange, { id: 77n, ...memberChange });
  const index = h.machine.appliedIndex + 1;
  return h.machine.applyConfChange(index, term, { ...LEAVE_JOINT, context }, after);
}

function bootstrapCluster(...ids: bigint[]): Harness {
  const h = new Harness();
  h.machine.bootstrap(
    ids.map((id) => member(id, { name: `m${id}` })),
    conf(ids),
  );
  h.commit();
  return h;
}

describe("a member's initial state", () => {
  it('is stored before any entry is applied', () => {
    const h = new Harness();
    h.machine.bootstrap([member(1n), member(2n)], conf([1n, 2n]));
    expect(h.machine.confState).toEqual(conf([1n, 2n]));
    expect(h.machine.pendingWrites).toBeGreaterThan(0);
    h.commit();
    expect(h.machine.pendingWrites).toBe(0);
    expect(decode(ConfState, h.backend.get('meta', 'confState')!)).toEqual(conf([1n, 2n]));
    const { machine } = h.reopen();
    expect({ appliedIndex: machine.appliedIndex, appliedTerm: machine.appliedTerm }).toEqual({
      appliedIndex: 0,
      appliedTerm: 0,
    });
    expect(machine.confState).toEqual(conf([1n, 2n]));
    expect(machine.membership.members).toEqual([member(1n), member(2n)]);
  });

  it('can have members but no voters until a snapshot arrives', () => {
    const h = new Harness();
    h.machine.bootstrap([member(1n), member(2n)], conf([]));
    h.commit();
    const { machine } = h.reopen();
    expect(machine.confState).toEqual(conf([]));
    expect(machine.membership.members).toHaveLength(2);
  });

  it('can be set only once', () => {
    expect(() => bootstrapCluster(1n).machine.bootstrap([], conf([1n]))).toThrow('once');
  });

  it('can be added to data written by a version that did not store members', () => {
    const h = new Harness();
    h.put('a', '1');
    h.commit();
    const restarted = h.reopen();
    restarted.machine.bootstrap([member(1n)], conf([1n]));
    restarted.commit();
    const { machine } = restarted.reopen();
    expect({
      appliedIndex: machine.appliedIndex,
      confState: machine.confState,
      revision: machine.store.revision,
    }).toEqual({ appliedIndex: 1, confState: conf([1n]), revision: 2 });
  });
});

describe('configuration changes', () => {
  it('return the new member list and are committed atomically with their index', () => {
    const h = bootstrapCluster(1n);
    const added = member(2n, { isLearner: true });
    expect(applyChange(h, { add: added }, conf([1n], [2n]))).toEqual({
      header: HEADER,
      member: added,
      members: [member(1n, { name: 'm1' }), added],
    });
    expect(h.machine.confState).toEqual(conf([1n], [2n]));
    h.commit();
    expect(applyChange(h, { promote: 2n }, conf([1n, 2n]), 3)).toEqual({
      header: HEADER,
      members: [member(1n, { name: 'm1' }), member(2n)],
    });
    expect({ appliedIndex: h.machine.appliedIndex, appliedTerm: h.machine.appliedTerm }).toEqual({
      appliedIndex: 2,
      appliedTerm: 3,
    });
    const before = h.reopen().machine;
    expect({ appliedIndex: before.appliedIndex, confState: before.confState }).toEqual({
      appliedIndex: 1,
      confState: conf([1n], [2n]),
    });
    expect(before.membership.member(2n)?.isLearner).toBe(true);
    h.commit();
    const after = h.reopen().machine;
    expect({ appliedIndex: after.appliedIndex, appliedTerm: after.appliedTerm, confState: after.confState }).toEqual({
      appliedIndex: 2,
      appliedTerm: 3,
      confState: conf([1n, 2n]),
    });
    expect(after.membership.member(2n)?.isLearner).toBe(false);
    expect(applyChange(h, { remove: 1n }, conf([2n]), 3)).toEqual({ header: HEADER, members: [member(2n)] });
    expect(h.machine.membership.isRemoved(1n)).toBe(true);
  });

  it('exit the joint configuration and change nothing else if they have no context', () => {
    const h = bootstrapCluster(1n);
    expect(h.machine.applyConfChange(1, 1, LEAVE_JOINT, conf([1n, 2n]))).toBeUndefined();
    expect(h.machine.membership.members).toHaveLength(1);
    expect({ appliedIndex: h.machine.appliedIndex, confState: h.machine.confState }).toEqual({
      appliedIndex: 1,
      confState: conf([1n, 2n]),
    });
  });

  it('must be applied in order', () => {
    const h = bootstrapCluster(1n);
    expect(() => h.machine.applyConfChange(2, 1, LEAVE_JOINT, conf([1n]))).toThrow('in order');
  });

  it('respect maxLearners and strictReconfigCheck', () => {
    const add = { id: 1n, add: member(9n, { isLearner: true }) };
    const check = (h: Harness) => {
      h.machine.bootstrap([member(1n), member(2n, { isLearner: true })], conf([1n], [2n]));
      return [
        toResultCode(h.machine.checkMemberChange(add, HEALTHY_CLUSTER)),
        toResultCode(h.machine.checkMemberChange({ id: 1n, promote: 2n }, HEALTHY_CLUSTER)),
      ];
    };
    expect(check(new Harness())).toEqual(['TooManyLearners', 'MemberNotEnoughStarted']);
    expect(check(new Harness({ maxLearners: 2, strictReconfigCheck: false }))).toEqual(['ok', 'ok']);
  });
});

describe('member entries', () => {
  it('update peer URLs, and reject an unknown member or a URL already in use', () => {
    const h = bootstrapCluster(1n, 2n);
    const update = (ID: bigint, peerURLs: string[]) => h.apply({ member_update: { ID, peerURLs } });
    expect(update(2n, ['http://z:1'])).toEqual({
      header: HEADER,
      members: [member(1n, { name: 'm1' }), member(2n, { name: 'm2', peerURLs: ['http://z:1'] })],
    });
    expect(toResultCode(update(9n, ['http://z:2']))).toBe('MemberNotFound');
    expect(toResultCode(update(2n, ['http://m1:1']))).toBe('PeerURLExist');
    expect(h.machine.store.revision).toBe(1);
  });

  it("set a member's name and client URLs, and reject a removed member", () => {
    const h = bootstrapCluster(1n, 2n);
    const setAttributes = (ID: bigint) =>
      h.apply({ member_attributes: { ID, name: 'new', clientURLs: ['http://c:1'] } });
    expect(setAttributes(1n)).toEqual({ header: HEADER });
    expect(h.machine.membership.member(1n)).toMatchObject({ name: 'new', clientURLs: ['http://c:1'] });
    applyChange(h, { remove: 2n }, conf([1n]));
    expect(toResultCode(setAttributes(2n))).toBe('MemberNotFound');
    expect(h.machine.membership.members).toHaveLength(1);
  });

  it('set the cluster version', () => {
    const h = bootstrapCluster(1n);
    expect(h.apply({ cluster_version: { version: '3.7.0', release: '' } })).toEqual({ header: HEADER });
    h.commit();
    expect(h.reopen().machine.membership.clusterVersion).toBe('3.7.0');
  });

  it('set the version that all members support', () => {
    const h = bootstrapCluster(1n);
    expect(h.machine.allMembersSupport('0.2.0')).toBe(false);
    h.apply({ cluster_version: { version: '3.7.0', release: '0.2.1' } });
    h.commit();
    const { machine } = h.reopen();
    expect(['0.2.0', '0.2.1', '0.3.0'].map((release) => machine.allMembersSupport(release))).toEqual([
      true,
      true,
      false,
    ]);
  });

  it('disable features newer than the downgrade target', () => {
    const h = bootstrapCluster(1n);
    h.apply({ cluster_version: { version: '3.7.0', release: '0.3.0' } });
    h.apply({ downgrade: { version: '3.6.0' } });
    expect(h.machine.allMembersSupport('0.3.0')).toBe(true);
    h.apply({ downgrade: { version: '0.2.0' } });
    h.commit();
    const { machine } = h.reopen();
    expect(['0.2.0', '0.3.0'].map((release) => machine.allMembersSupport(release))).toEqual([true, false]);
    expect(machine.keepsAuthors).toBe(true);
    h.apply({ downgrade: { version: '0.1.0' } });
    expect(h.machine.keepsAuthors).toBe(false);
  });
});

describe('leases', () => {
  it('can be renewed, report the remaining TTL, and produce checkpoints for all members', () => {
    const h = new Harness({ leaseCheckpointIntervalMs: 1_000 });
    h.grant(5n, 10n);
    h.put('k', '', { lease: 5n });
    h.machine.setLeader(true);
    expect(h.machine.renewLease(5n)).toBe(10);
    expect(h.machine.renewLease(6n)).toBeUndefined();
    h.clock.ms += 4_000;
    expect(h.machine.leaseTimeToLive(5n, true)).toEqual({
      header: { ...HEADER, revision: 2 },
      ID: 5n,
      TTL: 6,
      grantedTTL: 10,
      keys: ['k'],
    });
    expect(h.machine.leaseTimeToLive(5n, false).keys).toEqual([]);
    expect(h.machine.leaseTimeToLive(6n, true)).toMatchObject({ ID: 6n, TTL: -1, grantedTTL: 0, keys: [] });
    const checkpoints = h.machine.leaseCheckpoints(10);
    expect(checkpoints).toEqual([{ ID: 5n, remaining_TTL: 6 }]);
    expect(h.apply({ lease_checkpoint: { checkpoints } })).toEqual({ header: { ...HEADER, revision: 2 } });
    h.commit();
    const { machine } = h.reopen();
    machine.setLeader(true);
    // The new leader extends the lease by 1 s because it may have missed a renewal, but never reports more than the
    // checkpointed TTL.
    expect(machine.leaseTimeToLive(5n, false).TTL).toBe(6);
    expect(machine.expiredLeases(9)).toEqual([]);
  });
});

describe('hashes', () => {
  it('are computed in the background during a compaction, and are unchanged after a restart', () => {
    const h = new Harness();
    for (let i = 0; i < 1_000; i++) h.put(`k${i % 10}`, `${i}`);
    h.compact(900);
    let wakeups = 0;
    h.machine.onWork = () => wakeups++;
    const results: object[] = [];
    h.machine.hashKeys(0, (result) => results.push(result));
    h.machine.hashKeys(899, (result) => results.push({ code: toResultCode(result) }));
    h.machine.hashKeys(2_000, (result) => results.push({ code: toResultCode(result) }));
    expect(wakeups).toBeGreaterThan(0);
    expect(results).toEqual([]);
    h.settle();
    expect(results).toHaveLength(3);
    expect(results[0]).toMatchObject({ revision: 1_001, compactRevision: 900 });
    expect(results.slice(1)).toEqual([{ code: 'Compacted' }, { code: 'FutureRev' }]);
    h.commit();
    const restarted = h.reopen();
    restarted.machine.hashKeys(1_001, (result) => results.push(result));
    restarted.settle();
    expect(results[3]).toEqual(results[0]);
  });

  it('are rejected when too many requests are pending', () => {
    const h = new Harness();
    const codes: string[] = [];
    for (let i = 0; i <= HASHES_PENDING_MAX; i++) h.machine.hashKeys(0, (result) => codes.push(toResultCode(result)));
    expect(codes).toEqual(['RequestTooManyRequests']);
    h.machine.hashBackend((result) => codes.push(toResultCode(result as object)));
    h.flush();
    expect(codes).toEqual(['RequestTooManyRequests', 'RequestTooManyRequests']);
    h.settle();
    expect(codes.slice(2)).toEqual(Array.from({ length: HASHES_PENDING_MAX }, () => 'ok'));
  });

  it('cover every entry applied to the backend', () => {
    const h = new Harness();
    const hashes: unknown[] = [];
    const hash = () => {
      h.machine.hashBackend((result) => hashes.push(result));
      h.settle();
    };
    hash();
    h.put('a', '1');
    hash();
    h.apply({ cluster_version: { version: '3.7.0', release: '' } });
    hash();
    expect(new Set(hashes).size).toBe(3);
  });

  it.each(['keys', 'backend'])('are recomputed when a snapshot is installed (%s)', (kind) => {
    const source = new Harness();
    source.machine.bootstrap([member(1n)], conf([1n]));
    for (let i = 0; i < 7_000; i++) source.put(`k${i}`, 'theirs');
    source.commit();
    const h = new Harness();
    for (let i = 0; i < 6_000; i++) h.put(`k${i}`, 'ours');
    h.commit();
    const requestHash = ({ machine }: Harness) => {
      const results: unknown[] = [];
      if (kind === 'keys') machine.hashKeys(0, (result) => results.push(result));
      else machine.hashBackend((result) => results.push(result));
      return results;
    };
    const results = requestHash(h);
    h.flush();
    h.machine.work();
    h.installFrom(source);
    expect(results, 'not finished yet').toEqual([]);
    h.settle();
    const expected = requestHash(source);
    source.settle();
    expect(results).toEqual(expected);
    expect(h.machine.membership.members).toEqual([member(1n)]);
    expect(h.machine.confState).toEqual(conf([1n]));
  });
});

describe('the agreed cluster version', () => {
  it('raises the token limit only while all members support the higher limit', () => {
    const h = bootstrapCluster(1n);
    let index = 0;
    const logIn = (count: number, { tokens } = h.machine.auth) => {
      for (let i = 0; i < count; i++) tokens.add(`${++index}`.padStart(32), 'agent', index);
      return [tokens.size, tokens.isFull('agent')];
    };
    h.apply({ cluster_version: { version: '3.7.0', release: '0.2.0' } });
    expect(logIn(2_500)).toEqual([2_000, true]);
    h.apply({ cluster_version: { version: '3.7.0', release: '0.3.0' } });
    expect(logIn(8_000)).toEqual([10_000, false]);
    h.commit();
    expect(h.reopen().machine.auth.tokens.isFull('agent')).toBe(false);
    h.apply({ downgrade: { version: '0.2.0' } });
    expect(logIn(1)).toEqual([10_000, true]);
  });

  it('has no agreed version if the stored record lacks one', () => {
    const h = bootstrapCluster(1n);
    h.apply({ cluster_version: { version: '3.7.0', release: '0.2.0' } });
    h.commit();
    const record = h.machine.backend.get('meta', 'confState')!;
    h.machine.backend.put('meta', 'confState', encode(ConfState, decode(ConfState, record)));
    h.machine.backend.commit(() => {});
    h.settle();
    const { machine } = h.reopen();
    expect(machine.confState).toEqual(h.machine.confState);
    expect(machine.agreedVersion).toBe('');
  });
});

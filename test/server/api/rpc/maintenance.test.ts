import { describe, expect, it } from 'vitest';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import { ROSTER_VERSION } from '../../../../server/config/version.ts';
import { RpcHarness } from './harness.ts';

const path = (method: string) => `/etcdserverpb.Maintenance/${method}`;
const put = (r: RpcHarness, key: string) => r.ok('/etcdserverpb.KV/Put', { key, value: Buffer.from('v') });

describe('MoveLeader', () => {
  it('is rejected by a member that is not the leader', () => {
    const r = new RpcHarness({ voters: [1n, 2n] });
    expect(r.code(path('MoveLeader'), { targetID: 2n })).toBe('NotLeader');
    r.deliverHeartbeat(2n);
    expect(r.code(path('MoveLeader'), { targetID: 1n })).toBe('NotLeader');
  });

  it('requires a voter as the target and accepts the current leader', () => {
    const r = new RpcHarness({ learners: [3n] });
    expect(r.code(path('MoveLeader'), { targetID: 9n })).toBe('BadLeaderTransferee');
    expect(r.code(path('MoveLeader'), { targetID: 3n })).toBe('BadLeaderTransferee');
    expect(r.ok(path('MoveLeader'), { targetID: 1n })).toEqual({});
  });
});

describe('Hash and HashKV', () => {
  it('hash the state of this member, at any revision that is not compacted', () => {
    const r = new RpcHarness();
    const empty = r.ok<m.HashResponse>(path('Hash')).hash;
    for (let i = 0; i < 300; i++) put(r, `k${i % 7}`);
    const hash = r.ok<m.HashResponse>(path('Hash'));
    expect(hash.hash).not.toBe(empty);
    expect(hash.header).toMatchObject({ cluster_id: 77n, member_id: 1n, revision: 301 });
    const now = r.ok<m.HashKVResponse>(path('HashKV'));
    expect(now).toMatchObject({ compact_revision: -1, hash_revision: 301, header: { revision: 301 } });
    expect(r.ok(path('HashKV'), { revision: 301 })).toEqual(now);
    r.ok('/etcdserverpb.KV/Compact', { revision: 200 });
    expect(r.ok(path('HashKV'), { revision: 300 })).toMatchObject({ compact_revision: 200, hash_revision: 300 });
    expect(r.code(path('HashKV'), { revision: 199 })).toBe('Compacted');
    expect(r.code(path('HashKV'), { revision: 302 })).toBe('FutureRev');
  });
});

describe('Status', () => {
  it('reports the leader, and that this member is not a learner', () => {
    const r = new RpcHarness();
    expect(r.ok<m.StatusResponse>(path('Status'))).toMatchObject({ leader: 1n, errors: [], isLearner: false });
  });
});

describe('Lease', () => {
  const lease = (method: string) => `/etcdserverpb.Lease/${method}`;

  it('LeaseKeepAlive responds in order, with TTL 0 for an unknown lease', () => {
    const r = new RpcHarness();
    r.ok(lease('LeaseGrant'), { ID: 5n, TTL: 10n });
    const stream = r.open(lease('LeaseKeepAlive'));
    for (const ID of [5n, 6n, 5n]) stream.handler.message({ ...createDefaultMessage(m.LeaseKeepAliveRequest), ID });
    stream.handler.halfClose();
    r.settle();
    const seen = (stream.sent as m.LeaseKeepAliveResponse[]).map(({ ID, TTL, header }) => [ID, TTL, header?.revision]);
    expect(seen).toEqual([
      [5n, 10, 1],
      [6n, 0, 1],
      [5n, 10, 1],
    ]);
    expect(stream.ended).toBe('ok');
  });

  it('LeaseTimeToLive returns the remaining time, and -1 for an unknown lease', () => {
    const r = new RpcHarness();
    r.ok(lease('LeaseGrant'), { ID: 5n, TTL: 10n });
    r.ok('/etcdserverpb.KV/Put', { key: 'k', lease: 5n });
    r.nowMs += 3_500;
    expect(r.ok(lease('LeaseTimeToLive'), { ID: 5n, keys: true })).toEqual({
      header: { cluster_id: 77n, member_id: 1n, revision: 2, raft_term: r.node.term },
      ID: 5n,
      TTL: 6,
      grantedTTL: 10,
      keys: ['k'],
    });
    expect(r.ok(lease('LeaseTimeToLive'), { ID: 6n })).toMatchObject({ ID: 6n, TTL: -1, grantedTTL: 0, keys: [] });
  });
});

describe('Defragment', () => {
  it('responds immediately without a header, as etcd does', () => {
    const r = new RpcHarness();
    put(r, 'k');
    expect(r.ok(path('Defragment'))).toEqual({});
  });
});

describe('Downgrade', () => {
  const { VALIDATE, ENABLE, CANCEL } = m.DowngradeAction.values;
  const downgrade = (r: RpcHarness, action: number, version = '') => r.code(path('Downgrade'), { action, version });
  const createVersionedHarness = () => {
    const r = new RpcHarness();
    r.node.propose({ cluster_version: { version: '3.7.0', release: '' } }, () => {});
    r.settle();
    return r;
  };

  it('accepts only the previous minor version', () => {
    const r = createVersionedHarness();
    for (const version of ['3.6', '3.6.0', '3.6.17']) expect(downgrade(r, VALIDATE, version)).toBe('ok');
    for (const version of ['3.5', '3.7', '3.8', '2.6']) {
      expect(downgrade(r, VALIDATE, version)).toBe('InvalidDowngradeTargetVersion');
      expect(downgrade(r, ENABLE, version)).toBe('InvalidDowngradeTargetVersion');
    }
    for (const version of ['', '3', 'v3.6', '3.6.x', '3.6.0.0']) {
      expect(downgrade(r, VALIDATE, version)).toBe('WrongDowngradeVersionFormat');
    }
    expect(r.ok(path('Downgrade'), { action: VALIDATE, version: '3.6' })).toMatchObject({
      version: '3.7',
      header: { cluster_id: 77n, revision: 1 },
    });
    expect(downgrade(new RpcHarness(), VALIDATE, '3.6')).toBe('ClusterVersionUnavailable');
    expect(downgrade(r, 9, '3.6')).toBe('Other');
  });

  it('stays in progress until canceled and is reported by Status', () => {
    const r = createVersionedHarness();
    const info = () => r.ok<m.StatusResponse>(path('Status')).downgradeInfo;
    expect(info()).toEqual({ enabled: false, targetVersion: '' });
    expect(r.ok(path('Downgrade'), { action: ENABLE, version: '3.6' })).toMatchObject({ version: '3.7' });
    expect(info()).toEqual({ enabled: true, targetVersion: '3.6.0' });
    expect(downgrade(r, VALIDATE, '3.6')).toBe('DowngradeInProcess');
    expect(downgrade(r, ENABLE, '3.6')).toBe('DowngradeInProcess');
    expect(downgrade(r, CANCEL)).toBe('ok');
    expect(info()).toEqual({ enabled: false, targetVersion: '' });
    expect(r.ok(path('Downgrade'), { action: CANCEL })).toMatchObject({ version: '3.7' });
  });

  it.each([VALIDATE, ENABLE])(
    'names the version to downgrade to first if the target is too old (action %i)',
    (action) => {
      const r = createVersionedHarness();
      expect(r.call(path('Downgrade'), { action, version: '0.4' })).toMatchObject({
        message: `cannot downgrade from ${ROSTER_VERSION} to 0.4.0; downgrade every member to 0.5.0 first`,
      });
      expect(r.context.machine.membership.downgradeTarget).toBe('');
    },
  );

  it('accepts the previous Roster version and disables newer features', () => {
    const r = createVersionedHarness();
    r.node.propose({ cluster_version: { version: '3.7.0', release: ROSTER_VERSION } }, () => {});
    r.settle();
    const everyMemberHas = () => r.context.machine.allMembersSupport(ROSTER_VERSION);
    for (const version of [ROSTER_VERSION, '2.9.0']) {
      expect(downgrade(r, ENABLE, version)).toBe('InvalidDowngradeTargetVersion');
    }
    expect(r.ok(path('Downgrade'), { action: VALIDATE, version: '0.5' })).toMatchObject({ version: ROSTER_VERSION });
    expect(everyMemberHas()).toBe(true);
    expect(r.ok(path('Downgrade'), { action: ENABLE, version: '0.5' })).toMatchObject({ version: '0.5.0' });
    expect(everyMemberHas()).toBe(false);
    expect(r.ok<m.StatusResponse>(path('Status'))).toMatchObject({
      downgradeInfo: { enabled: true, targetVersion: '0.5.0' },
      roster: { release: ROSTER_VERSION, clusterRelease: '0.5.0' },
    });
    expect(downgrade(r, ENABLE, '0.5.0')).toBe('DowngradeInProcess');
    expect(r.ok(path('Downgrade'), { action: CANCEL })).toMatchObject({ version: '3.7' });
  });
});

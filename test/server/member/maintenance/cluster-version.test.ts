import { describe, expect, it } from 'vitest';
import type { ProposedRequest, ResultOf } from '../../../../core/machine/machine.ts';
import type { Member } from '../../../../core/wire/messages.ts';
import {
  decideClusterVersion,
  decideRelease,
  monitorClusterVersion,
} from '../../../../server/member/maintenance/cluster-version.ts';

describe('decideClusterVersion()', () => {
  it.each([
    ['', ['3.7.1'], '3.7.0'],
    ['', ['3.7.1', '3.6.9', '3.7.0'], '3.6.0'],
    // An unreachable member's version is unknown.
    ['', ['3.7.1', undefined], '3.0.0'],
    ['3.6.0', ['3.7.1', undefined], undefined],
    ['3.0.0', ['3.7.1', '3.7.2'], '3.7.0'],
    // The cluster version never decreases, and patch versions are ignored.
    ['3.7.0', ['3.7.1', '3.6.0'], undefined],
    ['3.7.0', ['3.7.1', '3.7.9'], undefined],
    ['3.7.0', ['3.10.0', '4.0.0'], '3.10.0'],
    ['3.7.0', ['3.8.0', 'nonsense'], undefined],
    ['', [], undefined],
  ])('given cluster version %j and member versions %j, returns %j', (current, versions, expected) => {
    expect(decideClusterVersion(current, versions)).toBe(expected);
  });
});

describe('decideRelease()', () => {
  const member = (release: string, clusterRelease: string) => ({ etcdserver: '3.7.1', release, clusterRelease });

  it.each([
    ['is first set when every member responds', '', [member('0.6.0', ''), member('0.6.0', '')], '0.6.0'],
    [
      'advances when the last member is upgraded',
      '0.5.0',
      [member('0.6.0', '0.5.0'), member('0.6.0', '0.5.0')],
      '0.6.0',
    ],
    [
      'is unchanged while one member runs an older version',
      '0.5.0',
      [member('0.6.0', '0.5.0'), member('0.5.0', '0.5.0')],
      undefined,
    ],
    ['drops when a member is downgraded', '0.6.0', [member('0.6.0', '0.6.0'), member('0.5.0', '0.6.0')], '0.5.0'],
    ['does not advance unless every member responds', '', [member('0.6.0', ''), undefined], undefined],
    ['drops even if another member is unreachable', '0.7.0', [member('0.6.0', '0.7.0'), undefined], '0.6.0'],
    [
      'is proposed again for a member that missed it',
      '0.6.0',
      [member('0.6.0', '0.6.0'), member('0.6.0', '')],
      '0.6.0',
    ],
    [
      'is unchanged when all members already have it',
      '0.6.0',
      [member('0.6.0', '0.6.0'), member('0.10.0', '0.6.0')],
      undefined,
    ],
  ])('%s', (_, agreed, members, expected) => {
    expect(decideRelease(agreed, members)).toBe(expected);
  });

  it('does not rise above the downgrade target', () => {
    const members = [member('0.7.0', '0.6.0'), member('0.7.0', '0.6.0')];
    expect(decideRelease('0.6.0', members, '0.6.0')).toBeUndefined();
    expect(decideRelease('0.6.0', members)).toBe('0.7.0');
  });
});

describe('monitorClusterVersion()', () => {
  const member = (ID: bigint, url: string): Member => ({
    ID,
    name: '',
    peerURLs: ['http://dead:1', url],
    clientURLs: [],
    isLearner: false,
  });

  it.each([
    ['completes a downgrade when all members run the target version', '0.6.0', [{ downgrade: { version: '' } }]],
    ['continues a downgrade until all members run the target version', '0.5.0', []],
  ])('%s', async (_, downgradeTarget, expected) => {
    const stop = new AbortController();
    const proposed: object[] = [];
    const status = { isLeader: true, id: 1n, leader: 1n, isLearner: false, term: 1, commitIndex: 0, appliedIndex: 0 };
    const deps = {
      node: {
        propose<R extends ProposedRequest>(request: R, done: (result: ResultOf<R>) => void) {
          proposed.push(request);
          done({} as never);
          stop.abort();
        },
        status: () => status,
      },
      selfId: 1n,
      own: { etcdserver: '3.7.1', release: '0.6.0' },
      membership: () => ({
        members: [member(1n, 'http://a:1'), member(2n, 'http://b:1')],
        clusterVersion: '3.7.0',
        downgradeTarget,
      }),
      agreedRelease: () => downgradeTarget,
      async askVersion() {
        setTimeout(() => stop.abort());
        return { etcdserver: '3.7.1', release: '0.6.0', clusterRelease: downgradeTarget };
      },
    };
    await monitorClusterVersion(deps, stop.signal);
    expect(proposed).toEqual(expected);
  });

  it('does not undo a downgrade that begins while it fetches the versions', async () => {
    const stop = new AbortController();
    const proposed: object[] = [];
    const status = { isLeader: true, id: 1n, leader: 1n, isLearner: false, term: 1, commitIndex: 0, appliedIndex: 0 };
    const members = [member(1n, 'http://a:1'), member(2n, 'http://b:1')];
    let downgradeTarget = '';
    const deps = {
      node: {
        propose<R extends ProposedRequest>(request: R, done: (result: ResultOf<R>) => void) {
          proposed.push(request);
          done({} as never);
          stop.abort();
        },
        status: () => status,
      },
      selfId: 1n,
      own: { etcdserver: '3.7.1', release: '0.6.0' },
      membership: () => ({ members, clusterVersion: '3.7.0', downgradeTarget }),
      agreedRelease: () => downgradeTarget || '0.6.0',
      async askVersion() {
        downgradeTarget = '0.5.0';
        return { etcdserver: '3.7.1', release: '0.6.0', clusterRelease: '0.6.0' };
      },
    };
    await monitorClusterVersion(deps, stop.signal);
    expect(proposed).toEqual([{ cluster_version: { version: '3.7.0', release: '0.5.0' } }]);
  });

  it('proposes the highest common version once, and only on the leader', async () => {
    const membership = {
      members: [member(1n, 'http://a:1'), member(2n, 'http://b:1')],
      clusterVersion: '',
      downgradeTarget: '',
    };
    const stop = new AbortController();
    const proposed: object[] = [];
    let isLeader = false;
    let rounds = 0;
    const deps = {
      node: {
        propose<R extends ProposedRequest>(request: R, done: (result: ResultOf<R>) => void) {
          proposed.push(request.cluster_version!);
          membership.clusterVersion = request.cluster_version!.version;
          done({} as never);
          stop.abort();
        },
        status() {
          rounds++;
          return { isLeader, id: 1n, leader: 1n, isLearner: false, term: 1, commitIndex: 0, appliedIndex: 0 };
        },
      },
      selfId: 1n,
      own: { etcdserver: '3.7.1', release: '0.6.0' },
      membership: () => membership,
      agreedRelease: () => '',
      async askVersion(url: string) {
        if (url === 'http://b:1') return { etcdserver: '3.6.4', release: '0.7.0', clusterRelease: '' };
        throw new Error('no answer');
      },
    };
    const running = monitorClusterVersion(deps, stop.signal);
    await expect.poll(() => rounds).toBeGreaterThan(1);
    expect(proposed).toEqual([]);
    isLeader = true;
    await running;
    expect(proposed).toEqual([{ version: '3.6.0', release: '0.6.0' }]);
  });
});

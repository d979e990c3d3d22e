import pino from 'pino';
import { describe, expect, it } from 'vitest';
import { UsageError } from '../../../../core/util/usage-error.ts';
import type { Member } from '../../../../core/wire/messages.ts';
import { computeClusterId, computeMemberId } from '../../../../server/config/identity.ts';
import { readServeFlags } from '../../../../server/config/serve-flags.ts';
import { bootstrap, type FetchCluster, type RemoteCluster } from '../../../../server/member/start/bootstrap.ts';

const log = pino({ level: 'silent' });
const urls = { a: 'http://a:1', b: 'http://b:1', c: 'http://c:1', d: 'http://d:1' } as const;
type Name = keyof typeof urls;
const computeId = (name: Name) => computeMemberId([urls[name]], 'etcd-cluster');

function member(name: Name, overrides: Partial<Member> = {}): Member {
  return {
    ID: computeId(name),
    name,
    peerURLs: [urls[name]],
    clientURLs: [`http://${name}:2`],
    isLearner: false,
    ...overrides,
  };
}

/** A member that was added but has not started yet. */
const addedMember = (name: Name, overrides: Partial<Member> = {}) =>
  member(name, { ID: 77n, name: '', clientURLs: [], ...overrides });

const noResponse: FetchCluster = (url) => Promise.reject(new Error(`${url} is silent`));
const respondWith = (responses: Partial<Record<Name, RemoteCluster>>): FetchCluster => {
  const byUrl = new Map(Object.entries(responses).map(([name, response]) => [urls[name as Name] as string, response]));
  return (url, timeoutMs) => {
    const response = byUrl.get(url);
    return response === undefined ? noResponse(url, timeoutMs) : Promise.resolve(response);
  };
};

function runBootstrap(name: Name, names: readonly Name[], state: 'new' | 'existing', queryCluster: FetchCluster) {
  const flags = readServeFlags(
    [
      '--name',
      name,
      '--initial-advertise-peer-urls',
      urls[name],
      '--initial-cluster-state',
      state,
      '--initial-cluster',
      names.map((other) => `${other}=${urls[other]}`).join(','),
    ],
    {},
  );
  return bootstrap(flags, queryCluster, log);
}

describe('a new cluster', () => {
  it('has the same members and IDs on every initial member', async () => {
    const [a, b, c] = await Promise.all(
      (['a', 'b', 'c'] as const).map((name) => runBootstrap(name, ['c', 'a', 'b'], 'new', noResponse)),
    );
    expect(a!.members).toEqual(b!.members);
    expect(a!.members).toEqual(c!.members);
    expect(a!.members.map(({ ID }) => ID)).toEqual(a!.voters);
    expect([...a!.voters].sort()).toEqual([computeId('a'), computeId('b'), computeId('c')].sort());
    expect(a!.identity).toEqual({
      memberId: computeId('a'),
      clusterId: computeClusterId([computeId('a'), computeId('b'), computeId('c')]),
    });
    expect(b!.identity.memberId).toBe(computeId('b'));
    expect(a!.members.map(({ name }) => name).sort()).toEqual(['a', 'b', 'c']);
  });

  it('with a single member does not contact other members', async () => {
    const ask: FetchCluster = () => {
      throw new Error('asked');
    };
    expect((await runBootstrap('a', ['a'], 'new', ask)).voters).toEqual([computeId('a')]);
  });

  it('cannot be bootstrapped by a member that was started before and lost its data', async () => {
    const running = {
      clusterId: computeClusterId([computeId('a'), computeId('b'), computeId('c')]),
      members: [member('a'), member('b'), member('c')],
    };
    await expect(runBootstrap('a', ['a', 'b', 'c'], 'new', respondWith({ c: running }))).rejects.toThrow(
      /^member [0-9a-f]+ has already been bootstrapped/,
    );
    const neverStarted = { ...running, members: [member('a', { clientURLs: [] }), member('b'), member('c')] };
    await expect(runBootstrap('a', ['a', 'b', 'c'], 'new', respondWith({ c: neverStarted }))).resolves.toBeDefined();
    const otherCluster = { ...running, clusterId: 5n };
    await expect(runBootstrap('a', ['a', 'b', 'c'], 'new', respondWith({ c: otherCluster }))).resolves.toBeDefined();
  });

  it('is rejected when the flags conflict', async () => {
    await expect(runBootstrap('a', ['b', 'c'], 'new', noResponse)).rejects.toThrow(UsageError);
  });
});

describe('joining a cluster', () => {
  const existingMembers = [member('a'), member('b'), member('c')];

  it('takes the IDs from the cluster and starts with an empty configuration', async () => {
    const remote = { clusterId: 9n, members: [...existingMembers, addedMember('d', { isLearner: true })] };
    const joined = await runBootstrap('d', ['a', 'b', 'c', 'd'], 'existing', respondWith({ b: remote }));
    expect(joined.identity).toEqual({ memberId: 77n, clusterId: 9n });
    expect(joined.voters).toEqual([]);
    expect(joined.members.map(({ ID }) => ID)).toEqual(
      remote.members.map(({ ID }) => ID).sort((x, y) => (x < y ? -1 : 1)),
    );
  });

  it('trusts a member list that includes the new member over stale lists', async () => {
    const behind = { clusterId: 9n, members: existingMembers };
    const current = { clusterId: 9n, members: [...existingMembers, addedMember('d')] };
    const ask = respondWith({ a: behind, b: behind, c: current });
    expect((await runBootstrap('d', ['a', 'b', 'c', 'd'], 'existing', ask)).identity.memberId).toBe(77n);
  });

  it.each([
    [
      'the member was not added',
      existingMembers,
      'd is not a member of the cluster; add it first with rosterctl member add d --peer-urls=http://d:1',
    ],
    [
      '--initial-cluster lists a different number of members',
      [member('a'), member('b'), addedMember('d')],
      /^member count is unequal: the cluster has 3 .* lists 4$/,
    ],
    [
      '--initial-cluster lists a different member',
      [member('a'), member('b'), member('c', { peerURLs: ['http://x:1'] }), addedMember('d')],
      'unmatched member while checking PeerURLs: the cluster has no member with the URLs http://c:1',
    ],
    [
      'the member has already been started',
      [...existingMembers, member('d')],
      /has been started before, but its data directory is empty/,
    ],
  ])('is rejected when %s', async (_what, members, message) => {
    const ask = respondWith({ a: { clusterId: 9n, members } });
    await expect(runBootstrap('d', ['a', 'b', 'c', 'd'], 'existing', ask)).rejects.toThrow(message);
  });

  it('names the members that did not respond', async () => {
    await expect(runBootstrap('d', ['a', 'd'], 'existing', noResponse)).rejects.toThrow(
      'cannot fetch cluster info from peer urls: none of the members in --initial-cluster responded (http://a:1: http://a:1 is silent)',
    );
    await expect(runBootstrap('d', ['d'], 'existing', noResponse)).rejects.toThrow(
      'requires --initial-cluster to list the existing members',
    );
  });
});

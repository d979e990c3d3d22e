import { describe, expect, it } from 'vitest';
import { UsageError } from '../../../core/util/usage-error.ts';
import { computeMemberId } from '../../../server/config/identity.ts';
import { parseInitialCluster, resolveInitialMembers } from '../../../server/config/initial-cluster.ts';
import { readServeFlags } from '../../../server/config/serve-flags.ts';

const read = (...args: string[]) => resolveInitialMembers(readServeFlags(args, {}));

describe('parseInitialCluster()', () => {
  it('collects the URLs of a repeated name', () => {
    expect([...parseInitialCluster('a=http://x:1,b=http://y:2,a=http://z:3')]).toEqual([
      ['a', ['http://x:1', 'http://z:3']],
      ['b', ['http://y:2']],
    ]);
  });
});

describe('resolveInitialMembers()', () => {
  it('returns only this member by default', () => {
    const { members, self } = read();
    expect(members).toEqual([self]);
    expect(self).toEqual({ id: 0x8e9e05c52164694dn, name: 'default', peerUrls: ['http://localhost:2380'] });
  });

  it('computes the same IDs on every member', () => {
    const cluster = ['--initial-cluster', 'a=http://a:1,b=http://b:2,b=http://b:1', '--initial-cluster-token', 't'];
    const a = read('--name', 'a', '--initial-advertise-peer-urls', 'http://a:1', ...cluster);
    const b = read('--name', 'b', '--initial-advertise-peer-urls', 'http://b:1,http://b:2', ...cluster);
    expect(a.members).toEqual(b.members);
    expect({ aOwnName: a.self.name, bOwnName: b.self.name }).toEqual({ aOwnName: 'a', bOwnName: 'b' });
    expect(b.self.id).toBe(computeMemberId(['http://b:1', 'http://b:2'], 't'));
  });

  it.each([
    [['--initial-cluster', 'other=http://a:1'], 'couldn\'t find local name "default" in the initial cluster'],
    [
      ['--initial-cluster', 'default=http://other:2380'],
      '--initial-cluster has default=http://other:2380 but missing from --initial-advertise-peer-urls=http://localhost:2380',
    ],
    [
      ['--initial-advertise-peer-urls', 'http://a:1,http://a:2', '--initial-cluster', 'default=http://a:1'],
      '--initial-advertise-peer-urls has default=http://a:2 but missing from --initial-cluster=default=http://a:1',
    ],
    [
      ['--initial-cluster', 'default=http://localhost:2380,b=http://localhost:2380'],
      'initial cluster default=http://localhost:2380,b=http://localhost:2380 has duplicate url',
    ],
  ])("rejects %j with etcd's error message", (args, message) => {
    expect(() => read(...args)).toThrow(UsageError);
    expect(() => read(...args)).toThrow(message);
  });
});

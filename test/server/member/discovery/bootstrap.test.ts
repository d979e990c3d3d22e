import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { type RunningDns, startDns } from '../../../support/dns.ts';
import { type RunningEtcd, startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import {
  type RunningCluster,
  type RunningMember,
  type RunningRoster,
  startCluster,
  startRoster,
} from '../../../support/roster.ts';
import { TIER } from '../../../support/tier.ts';

/** Bootstraps clusters of real members through discovery, without --initial-cluster. */

const FAST_ELECTION_FLAGS = ['--heartbeat-interval', '50', '--election-timeout', '500'];

let cluster: RunningCluster | undefined;
afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
});

async function listMembers(member: RunningMember) {
  const client = new Client({ endpoints: [member.endpoint] });
  try {
    return (await client.memberList()).members;
  } finally {
    client.close();
  }
}

describe('three members using DNS discovery', () => {
  let dns: RunningDns;
  beforeAll(async () => {
    dns = await startDns();
  });
  afterAll(() => dns.stop());

  it('form one cluster with the URLs from the SRV records', async () => {
    dns.a.set('here.example.org', ['127.0.0.1']);
    cluster = await startCluster(3, (members) => {
      const port = ({ peerUrl }: RunningMember) => Number(new URL(peerUrl).port);
      dns.srv.set(
        '_etcd-server-green._tcp.example.org',
        members.map((member) => ({ host: '127.0.0.1', port: port(member) })),
      );
      return [
        ...FAST_ELECTION_FLAGS,
        '--initial-cluster=',
        '--discovery-srv',
        'example.org',
        '--discovery-srv-name',
        'green',
      ].concat(['--discovery-dns-servers', dns.address]);
    });
    const { members } = cluster;
    const listed = await listMembers(members[0]!);
    expect(listed.map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3']);
    expect(listed.flatMap(({ peerURLs }) => peerURLs).sort()).toEqual(members.map(({ peerUrl }) => peerUrl).sort());
    // On restart, a member reads the membership from its data directory and does not query DNS.
    const before = dns.queriedNames.length;
    await members[2]!.kill();
    await members[2]!.start();
    expect(dns.queriedNames.length).toBe(before);
    // A member added later also discovers its peers through DNS.
    const fourth = await cluster.prepareMember('m4');
    const added = await fetch(`http://${members[0]!.endpoint}/v3/cluster/member/add`, {
      method: 'POST',
      body: JSON.stringify({ peerURLs: [fourth.peerUrl] }),
    });
    expect(added.status).toBe(200);
    await fourth.start();
    expect((await listMembers(fourth)).map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3', 'm4']);
  });

  it('fail to start without SRV records and name the missing records', async () => {
    const args = ['--discovery-srv', 'none.example.org', '--discovery-dns-servers', dns.address];
    const failed = await startRoster(args).then(
      () => 'it has started',
      (error: Error) => error.message,
    );
    expect(failed).toContain('no SRV records found for _etcd-server-ssl._tcp.none.example.org');
  });
});

const etcd = findPeer('etcd');

describe.each([
  ['Roster', () => startRoster()],
  ...(etcd === undefined || TIER !== 'soak' ? [] : [['etcd', () => startEtcd(etcd)] as const]),
] as const)(
  'three members using %s as the discovery service',
  (_, start: () => Promise<RunningRoster | RunningEtcd>) => {
    let service: RunningRoster | RunningEtcd;
    let client: Client;
    beforeAll(async () => {
      service = await start();
      client = new Client({ endpoints: [service.endpoint] });
    });
    afterAll(async () => {
      client.close();
      await service.stop();
    });

    const discoveryFlags = (token: string) =>
      [...FAST_ELECTION_FLAGS, '--initial-cluster=', '--discovery-token', token].concat([
        '--discovery-endpoints',
        `http://${service.endpoint}`,
      ]);

    it('form one cluster, which a fourth member cannot join', async () => {
      await client.put('/_etcd/registry/blue/_config/size', '3');
      cluster = await startCluster(3, () => discoveryFlags('blue'));
      const listed = await listMembers(cluster.members[1]!);
      expect(listed.map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3']);
      const { kvs } = await client.getPrefix('/_etcd/registry/blue/members/');
      expect(kvs.map(({ value }) => Buffer.from(value).toString()).sort()).toEqual(
        cluster.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).sort(),
      );
      expect(kvs.map(({ key }) => key.split('/').at(-1)).sort()).toEqual(
        listed.map(({ ID }) => ID.toString(16)).sort(),
      );
      const late = await cluster.prepareMember('late');
      late.launch(['--initial-cluster-state', 'new']);
      expect(await late.gone).toBe(1);
      expect(late.log).toContain('discovery: cluster is full');
    });

    it('report a missing or invalid cluster size', async () => {
      const captureStartError = (token: string) =>
        startRoster(discoveryFlags(token)).then(
          () => 'it has started',
          (error: Error) => error.message,
        );
      expect(await captureStartError('green')).toContain('discovery: size key not found: set /_etcd');
      await client.put('/_etcd/registry/red/_config/size', 'three');
      expect(await captureStartError('red')).toContain('discovery: size key is bad');
    });
  },
);

describe('a member during discovery', () => {
  it('waits for the discovery service and the other members, and exits on SIGTERM', async () => {
    const service = await startRoster();
    const client = new Client({ endpoints: [service.endpoint] });
    try {
      await client.put('/_etcd/registry/slow/_config/size', '2');
      await service.kill();
      cluster = await startCluster(0);
      const waiting = await cluster.prepareMember('one');
      const flags = ['--initial-cluster-state', 'new', '--initial-cluster=', '--discovery-token', 'slow'];
      waiting.launch([...flags, '--discovery-endpoints', service.endpoint]);
      await expect.poll(() => waiting.log, { timeout: 30_000 }).toContain('the discovery service is unavailable');
      await service.start();
      await expect.poll(() => waiting.log, { timeout: 30_000 }).toContain('waiting for the other members to register');
      expect(await waiting.terminate()).toBe(0);
      expect(waiting.log).not.toContain('serving clients');
    } finally {
      client.close();
      await service.stop();
    }
  });
});

describe('a discovery service with auth', () => {
  it('accepts --discovery-user, and members without valid credentials exit', async () => {
    const service = await startRoster();
    const post = async (path: string, body: object) => {
      const response = await fetch(`http://${service.endpoint}/v3/${path}`, {
        method: 'POST',
        body: JSON.stringify(body),
      });
      expect(response.status).toBe(200);
    };
    const base64 = (text: string) => Buffer.from(text).toString('base64');
    try {
      await post('kv/put', { key: base64('/_etcd/registry/own/_config/size'), value: base64('1') });
      await post('auth/user/add', { name: 'root', password: 'pass:word' });
      await post('auth/role/add', { name: 'root' });
      await post('auth/user/grant', { user: 'root', role: 'root' });
      await post('auth/enable', {});
      cluster = await startCluster(0);
      const flags = ['--initial-cluster-state', 'new', '--initial-cluster=', '--discovery-token', 'own'].concat([
        '--discovery-endpoints',
        `http://${service.endpoint}`,
      ]);
      const anonymous = await cluster.prepareMember('nobody');
      anonymous.launch(flags);
      expect(await anonymous.gone).toBe(1);
      expect(anonymous.log).toContain('etcdserver: user name is empty');
      const wrongPassword = await cluster.prepareMember('wrong');
      wrongPassword.launch([...flags, '--discovery-user', 'root:word']);
      expect(await wrongPassword.gone).toBe(1);
      expect(wrongPassword.log).toContain('authentication failed, invalid user ID or password');
      const authorized = await cluster.prepareMember('right');
      await authorized.start([...flags, '--discovery-user', 'root:pass:word']);
      expect((await listMembers(authorized)).map(({ name }) => name)).toEqual(['right']);
    } finally {
      await service.stop();
    }
  });
});

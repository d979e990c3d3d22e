import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { Tickets } from '../../../server/member/peer/tickets.ts';
import { closeAll, dialRaw } from '../../server/member/peer/harness.ts';
import { LAST_RELEASED } from '../../support/released-versions.ts';
import { rosterMain } from '../../support/roster.ts';
import { Cluster, type ClusterOptions } from './cluster.ts';
import { Member } from './processes.ts';
import { buildVersion, hasCommit } from './releases.ts';

afterEach(closeAll);

async function startCluster(options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const cluster = await Cluster.start({ kind: 'roster', size: 3, ...options });
  onTestFinished(() => cluster.stop());
  return cluster;
}

const readHeader = async (cluster: Cluster, member: Member) => (await cluster.admin(member).status()).header!;
const ticketsPath = (member: Member) => join(member.config.dataDir, 'member', 'peer-tickets.json');

/** Speaks the peer protocol to `to`, and returns the HTTP status. */
async function knock(cluster: Cluster, to: Member, from: bigint, ticket?: string): Promise<number> {
  const { cluster_id, member_id } = await readHeader(cluster, to);
  const headers = { 'x-etcd-cluster-id': cluster_id.toString(16), ...(ticket && { 'x-roster-peer-ticket': ticket }) };
  const { socket, ready, ended } = dialRaw(to.peerUrl, { from, to: member_id, headers });
  await ready;
  return socket.readyState === socket.OPEN ? 101 : (await ended).code;
}

it('admits neither a stranger, nor the holder of a snapshot, nor a removed member', async () => {
  const cluster = await startCluster();
  const [a, b, c] = cluster.members as [Member, Member, Member];
  const [idA, idB, idC] = await Promise.all([a, b, c].map(async (each) => (await readHeader(cluster, each)).member_id));
  expect([await knock(cluster, a, idB!), await knock(cluster, a, 9n)]).toEqual([403, 403]);

  const readTickets = () => new Tickets(ticketsPath(c), console);
  await expect.poll(() => readTickets().find(idA!)?.split('.').length).toBe(2);
  const known = readTickets();
  const saved = JSON.parse(readFileSync(ticketsPath(a), 'utf8'));
  const response = await fetch(`http://${a.endpoint}/v3/maintenance/snapshot`, { method: 'POST', body: '{}' });
  const parts = (await response.text()).trim().split('\n');
  const snapshot = Buffer.concat(parts.map((line) => Buffer.from(JSON.parse(line).result.blob, 'base64')));
  expect([snapshot.includes(a.peerUrl), snapshot.includes(saved.secret)]).toEqual([true, false]);

  const entries = known.handOver(idC!, 9n).split(',');
  const delegated = entries.find((entry) => entry.startsWith(`${idA!.toString(16)}=`))!.split('=')[1];
  expect(await knock(cluster, a, 9n, delegated)).toBe(101);
  await cluster.removeMember(c);
  await expect.poll(() => knock(cluster, a, idC!, known.find(idA!))).toBe(410);
  expect([await knock(cluster, a, 9n, delegated), await knock(cluster, a, idB!, known.find(idA!))]).toEqual([403, 403]);
});

it('admits a member that moves without being registered there', async () => {
  const cluster = await startCluster();
  const member = cluster.members[2]!;
  const countTickets = () => Object.keys(JSON.parse(readFileSync(ticketsPath(member), 'utf8')).tickets).length;
  await expect.poll(countTickets).toBe(2);
  await member.terminate();
  const { peerPort } = await cluster.allocateMember();
  const moved = new Member({ ...member.config, peerPort, advertisedPeerPort: peerPort }, { flags: [] });
  cluster.members[2] = moved;
  moved.start();
  await moved.waitUntilHealthy();
  expect(await cluster.admin(moved).memberList()).toHaveLength(3);
});

it.skipIf(!hasCommit(LAST_RELEASED.commit))(
  'lets a member that was down during the upgrade follow a leader that joined after it',
  async () => {
    const build = buildVersion(LAST_RELEASED.commit);
    onTestFinished(() => build.remove());
    const cluster = await startCluster({ main: build.main, flags: ['--strict-reconfig-check=false'] });
    const [absent, a, b] = cluster.members as [Member, Member, Member];
    const absentId = (await readHeader(cluster, absent)).member_id;
    await absent.kill();
    for (const member of [a, b]) {
      await member.terminate();
      member.main = rosterMain;
      member.start();
      await member.waitUntilHealthy();
    }
    expect(await knock(cluster, a, absentId)).toBe(403);

    const added = await cluster.addMember(true);
    const addedId = (await readHeader(cluster, added)).member_id;
    await expect
      .poll(async () => {
        const leader = await cluster.leader();
        if (leader !== added) await cluster.admin(leader).moveLeader(addedId);
        return leader.name;
      })
      .toBe(added.name);
    absent.main = rosterMain;
    absent.start();
    await absent.waitUntilHealthy();
    expect(await knock(cluster, absent, addedId)).toBe(403);
  },
);

import { closeSync, existsSync, openSync, readdirSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { readMetric } from '../../../support/metrics.ts';
import { type RunningCluster, type RunningMember, startCluster } from '../../../support/roster.ts';

/** Runs three real members. Each test continues with the cluster state left by the previous test. */
const base64 = (text: string) => Buffer.from(text).toString('base64');

// Short timeouts and early log compaction.
const FLAGS = ['--heartbeat-interval', '50', '--election-timeout', '500', '--backend-batch-interval', '100ms'].concat([
  '--snapshot-catchup-entries',
  '20',
]);

let cluster: RunningCluster;
beforeAll(async () => {
  cluster = await startCluster(3, FLAGS);
});
afterAll(() => cluster.stop());

interface JsonResponse {
  status: number;
  // biome-ignore lint/suspicious/noExplicitAny: JSON
  body: any;
}

async function call(member: RunningMember, path: string, body: object): Promise<JsonResponse> {
  const response = await fetch(`http://${member.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
  return { status: response.status, body: await response.json() };
}

async function put(member: RunningMember, key: string, value: string): Promise<void> {
  expect(await call(member, 'kv/put', { key: base64(key), value: base64(value) })).toMatchObject({ status: 200 });
}

async function get(member: RunningMember, key: string, serializable = false): Promise<string | undefined> {
  const { status, body } = await call(member, 'kv/range', { key: base64(key), serializable });
  expect([status, body]).toMatchObject([200, {}]);
  const value = (body as { kvs?: { value: string }[] }).kvs?.[0]?.value;
  return value === undefined ? undefined : Buffer.from(value, 'base64').toString();
}

const fetchStatus = async (member: RunningMember) => (await call(member, 'maintenance/status', {})).body;
const fetchHealth = async (member: RunningMember) => {
  const response = await fetch(`http://${member.endpoint}/health`);
  return { status: response.status, text: await response.text() };
};
const listMembers = async (member: RunningMember) =>
  (await call(member, 'cluster/member/list', { linearizable: true })).body.members as {
    ID: string;
    name?: string;
    clientURLs?: string[];
    isLearner?: boolean;
  }[];

/** Waits for a leader. Returns it and the other members. */
async function waitForLeader(candidates: readonly RunningMember[] = cluster.members) {
  let found: RunningMember | undefined;
  await expect
    .poll(
      async () => {
        const all = await Promise.all(candidates.map((member) => fetchStatus(member)));
        const index = all.findIndex((one) => one.leader !== undefined && one.leader === one.header.member_id);
        found = candidates[index];
        return found;
      },
      { timeout: 30_000 },
    )
    .toBeDefined();
  return { lead: found!, others: candidates.filter((member) => member !== found) };
}

async function waitForConvergence(members: readonly RunningMember[] = cluster.members): Promise<void> {
  await expect
    .poll(
      async () => {
        const hashes = await Promise.all(members.map((member) => call(member, 'maintenance/hashkv', {})));
        return new Set(hashes.map(({ body }) => `${body.hash} at ${body.header.revision}`)).size;
      },
      { timeout: 30_000 },
    )
    .toBe(1);
}

describe('three-member cluster', () => {
  it('serves reads, writes and leases through every member', async () => {
    const { others } = await waitForLeader();
    await put(others[0]!, 'k', 'by a follower');
    for (const member of cluster.members) expect(await get(member, 'k')).toBe('by a follower');
    const { ID } = (await call(others[1]!, 'lease/grant', { TTL: 600 })).body;
    expect((await call(others[0]!, 'lease/keepalive', { ID })).body).toMatchObject({ result: { TTL: '600' } });
    expect((await call(others[0]!, 'kv/lease/timetolive', { ID })).body).toMatchObject({ grantedTTL: '600' });
  });

  it('reports the same member names and cluster version on every member', async () => {
    for (const member of cluster.members) {
      const members = await listMembers(member);
      expect(members.map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3']);
      expect(members.flatMap(({ clientURLs }) => clientURLs).sort()).toEqual(
        cluster.endpoints.map((endpoint) => `http://${endpoint}`).sort(),
      );
      const version = await (await fetch(`http://${member.endpoint}/version`)).json();
      expect(version).toMatchObject({ etcdserver: '3.7.1', etcdcluster: '3.7.0' });
      const peerResponse = await fetch(`${member.peerUrl}/members`);
      expect(await peerResponse.json()).toHaveLength(3);
    }
  });

  it('reports leader, version and peer metrics', async () => {
    const { lead, others } = await waitForLeader();
    const fetchMetrics = async (member: RunningMember) => (await fetch(`http://${member.endpoint}/metrics`)).text();
    expect(await fetchMetrics(lead)).toMatch(/^etcd_server_is_leader 1$/m);
    const text = await fetchMetrics(others[0]!);
    expect(text).toMatch(/^etcd_server_is_leader 0$/m);
    expect(text).toMatch(/^etcd_server_has_leader 1$/m);
    expect(text).toMatch(/^etcd_server_leader_changes_seen_total [1-9]/m);
    expect(text).toMatch(/^etcd_cluster_version\{cluster_version="3.7"\} 1$/m);
    expect(text.match(/^etcd_network_active_peers\{.*\} 1$/gm)).toHaveLength(2);
    expect(text).toMatch(/^etcd_network_peer_sent_bytes_total\{To="[0-9a-f]+"\} [1-9]/m);
    expect(text).toMatch(/^etcd_network_peer_received_bytes_total\{From="[0-9a-f]+"\} [1-9]/m);
  });

  it('accepts every write during leader shutdown and replicates them to the restarted leader', async () => {
    const { lead, others } = await waitForLeader();
    let stopped = false;
    const exited = lead.terminate().then((code) => {
      stopped = true;
      return code;
    });
    let written = 0;
    while (!stopped || written < 10) await put(others[written % 2]!, `stop/${written++}`, 'x');
    expect(await exited).toBe(0);
    expect(lead.log).not.toContain('leadership transfer failed');
    await waitForLeader(others);
    await lead.start();
    expect(await get(lead, `stop/${written - 1}`)).toBe('x');
  });

  it('does not wait for pending requests when shutting down without quorum', async () => {
    const { lead, others } = await waitForLeader();
    const client = new Client({ endpoints: [lead.endpoint], timeoutMs: 60_000, dialTimeoutMs: 60_000 });
    onTestFinished(() => client.close());
    await client.get('a');
    await Promise.all(others.map((member) => member.kill()));
    const write = client.put('abandoned', '').catch((error: unknown) => error);
    // Calls on one connection arrive in order.
    await client.status(lead.endpoint);
    expect(await lead.terminate()).toBe(0);
    await Promise.all([lead, ...others].map((member) => member.start()));
    expect(await write).toMatchObject({ code: 'Stopped' });
  });

  it('stays available when the leader is killed, and the old leader catches up after a restart', async () => {
    const { lead, others } = await waitForLeader();
    await lead.kill();
    await put(others[0]!, 'after', 'the kill');
    expect(await get(others[1]!, 'after')).toBe('the kill');
    await lead.start();
    expect(await get(lead, 'after')).toBe('the kill');
    await waitForConvergence();
  });

  it("repairs a member's corrupt log so that it counts toward quorum again", async () => {
    const { lead, others } = await waitForLeader();
    const [victim, other] = [others[0]!, others[1]!];
    for (let n = 0; n < 30; n++) await put(victim, `rot/${n}`, `${n}`);
    await victim.kill();
    const wal = join(victim.dataDir, 'member', 'wal');
    const segment = readdirSync(wal).sort()[0]!;
    const file = openSync(join(wal, segment), 'r+');
    // Corrupt the first record. The later records prove that it was durable.
    writeSync(file, Buffer.from([0xff, 0xff, 0xff, 0xff]), 0, 4, 100);
    closeSync(file);
    await victim.start();
    await expect.poll(() => victim.log).toContain('the write-ahead log is damaged and has been moved aside');
    expect(readdirSync(wal)).toContain(`${segment}.damaged-1`);
    await waitForConvergence();
    await other.kill();
    await put(victim, 'rot/after', 'by two');
    expect(await get(lead, 'rot/after')).toBe('by two');
    await other.start();
    await waitForConvergence();
  });

  it('sends a snapshot to a member that needs compacted log entries', async () => {
    const { lead, others } = await waitForLeader();
    const [down, up] = others;
    await down!.kill();
    for (let i = 0; i < 200; i++) await put(up!, `snap/${i % 50}`, String(i));
    // A backend commit compacts the log, but a commit in progress may have started before these writes.
    for (const member of [lead, up!]) {
      const readCommitCount = () => readMetric(member.endpoint, 'etcd_disk_backend_commit_duration_seconds_count');
      const before = await readCommitCount();
      await expect.poll(() => put(up!, 'snap/last', 'x').then(readCommitCount)).toBeGreaterThan(before + 1);
    }
    await down!.start();
    expect(await get(down!, 'snap/last')).toBe('x');
    expect(await get(down!, 'snap/49', true)).toBe('199');
    await expect.poll(() => readMetric(down!.endpoint, 'etcd_network_snapshot_receive_success')).toBeGreaterThan(0);
    expect(existsSync(join(down!.dataDir, 'member', 'db.current')), 'a received database has taken its place').toBe(
      true,
    );
    await waitForConvergence();
    // The member must also survive a restart after that.
    await down!.kill();
    await down!.start();
    await put(down!, 'snap/again', 'y');
    await waitForConvergence();
  });

  it('rejects a member of another cluster', async () => {
    const outsider = await cluster.prepareMember('stranger');
    cluster.members.pop();
    // The outsider tries to bootstrap a new cluster with this cluster's members.
    outsider.launch(['--initial-cluster-state', 'new']);
    try {
      await expect.poll(() => outsider.log, { timeout: 30_000 }).toContain('cluster id mismatch');
      await put(cluster.members[0]!, 'stranger', 'none');
      expect(await listMembers(cluster.members[0]!)).toHaveLength(3);
    } finally {
      await outsider.kill();
    }
  });

  it('adds, promotes and removes a learner, which then exits', async () => {
    const [first] = cluster.members;
    const fourth = await cluster.prepareMember('m4');
    await expect(fourth.start(), 'not added yet').rejects.toThrow('m4 is not a member of the cluster');
    const added = await call(first!, 'cluster/member/add', { peerURLs: [fourth.peerUrl], isLearner: true });
    expect(added.status).toBe(200);
    const { ID } = added.body.member as { ID: string };
    await fourth.start();
    expect(await fetchStatus(fourth)).toMatchObject({ isLearner: true, header: { member_id: ID } });
    expect((await call(fourth, 'kv/put', { key: base64('x') })).body).toMatchObject({
      message: 'etcdserver: rpc not supported for learner',
    });
    await expect
      .poll(async () => (await call(first!, 'cluster/member/promote', { ID })).status, { timeout: 30_000 })
      .toBe(200);
    await expect.poll(async () => (await fetchStatus(fourth)).isLearner).toBeUndefined();
    await put(fourth, 'by', 'the fourth');
    // On restart, the data directory takes precedence over the flags, which describe a cluster that no longer exists.
    await fourth.kill();
    await fourth.start(['--initial-cluster', `m4=${fourth.peerUrl}`, '--initial-cluster-state', 'new']);
    expect(await get(fourth, 'by')).toBe('the fourth');
    expect((await call(first!, 'cluster/member/remove', { ID })).status).toBe(200);
    expect(await fourth.gone).toBe(0);
    expect(fourth.log).toContain('this member has been removed from the cluster');
    // A removed member can never rejoin with the same ID.
    fourth.launch();
    expect(await fourth.gone).toBe(0);
    expect(fourth.log).toContain('this member has been removed from the cluster');
    cluster.members.pop();
    expect(await listMembers(first!)).toHaveLength(3);
  });

  it("returns etcd's errors when quorum is lost", async () => {
    const { lead, others } = await waitForLeader();
    await put(lead, 'left', 'behind');
    await waitForConvergence();
    const [last, other] = others;
    await Promise.all([lead.kill(), other!.kill()]);
    await expect.poll(() => fetchHealth(last!), { timeout: 30_000 }).toMatchObject({ status: 503 });
    expect(await fetchHealth(last!)).toEqual({ status: 503, text: '{"health":"false","reason":"RAFT NO LEADER"}\n' });
    expect(await fetchStatus(last!)).toMatchObject({ errors: ['etcdserver: no leader'] });
    expect(await get(last!, 'left', true)).toBe('behind');
    const [write, read] = await Promise.all([
      call(last!, 'kv/put', { key: base64('x'), value: base64('y') }),
      call(last!, 'kv/range', { key: base64('left') }),
    ]);
    expect(write).toMatchObject({ status: 503, body: { code: 14 } });
    expect(write.body.message).toMatch(/^etcdserver: (request timed out|no leader)/);
    expect(read.body.message).toMatch(/^etcdserver: (request timed out|no leader)/);
    // A member that starts without quorum logs what it is waiting for and serves serializable reads.
    await last!.kill();
    last!.launch();
    await expect
      .poll(() => fetchHealth(last!).catch(() => undefined), { timeout: 30_000 })
      .toMatchObject({ status: 503 });
    await expect.poll(() => last!.log).toContain('waiting for a leader');
    expect(await get(last!, 'left', true)).toBe('behind');
    expect(await last!.terminate()).toBe(0);
    cluster.members.splice(0, 3, last!);
  });

  it('recovers from the last member with --force-new-cluster and ignores the flag on the next start', async () => {
    const [last] = cluster.members;
    await last!.start(['--force-new-cluster']);
    await expect.poll(() => last!.log).toContain('FORCING A NEW CLUSTER');
    expect(await get(last!, 'left')).toBe('behind');
    expect(await listMembers(last!)).toHaveLength(1);
    await put(last!, 'on', 'its own');
    const peer = 'http://127.0.0.1:9';
    expect((await call(last!, 'cluster/member/add', { peerURLs: [peer], isLearner: true })).status).toBe(200);
    await last!.kill();
    await last!.start(['--force-new-cluster']);
    await expect.poll(() => last!.log).toContain('ignoring --force-new-cluster');
    expect(await listMembers(last!)).toHaveLength(2);
    expect(await get(last!, 'on')).toBe('its own');
    await last!.kill();
    await last!.start();
    expect(await listMembers(last!)).toHaveLength(2);
    await last!.kill();
    await last!.start(['--force-new-cluster']);
    expect(await listMembers(last!)).toHaveLength(1);
    expect(await get(last!, 'on')).toBe('its own');
  });
});

import { execFile } from 'node:child_process';
import { cp, rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { AdminClient } from '../../../e2e/cluster/admin.ts';
import {
  type RunningCluster,
  type RunningMember,
  rosterctlMain,
  rosterMain,
  startCluster,
} from '../../../support/roster.ts';
import { SOAK_ONLY } from '../../../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';

/**
 * Common operator errors with data directories. Each must produce a single actionable message, not an assertion
 * failure.
 */
const run = promisify(execFile);

let cluster: RunningCluster;
afterEach(() => cluster.stop());

const ctl = (member: RunningMember, ...args: string[]) =>
  run(process.execPath, [rosterctlMain, '--endpoints', member.endpoint, ...args]);

async function put(member: RunningMember, from: number, count: number): Promise<void> {
  const client = new Client({ endpoints: [member.endpoint] });
  for (let i = from; i < from + count; i++) await client.put(`k${i}`, 'x', { timeoutMs: 30_000 });
  client.close();
}

async function countKeys(member: RunningMember): Promise<number> {
  const client = new Client({ endpoints: [member.endpoint] });
  const { kvs } = await client.getPrefix('k');
  client.close();
  return kvs.length;
}

/** Starts a member that is expected to exit, and returns its last error message. */
async function expectStartupError(member: RunningMember, ...flags: string[]): Promise<string> {
  member.launch(flags);
  expect(await member.gone, member.log).toBe(1);
  expect(member.log).not.toContain('AssertionError');
  return member.log.split('\n').findLast((line) => line.startsWith('roster: ')) ?? member.log;
}

/** Waits for a leader and returns it. */
async function waitForLeader(): Promise<RunningMember> {
  let found: RunningMember | undefined;
  await expect
    .poll(
      async () => {
        for (const member of cluster.members) {
          const text = await (await fetch(`http://${member.endpoint}/metrics`)).text();
          if (/^etcd_server_is_leader 1$/m.test(text)) found = member;
        }
        return found;
      },
      { timeout: 60_000 },
    )
    .toBeDefined();
  return found!;
}

async function readTerm(member: RunningMember): Promise<number> {
  const admin = new AdminClient(member.endpoint);
  return Number((await admin.status(WAIT_TIMEOUT_MS).finally(() => admin.close())).raftTerm);
}

/** Transfers leadership between the two running members until both are in a term after `term`. */
async function advancePastTerm(members: [RunningMember, RunningMember], term: number): Promise<void> {
  const admins = members.map(({ endpoint }) => new AdminClient(endpoint));
  const transferIfBehind = async () => {
    const statuses = await Promise.all(admins.map((admin) => admin.status()));
    const current = Math.min(...statuses.map(({ raftTerm }) => Number(raftTerm)));
    const leader = statuses.findIndex((status) => status.leader === status.header!.member_id);
    if (current <= term && leader >= 0) await admins[leader]!.moveLeader(statuses[1 - leader]!.header!.member_id);
    return current;
  };
  try {
    await expect.poll(transferIfBehind).toBeGreaterThan(term);
  } finally {
    for (const admin of admins) admin.close();
  }
}

/**
 * Follows the advice in a startup error: runs the commands in backticks, then starts the member with an empty
 * directory.
 */
async function followAdvice(message: string, member: RunningMember, via: RunningMember): Promise<void> {
  const commands = [...message.matchAll(/`rosterctl ([^`]+)`/g)].map((match) => match[1]!);
  expect(commands).toHaveLength(2);
  for (const command of commands) await ctl(via, ...command.split(' '));
  await rm(member.dataDir, { recursive: true });
  await member.start(['--initial-cluster-state', 'existing']);
}

describe('data directory errors', () => {
  it('rejects a member with a stale copy of its directory on every start until it is re-added', async () => {
    cluster = await startCluster(3);
    const leaderMember = await waitForLeader();
    const member = cluster.members.find((one) => one !== leaderMember)!;
    await member.terminate();
    await cp(member.dataDir, `${member.dataDir}.old`, { recursive: true });
    await member.start();
    await put(member, 0, 20);
    await member.kill();
    await rm(member.dataDir, { recursive: true });
    await cp(`${member.dataDir}.old`, member.dataDir, { recursive: true });
    const message = await expectStartupError(member);
    expect(message).toMatch(/previously acknowledged entries up to \d+ .*the data directory is an old copy/);
    expect(await expectStartupError(member)).toBe(message);
    await followAdvice(message, member, leaderMember);
    expect(await countKeys(member)).toBe(20);
  });

  it('rejects a member restored individually from a snapshot until it is re-added', SOAK_ONLY, async () => {
    cluster = await startCluster(3);
    const [first, member] = cluster.members as [RunningMember, RunningMember];
    await put(first, 0, 5);
    const file = `${first.dataDir}.snapshot`;
    await ctl(first, 'snapshot', 'save', file);
    await put(first, 5, 5);
    await member.terminate();
    await rm(member.dataDir, { recursive: true });
    const initial = cluster.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
    const restore = ['snapshot', 'restore', file, '--data-dir', member.dataDir, '--name', member.name];
    const clusterFlags = ['--initial-cluster', initial, '--initial-advertise-peer-urls', member.peerUrl];
    await run(process.execPath, [rosterMain, ...restore, ...clusterFlags]);
    const message = await expectStartupError(member);
    expect(message).toContain('you cannot restore an individual member from a snapshot');
    await followAdvice(message, member, first);
    expect(await countKeys(member)).toBe(10);
  });

  it("rejects --force-new-cluster and another member's directory while the cluster is healthy", SOAK_ONLY, async () => {
    cluster = await startCluster(3);
    const [first, second] = cluster.members as [RunningMember, RunningMember];
    await put(first, 0, 5);
    await second.terminate();
    expect(await expectStartupError(second, '--force-new-cluster')).toMatch(
      /is healthy, so the cluster still has quorum/,
    );
    const backupDir = `${second.dataDir}.own`;
    await cp(second.dataDir, backupDir, { recursive: true });
    const third = cluster.members[2]!;
    await third.terminate();
    await rm(second.dataDir, { recursive: true });
    await cp(third.dataDir, second.dataDir, { recursive: true });
    expect(await expectStartupError(second)).toMatch(/belongs to member m3 \([0-9a-f]+\), but --name .* member m2/);
    await rm(second.dataDir, { recursive: true });
    await cp(backupDir, second.dataDir, { recursive: true });
    await Promise.all([second.start(), third.start()]);
    expect(await countKeys(second)).toBe(5);
  });

  it('stops a member and keeps its data when the other members have lost committed writes', async () => {
    cluster = await startCluster(3);
    const [intact, rolledBack, lagging] = cluster.members as [RunningMember, RunningMember, RunningMember];
    await put(intact, 0, 5);
    await rolledBack.terminate();
    await cp(rolledBack.dataDir, `${rolledBack.dataDir}.old`, { recursive: true });
    await rolledBack.start();
    await lagging.kill();
    await put(intact, 5, 20);
    await rolledBack.kill();
    const intactTerm = await readTerm(intact);
    await intact.kill();
    await rm(rolledBack.dataDir, { recursive: true });
    await cp(`${rolledBack.dataDir}.old`, rolledBack.dataDir, { recursive: true });
    // Neither of these members has the twenty writes.
    await Promise.all([rolledBack.start(), lagging.start()]);
    // A member from a later term would force an election. If it won, it would keep running.
    await advancePastTerm([rolledBack, lagging], intactTerm);
    expect(await countKeys(lagging)).toBe(5);
    expect(await expectStartupError(intact)).toMatch(
      /has committed entry \d+, but .* has not: .* Keep .* until you have confirmed/,
    );
    await Promise.all([rolledBack.kill(), lagging.kill()]);
    await intact.start(['--force-new-cluster']);
    expect(await countKeys(intact)).toBe(25);
  });
});

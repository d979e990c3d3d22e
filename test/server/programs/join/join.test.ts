import { existsSync, rmSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { runInit } from '../../../../cli/init/command.ts';
import { Client } from '../../../../client/etcd/client.ts';
import { runJoin } from '../../../../server/programs/join/command.ts';
import { findLongestRetention } from '../../../../server/programs/join/retention.ts';
import { SettingsFile } from '../../../../server/programs/setup/settings-file.ts';
import { rosterctl } from '../../../ctl/run-ctl.ts';
import { startRosterCommand } from '../../../packaging/roster-command.ts';
import { freePort } from '../../../support/ports.ts';
import { startCluster } from '../../../support/roster.ts';
import { SOAK_ONLY } from '../../../support/tier.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { createDirectory, createPki } from '../setup/directory.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };

async function createHost(name: string) {
  const directory = createDirectory();
  const [file, dataDir, port] = [`${directory}/settings`, `${directory}/data`, await freePort()];
  const flags = [
    `--name=${name}`,
    `--output=${file}`,
    `--data-dir=${dataDir}`,
    `--client-port=${port}`,
    `--peer-port=${await freePort()}`,
  ];
  const lines: string[] = [];
  return {
    file,
    dataDir,
    port,
    init: (...args: string[]) => runInit(['member', ...flags, ...args]),
    lines,
    join: (...args: string[]) => runJoin([...flags, ...args], {}, (line) => lines.push(line)),
    start(env = {}) {
      const member = startRosterCommand(['serve', '--env-file', file], env);
      onTestFinished(() => member.kill('SIGKILL'));
      return member;
    },
  };
}

async function createCluster(size: number) {
  // With the leader's reconfiguration checks disabled, only the command protects quorum.
  const cluster = await startCluster(size, ['--strict-reconfig-check=false']);
  onTestFinished(() => cluster.stop());
  const endpoint = cluster.endpoints[0]!;
  const ctl = (line: string) => rosterctl(['--endpoints', endpoint, ...line.split(' ')]);
  const listMembers = async () => {
    const rows = (await ctl('member list')).stdout.trim().split('\n');
    return rows.map((row) => (row.endsWith('true') ? 'learner' : row.split(', ')[2])).sort();
  };
  const expectMembers = (...names: string[]) => expect.poll(listMembers, POLL_OPTIONS).toEqual(names);
  const expectQuorum = () => expect.poll(() => ctl('put a 1'), POLL_OPTIONS).toMatchObject({ code: 0 });
  return { members: cluster.members, endpoint, ctl, expectMembers, expectQuorum };
}

/**
 * Aborts `action` after its `count`th change to the settings or the cluster. Returns false if it completes with fewer
 * changes.
 */
async function interruptAfter(count: number, action: () => Promise<void>): Promise<boolean> {
  const interruption = new Error('interrupted');
  let changes = 0;
  const withCounter = <This, Args extends unknown[], Result>(method: (this: This, ...args: Args) => Promise<Result>) =>
    async function (this: This, ...args: Args) {
      const result = await method.apply(this, args);
      if (++changes === count) throw interruption;
      return result;
    };
  const [save, call] = [withCounter(SettingsFile.prototype.save), withCounter(Client.prototype.call)];
  const spies = [
    vi.spyOn(SettingsFile.prototype, 'save').mockImplementation(save),
    vi.spyOn(Client.prototype, 'call').mockImplementation(call),
  ];
  try {
    await action();
    return false;
  } catch (error) {
    if (error !== interruption) throw error;
    return true;
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
}

describe('roster join', () => {
  it.for([
    [[], [undefined, undefined], 'up to the quota'],
    [['--auto-compaction-retention=0'], ['0', undefined], 'unlimited'],
    [['--auto-compaction-retention=720'], ['720h', undefined], '720h'],
    [['--auto-compaction-mode=revision', '--auto-compaction-retention=5000'], ['5000', 'revision'], '5000 revisions'],
  ] as const)('inherits the history retention of a cluster with %j', async ([flags, expected, text]) => {
    const cluster = await startCluster(1, flags);
    onTestFinished(() => cluster.stop());
    const host = await createHost('b');
    await host.join(cluster.endpoints[0]!);
    const { variables } = new SettingsFile(host.file);
    expect([variables.ETCD_AUTO_COMPACTION_RETENTION, variables.ETCD_AUTO_COMPACTION_MODE]).toEqual(expected);
    expect(host.lines).toContain(`history retention: ${text}, as in the cluster`);
  });

  it("never picks a retention that could be shorter than another member's", () => {
    const [short, long, all] = [60, 3600, 0].map((amount) => ({ mode: 'periodic', amount }));
    expect(findLongestRetention([short, long])).toBe(long);
    expect(findLongestRetention([long, all, undefined])).toBe(all);
    expect(findLongestRetention([{ ...all!, dropsHistoryForSpace: true }, all, long])).toBe(all);
    for (const other of [undefined, { mode: 'revision', amount: 5 }])
      expect(findLongestRetention([long, other])).toBeUndefined();
  });

  it('replaces a dead member without losing quorum when interrupted at any step', async () => {
    const { members, endpoint, ctl, expectMembers, expectQuorum } = await createCluster(3);
    await members[2]!.kill();
    let step = 0;
    for (let wasInterrupted = true; wasInterrupted; step++) {
      const name = `m${step + 4}`;
      const host = await createHost(name);
      const join = () => host.join(endpoint, '--replace', `m${step + 3}`);
      wasInterrupted = await interruptAfter(step + 1, join);
      await expectQuorum();
      await join();
      await expectMembers('learner', 'm1', 'm2');
      const member = host.start();
      await expectMembers('m1', 'm2', name);
      const before = (await ctl('member list')).stdout;
      await join();
      expect((await ctl('member list')).stdout).toBe(before);
      await member.kill('SIGKILL');
    }
    expect(step).toBeGreaterThanOrEqual(5);
  });

  it('requires the data to be moved aside each time a member is replaced on the same host', SOAK_ONLY, async () => {
    const { endpoint, expectMembers } = await createCluster(2);
    const host = await createHost('c');
    const replace = () => host.join(endpoint, '--replace=c');
    await host.join(endpoint);
    for (const wasReplaced of [false, true]) {
      const member = host.start();
      await member.waitForLog('promoted to voter');
      await member.waitForLog('serving clients');
      if (wasReplaced) await replace();
      else await expect(replace()).rejects.toThrow('this host still has its data');
      await member.kill('SIGTERM');
      await expect(replace()).rejects.toThrow('this host still has its data');
      rmSync(host.dataDir, { recursive: true });
      await replace();
      await expectMembers('learner', 'm1', 'm2');
    }
  });

  it('does not promote a member that fails to start', async () => {
    const { endpoint, expectMembers, expectQuorum } = await createCluster(1);
    const [host, next] = [await createHost('m2'), await createHost('m3')];
    await host.join(endpoint);
    expect(await host.start({ ETCD_LISTEN_CLIENT_URLS: `http://${endpoint}` }).exited).toBe(1);
    await expectQuorum();
    await expect(next.join(endpoint, '--timeout=0s')).rejects.toThrow('another learner must be promoted or removed');
    await host.join(endpoint);
    await expectMembers('learner', 'm1');
    host.start();
    await expectMembers('m1', 'm2');
  });

  it('rejects unsafe requests before making any changes', async () => {
    const { members, endpoint, ctl, expectMembers } = await createCluster(3);
    const host = await createHost('new');
    const expectRejection = (flag: string, reason: string) => expect(host.join(endpoint, flag)).rejects.toThrow(reason);
    await members[2]!.terminate();
    await expectRejection('--replace=m2', 'it is still running');
    await expectRejection('--replace=typo', 'cannot replace typo: the members are');
    await expectRejection('--name=m3', 'add --replace m3');
    await expectRejection(`--peer-port=${new URL(members[2]!.peerUrl).port}`, 'already has this address');
    await expectRejection('--address=10.0.0.4', 'reachable only from its own host');
    await expectRejection(`--data-dir=${members[2]!.dataDir}`, 'belongs to member m3');
    await expect(host.join(endpoint, '--replace=m3', '--output=/dev/null/x')).rejects.toThrow('cannot write');
    await expectMembers('m1', 'm2', 'm3');
    await ctl('member remove m3');
    await expectRejection(`--data-dir=${members[2]!.dataDir}`, 'the data of a removed member');
    expect(existsSync(host.file)).toBe(false);
  });

  it('reports quorum loss only if a member confirms it', async () => {
    const { members, endpoint } = await createCluster(2);
    const host = await createHost('new');
    const join = () => host.join(endpoint, '--timeout=0s').catch(String);
    await members[1]!.kill();
    await expect.poll(join, POLL_OPTIONS).toMatch(/no quorum.*recovery\.md\.$/s);
    await members[0]!.kill();
    expect(await join()).toContain('Repeat the command');
  });

  it('requires root and a trusted peer certificate', async () => {
    const [{ tls, path }, foreign] = [await createPki('127.0.0.1'), await createPki('127.0.0.1')];
    for (const line of ['member b=127.0.0.1', 'client guest']) await tls(line);
    const [first, second] = [await createHost('a'), await createHost('b')];
    await first.init('--tls', path('a'));
    await first.start().waitForLog('serving clients');
    const join = (user: string, ...args: string[]) =>
      second.join(
        `127.0.0.1:${first.port}`,
        `--cacert=${path('ca.pem')}`,
        `--cert=${path(user)}/cert.pem`,
        `--key=${path(user)}/key.pem`,
        ...args,
      );
    await expect(join('root')).rejects.toThrow('the members use TLS');
    await expect(join('root', '--tls', foreign.path('a'), '--timeout=0s')).rejects.toThrow('certificate');
    await expect(join('guest', '--tls', path('b'))).rejects.toThrow('requires the root role');
    await join('root', '--tls', path('b'));
    const member = second.start({ ETCD_ROOT_PASSWORD: 'unused' });
    await member.waitForLog('promoted to voter');
    expect(member.stderr).not.toMatch(/authentication is disabled/i);
  });
});

it('roster init accepts new addresses for existing data but rejects a different membership', async () => {
  const host = await createHost('a');
  const init = (...args: string[]) => host.init('--force', ...args);
  const grown = '--members=a=127.0.0.1,b=127.0.0.2';
  await init();
  const member = host.start();
  await member.waitForLog('serving clients');
  await expect(init(grown)).rejects.toThrow(/in use.*move its data aside/s);
  await init('--members=a=127.0.0.3');
  await member.kill('SIGTERM');
  rmSync(host.file);
  for (const flag of [grown, '--name=b']) await expect(init(flag)).rejects.toThrow(/member "a".*move its data aside/s);
  expect(existsSync(host.file)).toBe(false);
  await init('--members=a=127.0.0.1');
  await host.start().waitForLog('serving clients');
});

it('a founding member that was removed and re-added rejoins with unchanged settings', SOAK_ONLY, async () => {
  const { members, ctl, expectMembers } = await createCluster(3);
  const member = members[2]!;
  await member.terminate();
  rmSync(member.dataDir, { recursive: true });
  await ctl('member remove m3');
  member.launch();
  expect(await member.gone).toBe(1);
  await ctl(`member add m3 --peer-urls ${member.peerUrl}`);
  await member.start();
  await expectMembers('m1', 'm2', 'm3');
});

it('member commands accept names, including those that look like IDs', async () => {
  const { endpoint, ctl, expectMembers } = await createCluster(1);
  const host = await createHost('b');
  await host.join(endpoint);
  await host.start({ ETCD_AUTO_PROMOTE: 'false' }).waitForLog('serving clients');
  await expect.poll(() => ctl('member promote b'), POLL_OPTIONS).toMatchObject({ code: 0 });
  expect((await ctl('member remove typo')).stderr).toMatch(/the members are (?:b, m1|m1, b)/);
  const peerUrl = new SettingsFile(host.file).variables.ETCD_LISTEN_PEER_URLS;
  expect(await ctl(`member update b --peer-urls ${peerUrl}`)).toMatchObject({ code: 0 });
  await ctl('member remove b');
  await expectMembers('m1');
});

import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { rosterctl } from '../ctl/run-ctl.ts';
import { freePort } from '../support/ports.ts';
import { createRosterServer, rosterMain, startCluster, startRoster } from '../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';

const WAIT_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const NOBODY_UID = 65534;

interface Member {
  readonly endpoint: string;
  readonly dataDir: string;
}

const ctl = ({ endpoint }: Member, line: string, user?: string) =>
  rosterctl(['--endpoints', endpoint, '--command-timeout=30s', ...(user ? ['--user', user] : []), ...line.split(' ')]);

async function ctlOk(member: Member, line: string, user?: string): Promise<string> {
  const outcome = await ctl(member, line, user);
  expect(outcome.code, outcome.stderr).toBe(0);
  return outcome.stdout;
}

function resetPassword(dataDir: string, input: string | Buffer, ...flags: string[]) {
  const args = [rosterMain, 'recover', '--data-dir', dataDir, '--reset-root-password', ...flags];
  return spawnSync(process.execPath, args, { input, encoding: 'utf8', ...WAIT_OPTIONS });
}

describe('roster recover --reset-root-password', () => {
  it('waits for quorum, then changes the password on every member exactly once', async () => {
    const cluster = await startCluster(3);
    onTestFinished(() => cluster.stop());
    const member = cluster.members[0]!;
    for (const line of ['put a 1', 'user add root:lost', 'auth enable']) await ctlOk(member, line);
    expect(resetPassword(member.dataDir, 'new\n').stderr).toContain('is in use');

    await Promise.all(cluster.members.map((peer) => peer.terminate()));
    expect(resetPassword(member.dataDir, 'new pass\n')).toMatchObject({ status: 0, stderr: '' });
    member.launch();
    await expect.poll(() => member.log, WAIT_OPTIONS).toMatch(/leader|quorum/);
    await member.kill();
    await Promise.all(cluster.members.map((peer) => peer.start()));
    await expect.poll(() => member.log, WAIT_OPTIONS).toContain('the root password has been reset');
    for (const peer of cluster.members) {
      expect(await ctlOk(peer, 'get a', 'root:new pass')).toBe('a\n1\n');
      expect((await ctl(peer, 'get a', 'root:lost')).stderr).toContain('authentication failed');
    }

    const args = ['--endpoints', member.endpoint, '--user', 'root:new pass', 'user', 'passwd', 'root'];
    await rosterctl([...args, '--interactive=false'], { stdin: 'later\n' });
    await member.terminate();
    await member.start();
    await ctlOk(member, 'get a', 'root:later');
  });

  it('rejects invalid passwords, and tolerates a corrupt reset request', async () => {
    const member = await startRoster();
    onTestFinished(() => member.stop());
    for (const line of ['user add root:old', 'auth enable']) await ctlOk(member, line);
    await member.terminate();
    expect(resetPassword(member.dataDir, '\n').stderr).toContain('no password was entered');
    expect(resetPassword(member.dataDir, Buffer.of(0xff)).stderr).toContain('not valid UTF-8');
    expect(resetPassword(member.dataDir, 'x'.repeat(5_000)).stderr).toContain('72');
    fs.writeFileSync(join(member.dataDir, 'root-password-reset'), 'damaged', { flag: 'wx' });
    await member.start();
    for (const line of ['auth disable', 'user delete root', 'user add root --no-password']) {
      await ctlOk(member, line, 'root:old');
    }
    await member.terminate();
    expect(resetPassword(member.dataDir, 'new\n').stderr).toContain('issue a client certificate');
  });
});

it('a cluster keeps its data when all members change address', async () => {
  const cluster = await startCluster(3);
  onTestFinished(() => cluster.stop());
  const { members } = cluster;
  const first = members[0]!;
  await ctlOk(first, 'put a 1');
  const urls = await Promise.all(members.map(async () => `http://127.0.0.1:${await freePort()}`));
  const initial = members.map(({ name }, i) => `${name}=${urls[i]}`).join();
  await Promise.all(members.map((member) => member.kill()));
  const flags = (url: string) => [`--listen-peer-urls=${url}`, `--initial-advertise-peer-urls=${url}`];
  await Promise.all(members.map((member, i) => member.start([...flags(urls[i]!), `--initial-cluster=${initial}`])));
  expect(await ctlOk(first, 'get a')).toBe('a\n1\n');

  const listAdvice = async () => (await ctl(first, 'doctor')).stdout.match(/member update \w+ \S+\d/g) ?? [];
  await expect.poll(listAdvice, WAIT_OPTIONS).toHaveLength(3);
  for (const line of await listAdvice()) await ctlOk(first, line);
  await expect.poll(async () => (await ctl(first, 'doctor')).code, WAIT_OPTIONS).toBe(0);
});

it.skipIf(process.getuid?.() !== 0)("tools run as root create files owned by the data directory's owner", async () => {
  const source = await startRoster();
  onTestFinished(() => source.stop());
  const resolvePath = (name: string) => join(dirname(source.dataDir), name);
  const owned = [resolvePath('restored'), resolvePath('wal'), resolvePath('copy')] as const;
  const [data, wal, copy] = owned;
  for (const directory of owned) {
    fs.mkdirSync(directory, 0o700);
    fs.chownSync(directory, NOBODY_UID, NOBODY_UID);
  }
  const listRootFiles = () => execFileSync('find', [...owned, '-uid', '0'], { encoding: 'utf8' });
  await ctlOk(source, 'user add root:old');
  await ctlOk(source, `backup ${resolvePath('backups')}`);
  await ctlOk(source, `snapshot restore ${resolvePath('backups')} --data-dir ${data} --wal-dir ${wal}`);
  expect(listRootFiles()).toBe('');

  const member = createRosterServer(data, `127.0.0.1:${await freePort()}`, ['--force-new-cluster']);
  onTestFinished(() => member.kill());
  await member.start();
  await member.terminate();
  expect(listRootFiles()).toBe('');

  expect(await rosterctl(['backup', '--data-dir', data, '--backup-dir', copy])).toMatchObject({ code: 0 });
  expect(listRootFiles()).toBe('');

  for (const name of fs.readdirSync(wal)) fs.rmSync(join(wal, name));
  fs.symlinkSync(resolvePath('backups'), join(data, 'backups'));
  expect(resetPassword(data, 'new\n', '--accept-loss').status).toBe(0);
  expect(listRootFiles()).toBe('');
  expect(execFileSync('find', [resolvePath('backups'), '-not', '-uid', '0'], { encoding: 'utf8' })).toBe('');
});

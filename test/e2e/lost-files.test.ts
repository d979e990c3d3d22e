import { closeSync, openSync, readdirSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { runRecoverCommand } from '../../server/programs/recover.ts';
import { type RunningCluster, type RunningMember, startCluster } from '../support/roster.ts';

/** Removes or corrupts parts of a data directory while the member is running or stopped. */

let cluster: RunningCluster;
let clients: Client[] = [];
afterEach(async () => {
  for (const client of clients) client.close();
  clients = [];
  await cluster.stop();
});

async function start(size: number): Promise<{ members: RunningMember[]; client: Client }> {
  cluster = await startCluster(size);
  const client = createClient(...cluster.endpoints);
  for (let i = 0; i < 100; i++) await client.put(`k${i}`, `${i}`);
  return { members: cluster.members, client };
}

function createClient(...endpoints: string[]): Client {
  const client = new Client({ endpoints });
  clients.push(client);
  return client;
}

const walDir = (member: RunningMember) => join(member.dataDir, 'member', 'wal');
const databaseDir = (member: RunningMember) => join(member.dataDir, 'member', 'db');

async function expectAllKeys(member: RunningMember): Promise<void> {
  const { kvs } = await createClient(member.endpoint).getPrefix('k');
  expect(kvs).toHaveLength(100);
}

/** Launches a member that is expected to fail at startup, and returns its log. */
async function expectStartupFailure(member: RunningMember): Promise<string> {
  member.launch();
  expect(await member.gone).toBe(1);
  return member.log;
}

describe('a single member', () => {
  it('exits without acknowledging a write when its log is removed, and recovers on restart', async () => {
    const { members, client } = await start(1);
    const member = members[0]!;
    rmSync(walDir(member), { recursive: true });
    await expect(client.put('after', '1', { timeoutMs: 5000 })).rejects.toThrow();
    expect(await member.gone).toBe(1);
    expect(member.log).toContain('was removed, moved, or unmounted while it was in use');
    await member.start();
    await expect.poll(() => member.log).toContain('No data was lost');
    await expectAllKeys(member);
    await createClient(member.endpoint).put('later', '1');
    await member.kill();
    await member.start();
    await expectAllKeys(member);
  });

  it('exits when its database is removed, and rebuilds it from the log', async () => {
    const { members, client } = await start(1);
    const member = members[0]!;
    rmSync(databaseDir(member), { recursive: true });
    await expect
      .poll(() => client.put('after', '1', { timeoutMs: 5000 }).then(String, () => 'refused'), { interval: 100 })
      .toBe('refused');
    expect(await member.gone).toBe(1);
    await member.start();
    await expectAllKeys(member);
  });

  it('starts after losing its log only once roster recover --accept-loss has run', async () => {
    const { members } = await start(1);
    const member = members[0]!;
    await member.terminate();
    rmSync(walDir(member), { recursive: true });
    expect(await expectStartupFailure(member)).toContain('roster recover --data-dir DIR --accept-loss');
    const args = ['--data-dir', member.dataDir];
    await expect(runRecoverCommand(args)).rejects.toThrow('there are no log files, but the database is not empty');
    expect(await runRecoverCommand([...args, '--accept-loss'])).toContain('The member is ready to start');
    await member.start();
    await expectAllKeys(member);
    await member.terminate();
    expect(await runRecoverCommand(args)).toContain('The member is ready to start');
  });
});

describe('a member of a three-member cluster', () => {
  it('recovers lost or corrupt data from its peers, or prints recovery instructions', async () => {
    const { members, client } = await start(3);
    const [, second, third] = members as [RunningMember, RunningMember, RunningMember];
    const restart = async (member: RunningMember, loseData: () => void) => {
      await member.terminate();
      loseData();
      await member.start();
      await expectAllKeys(member);
    };
    await restart(second, () => rmSync(walDir(second), { recursive: true }));
    await restart(second, () => corruptLog(second));
    // This member's log starts at the first entry. It must still rejoin its cluster instead of bootstrapping a new one.
    await restart(third, () => rmSync(databaseDir(third), { recursive: true }));
    await createClient(third.endpoint).put('through', 'it');
    expect(Buffer.from((await client.get('through'))!.value).toString()).toBe('it');
    expect((await createClient(third.endpoint).memberList()).members).toHaveLength(3);
    // Version 0.1 wrote a marker without the member's identity.
    await third.terminate();
    rmSync(walDir(third), { recursive: true });
    writeFileSync(join(third.dataDir, 'roster.json'), '{"format":1}\n');
    expect(await expectStartupFailure(third)).toContain('rosterctl member remove');
  });
});

/** Overwrites four bytes in the middle of the log. */
function corruptLog(member: RunningMember): void {
  const name = readdirSync(walDir(member)).find((file) => file.endsWith('.wal'))!;
  const descriptor = openSync(join(walDir(member), name), 'r+');
  writeSync(descriptor, Buffer.alloc(4, 0xff), 0, 4, 3000);
  closeSync(descriptor);
}

import { execFileSync } from 'node:child_process';
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { runConvertCommand } from '../../../server/programs/convert.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';
import { runRecoverCommand } from '../../../server/programs/recover.ts';
import { readLogHead } from '../../../server/storage/etcd/log.ts';
import { startEtcd, startEtcdCluster } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { callV3, waitForRecordedVersion } from './http-api.ts';

const binary = process.env.ROSTER_ETCD ?? findPeer('etcd-oldest');

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const convert = (...args: string[]) => runConvertCommand(args, () => {});

/**
 * Reads the term from the WAL, because etcd does not respond to clients without a leader. The read fails if it overlaps
 * a write.
 */
function readTerm(dataDir: string): Promise<number> {
  return readLogHead(join(dataDir, 'member', 'wal')).then(
    ({ highestTerm }) => highestTerm,
    () => 0,
  );
}

async function listKeys(endpoint: string): Promise<string[]> {
  const { body } = await callV3(endpoint, 'kv/range', { key: btoa('k'), range_end: btoa('l') });
  return (body.kvs ?? []).map(({ key }: { key: string }) => atob(key));
}

describe.skipIf(binary === undefined)('converting an etcd cluster', () => {
  it('loses no acknowledged writes if a member was isolated', async () => {
    const cluster = await startEtcdCluster(3, binary, [
      '--pre-vote=false',
      '--heartbeat-interval=50',
      '--election-timeout=500',
    ]);
    cleanups.push(() => cluster.stop());
    const [isolated, ...majority] = cluster.members;
    const acknowledged: string[] = [];
    const put = async (key: string) => {
      await expect.poll(async () => (await callV3(majority[0]!.endpoint, 'kv/put', { key: btoa(key) })).ok).toBe(true);
      acknowledged.push(key);
    };
    await put('k');
    await isolated!.kill();
    for (let n = 0; n < 10; n++) await put(`k${n}`);
    for (const member of majority) await member.kill();
    const members = cluster.members.map(({ dataDir }, i) => ({
      name: `m${i}`,
      dataDir,
      peerUrl: cluster.peerUrls[i]!,
    }));
    const readLastEntry = async (dataDir: string) => {
      const message = await convert(dataDir).catch(String);
      const [, index, term] = /one of 3 members .* its last entry is (\d+) of term (\d+)/.exec(message) ?? [];
      expect(term, message).toBeDefined();
      return { index: Number(index), term: Number(term) };
    };
    const majorityTerm = (await readLastEntry(majority[0]!.dataDir)).term;

    // Without its peers, the member never becomes healthy, and each failed election increments its term.
    const starting = isolated!.start().catch(() => {});
    await expect.poll(() => readTerm(isolated!.dataDir), { interval: 500 }).toBeGreaterThan(majorityTerm + 2);
    const running = /--force-new-cluster: member m0 at \S+ is still running/;
    await expect(convert(majority[0]!.dataDir, '--force-new-cluster')).rejects.toThrow(running);
    const forced = { dataDir: majority[0]!.dataDir, flags: { 'force-new-cluster': true } };
    await expect(startNode(forced)).rejects.toThrow(running);

    // Follow the steps in docs/etcd-directory.md.
    await isolated!.kill();
    await starting;
    const ranked = [];
    for (const member of members) ranked.push({ ...member, ...(await readLastEntry(member.dataDir)) });
    ranked.sort((a, b) => b.term - a.term || b.index - a.index);
    await convert(ranked[0]!.dataDir, '--force-new-cluster');
    const joined: string[] = [];
    const endpoints: string[] = [];
    for (const { name, dataDir, peerUrl } of ranked) {
      joined.push(`${name}=${peerUrl}`);
      const [first] = endpoints;
      if (first !== undefined) {
        await expect
          .poll(async () => (await callV3(first, 'cluster/member/add', { peerURLs: [peerUrl] })).ok)
          .toBe(true);
        renameSync(dataDir, `${dataDir}.before`);
      }
      const peers = { 'listen-peer-urls': peerUrl, 'initial-advertise-peer-urls': peerUrl };
      const state = { 'initial-cluster': joined.join(','), 'initial-cluster-state': 'existing' };
      const node = await startNode({ dataDir, flags: { name, ...peers, ...state } });
      cleanups.push(() => node.stop());
      endpoints.push(node.endpoint);
    }
    for (const endpoint of endpoints) await expect.poll(() => listKeys(endpoint)).toEqual(acknowledged);
  });

  it('aborts on a transaction with an invalid read that was sent to another member', async () => {
    const cluster = await startEtcdCluster(2, binary, ['--backend-batch-interval=1h']);
    cleanups.push(() => cluster.stop());
    const [receiver, other] = cluster.members;
    const put = async (key: string) => (await callV3(other!.endpoint, 'kv/put', { key: btoa(key) })).ok;
    await expect.poll(() => put('k1')).toBe(true);
    // Recording the version commits the database. Wait for it now, or that commit would include the transaction.
    for (const { endpoint } of cluster.members) await waitForRecordedVersion(endpoint);
    const success = [{ request_put: { key: btoa('k2') } }, { request_range: { key: btoa('k1'), revision: 999 } }];
    expect((await callV3(receiver!.endpoint, 'kv/txn', { success })).body.message).toContain('future revision');
    await expect.poll(() => put('k3')).toBe(true);
    await expect.poll(() => listKeys(receiver!.endpoint)).toEqual(['k1', 'k3']);
    for (const member of cluster.members) await member.kill();
    await expect(convert(other!.dataDir, '--force-new-cluster')).rejects.toThrow('a transaction with an invalid read');
    expect(await convert(receiver!.dataDir, '--force-new-cluster')).toMatch(/^keys +2 v3/m);
  });

  it.skipIf(process.geteuid?.() !== 0)("assigns new files to the directory's owner", async () => {
    const etcd = await startEtcd(binary);
    cleanups.push(() => etcd.stop());
    await etcd.kill();
    execFileSync('chown', ['-R', '1234:1235', etcd.dataDir]);
    await convert(etcd.dataDir);
    const foreign = execFileSync('find', [etcd.dataDir, '!', '-uid', '1234', '-o', '!', '-gid', '1235']);
    expect(foreign.toString()).toBe('');
    await expect(convert(etcd.dataDir)).rejects.toThrow('is already a Roster data directory');
  });

  it('aborts if it cannot check another member, unless that member is declared stopped', async () => {
    const etcd = await startEtcd(binary);
    cleanups.push(() => etcd.stop());
    const added = await callV3(etcd.endpoint, 'cluster/member/add', {
      peerURLs: ['unix://other:2380'],
      isLearner: true,
    });
    const id = BigInt(added.body.member.ID).toString(16);
    await etcd.kill();
    await expect(convert(etcd.dataDir, '--force-new-cluster')).rejects.toThrow(
      `cannot check whether member ${id} at unix://other:2380 is stopped`,
    );
    const report = await convert(etcd.dataDir, '--force-new-cluster', '--assume-stopped', id);
    const [lastEntry] = /^last entry \d+ of term \d+$/m.exec(report)!;
    expect(await runRecoverCommand(['--data-dir', etcd.dataDir])).toContain(lastEntry);
  });
});

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdir, rename } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { Client } from '../../../client/etcd/client.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { listBackupFiles } from '../../../server/storage/snapshot/backup-directory.ts';
import { type FaultProxy, startFaultProxy } from '../../support/fault-proxy.ts';
import { type RunningCluster, rosterMain, startCluster } from '../../support/roster.ts';
import {
  PASSWORD,
  PROCESS_READERS,
  READERS,
  type Readers,
  recordWithValue,
  startReaders,
  summarize,
  USERS,
} from './readers.ts';

const STALE_WITHIN_MS = 15_000;

describe('every long-running reader', () => {
  let cluster: RunningCluster;
  let proxy: FaultProxy;
  let root: Client;
  let readers: Readers;
  const addresses: string[] = [];

  const register = async () => {
    const address = `10.0.0.${addresses.length + 1}:80`;
    await vi.waitFor(() => root.put(`/services/web/${address}`, address), { timeout: 45_000 });
    addresses.push(address);
    return address;
  };
  const setPasswords = async (password: string) => {
    for (const name of USERS) await root.call(rpcs.userChangePassword, { name, password });
  };

  beforeAll(async () => {
    // When its peer dies, the first member keeps its client connections but loses quorum.
    cluster = await startCluster(2);
    const [endpoint] = cluster.endpoints as [string];
    root = new Client({ endpoints: [endpoint], user: 'root', password: PASSWORD });
    for (const name of ['root', ...USERS]) {
      await root.call(rpcs.userAdd, { name, password: PASSWORD });
      await root.call(rpcs.userGrantRole, { user: name, role: 'root' });
    }
    await root.call(rpcs.authEnable, {});
    await register();
    proxy = await startFaultProxy(endpoint);
    readers = await startReaders(proxy.endpoint, { hasAuth: true });
    await readers.ready();
  });
  afterAll(async () => {
    root?.close();
    await readers?.stop();
    await proxy?.close();
    await cluster?.stop();
  });

  it.each<{ fault: string; cause: string; begin(): unknown; end(): unknown }>([
    {
      fault: 'is unreachable',
      cause: 'unreachable',
      begin: () => Object.assign(proxy, { refuses: true }).cut(),
      end: () => Object.assign(proxy, { refuses: false }),
    },
    {
      fault: 'is unresponsive',
      cause: 'unreachable',
      begin: () => cluster.members[0]!.pause(),
      end: () => cluster.members[0]!.resume(),
    },
    {
      fault: 'has no leader',
      cause: 'no-leader',
      begin: () => cluster.members[1]!.kill(),
      end: () => cluster.members[1]!.start(),
    },
    {
      fault: 'rejects its credentials',
      cause: 'rejected',
      begin: () => setPasswords('changed'),
      end: () => setPasswords(PASSWORD),
    },
    {
      fault: 'revokes its permissions',
      cause: 'rejected',
      begin: () => Promise.all(USERS.map((name) => root.call(rpcs.userRevokeRole, { name, role: 'root' }))),
      end: () => Promise.all(USERS.map((user) => root.call(rpcs.userGrantRole, { user, role: 'root' }))),
    },
  ])('becomes stale when the cluster $fault, then recovers', async ({ cause, begin, end }) => {
    const logged = Object.values(readers.programs).map(({ stderr }) => stderr.length);
    const hasWatchEnded = summarize(await readers.freshness()).watch === 'rejected';
    const faultStart = new Date();
    await begin();
    try {
      const states = async () => summarize(await readers.freshness());
      await expect.poll(states, { timeout: STALE_WITHIN_MS }).toEqual(recordWithValue(READERS, cause));
      for (const [name, { confirmedAt }] of Object.entries(await readers.freshness())) {
        // An earlier rejection has ended the watch, so its last confirmation keeps aging.
        if (name === 'watch' && hasWatchEnded) continue;
        expect(faultStart.getTime() - new Date(confirmedAt!).getTime()).toBeLessThan(STALE_WITHIN_MS);
      }
      expect(await readers.metrics()).toEqual(recordWithValue(PROCESS_READERS, 1));
      for (const [i, program] of Object.values(readers.programs).entries()) {
        await expect.poll(() => program.stderr.slice(logged[i])).toContain('is stale: ');
      }
      const args = [rosterMain, 'confd', 'status', '--listen', readers.at.renderer];
      const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' });
      expect({ status, stdout }).toEqual({
        status: 1,
        stdout: expect.stringMatching(/upstreams +stale .*renderer is stale/s),
      });
    } finally {
      await end();
    }

    // An application's watch fails when the server rejects it.
    const hasEnded = cause === 'rejected';
    if (hasEnded) expect(await readers.watching).toMatchObject({ kind: 'refused' });
    const filterRunning = (names: string[]) => names.filter((name) => name !== 'watch' || !hasEnded);
    const address = await register();
    await expect
      .poll(async () => summarize(await readers.freshness()))
      .toMatchObject(recordWithValue(filterRunning(READERS), 'current'));
    expect(await readers.metrics()).toEqual(recordWithValue(PROCESS_READERS, 0));
    const showing = filterRunning(Object.keys(await readers.addresses()));
    await expect.poll(() => readers.addresses()).toMatchObject(recordWithValue(showing, addresses));
    await expect.poll(() => readers.archived()).toContain(address);
  });

  it('is stale while it cannot forward changes', async () => {
    const { target, backups } = readers;
    const states = async () => summarize(await readers.freshness());
    await target.kill();
    await rename(backups, `${backups}.moved`);
    await register();
    await expect.poll(states, { timeout: STALE_WITHIN_MS }).toMatchObject({ migration: 'lagging', archiver: 'failed' });
    await target.start();
    await mkdir(backups);
    await expect.poll(states).toMatchObject({ migration: 'current', archiver: 'current' });
    await expect.poll(() => listBackupFiles(backups, 'snapshot')).toHaveLength(1);
  });

  it('is covered by a packaged alert rule', async () => {
    const rules = JSON.stringify(parse(readFileSync('packaging/monitoring/roster-rules.yaml', 'utf8')));
    expect(rules).toContain('"expr":"roster_reader_stale == 1"');
    expect(Object.keys(await readers.metrics()).sort()).toEqual(PROCESS_READERS.toSorted());
  });
});

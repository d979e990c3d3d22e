import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { Prng } from '../../../core/util/prng.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { DeleteRangeRequest, PutRequest } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { startEtcd } from '../../support/etcd.ts';
import { Ledger, WatchRecorder } from '../../support/ledger.ts';
import { findPeer } from '../../support/peers.ts';
import { createRosterServer } from '../../support/roster.ts';
import { createAuthCaller, readStoreState } from '../../support/store-state.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';

/**
 * Kills etcd while clients write, then starts Roster on the same data directory and address. A second etcd, started on
 * a copy of the directory, provides the expected state.
 *
 * `ROSTER_ETCD` selects a different etcd binary, `ROSTER_ETCD_KILLS` sets the number of rounds, and `ROSTER_ETCD_KEYS`
 * sets the number of keys.
 */
const binary = process.env.ROSTER_ETCD ?? findPeer('etcd-oldest');
const ROUNDS = readEnvInteger('ROSTER_ETCD_KILLS', byTier({ ci: 1, soak: 10 }));
const KEYS = readEnvInteger('ROSTER_ETCD_KEYS', 1000);
const WRITERS = 16;
const CREDENTIALS = 'root:secret';

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

function createClient(endpoint: string): Client {
  const client = new Client({ endpoints: [endpoint], user: 'root', password: 'secret', timeoutMs: 30_000 });
  cleanups.push(() => client.close());
  return client;
}

/** Fills the store and enables auth. */
async function populateStore(endpoint: string): Promise<void> {
  const client = new Client({ endpoints: [endpoint], timeoutMs: 30_000 });
  cleanups.push(() => client.close());
  for (let n = 0; n < KEYS; n += 100) {
    const puts = Array.from({ length: Math.min(100, KEYS - n) }, (_, i) => ({
      request_put: { ...createDefaultMessage(PutRequest), key: `all/${n + i}`, value: Buffer.from(`${n}`) },
    }));
    await client.txn({ success: puts });
  }
  const call = await createAuthCaller(endpoint);
  await call('user/add', { name: 'root', password: 'secret' });
  await call('user/grant', { user: 'root', role: 'root' });
  await call('enable', {});
}

/** Keeps adding users and roles. etcd rejects requests that were authorized before such a change. */
async function changeUsers(endpoint: string, ledger: Ledger, killed: AbortSignal): Promise<void> {
  const call = await createAuthCaller(endpoint, CREDENTIALS);
  for (let n = 0; !killed.aborted; n++) {
    // Throttle the changes, or almost no writes would succeed between them.
    while (ledger.acknowledged.length < n * 150 && !killed.aborted) await sleep(5);
    await call('user/add', { name: `user${n}`, password: `${n}` });
    await call('role/add', { name: `role${n}` });
    const perm = { permType: 'READWRITE', key: btoa(`live/${n}`), range_end: btoa(`live/${n + 1}`) };
    await call('role/grant', { name: `role${n}`, perm });
    await call('user/grant', { user: `user${n}`, role: `role${n}` });
  }
}

/** Issues puts, deletes, transactions and lease operations until etcd is killed. */
async function write(client: Client, ledger: Ledger, writer: number, killed: AbortSignal): Promise<void> {
  const random = new Prng(writer + 1);
  const options = { timeoutMs: 5000 };
  const put = async (key: string, value: string, lease = 0n) => {
    ledger.recordAttempt(key, value);
    const { header } = await client.put(key, value, { ...options, lease });
    ledger.acknowledge(key, value, header!.revision);
  };
  for (let n = 0; !killed.aborted; n++) {
    const value = `${writer}#${n}`;
    const kind = random.int(10);
    try {
      if (kind === 0) await client.delete(`gone/${writer}/`, { prefix: true, ...options });
      else if (kind === 1) {
        const ops = [
          { request_delete_range: { ...createDefaultMessage(DeleteRangeRequest), key: `gone/${writer}/1` } },
          { request_put: { ...createDefaultMessage(PutRequest), key: `gone/${writer}/2`, value: Buffer.from(value) } },
        ];
        await client.txn({ success: ops }, options);
      } else if (kind === 2) {
        const { ID } = await client.leaseGrant(600, options);
        if (random.int(2) === 0) await put(`leased/${writer}/${n}`, value, ID);
        else await client.leaseRevoke(ID, options);
      } else await put(`live/${writer}/${random.int(20)}`, value);
    } catch {
      // The request lost a race with a user change, or etcd was killed.
      await sleep(5);
    }
  }
}

describe.skipIf(binary === undefined)('Roster on the data directory of a killed etcd', () => {
  it.each(Array.from({ length: ROUNDS }, (_, round) => round))('round %i', async (round) => {
    const etcd = await startEtcd(binary, ['--snapshot-count', '2000']);
    cleanups.push(() => etcd.stop());
    await populateStore(etcd.endpoint);
    const client = createClient(etcd.endpoint);
    const lease = await client.keepLease(120);
    await client.put('kept', 'by a client', { lease: lease.id });
    const stop = new AbortController();
    cleanups.push(() => stop.abort());
    const watched = new WatchRecorder();
    const watching = (async () => {
      for await (const item of client.watch('live/', { prefix: true, signal: stop.signal })) {
        if (item.kind === 'events') watched.recordEvents(item.events);
      }
    })().catch((error) => watched.problems.push(String(error)));
    const ledger = new Ledger();
    const killed = new AbortController();
    const writers = Array.from({ length: WRITERS }, (_, i) =>
      write(createClient(etcd.endpoint), ledger, i, killed.signal),
    );
    writers.push(changeUsers(etcd.endpoint, ledger, killed.signal).catch(() => {}));
    const writesBeforeKill = 500 + new Prng(round + 1).int(byTier({ ci: 1_000, soak: 3_000 }));
    await expect.poll(() => ledger.acknowledged.length, { interval: 5 }).toBeGreaterThan(writesBeforeKill);
    await etcd.kill();
    killed.abort();
    await Promise.all(writers);

    const reference = await startEtcd(binary, [], etcd.dataDir);
    cleanups.push(() => reference.stop());
    const expected = await readStoreState(createClient(reference.endpoint), reference.endpoint, CREDENTIALS);
    await reference.stop();
    const roster = createRosterServer(etcd.dataDir, etcd.endpoint);
    cleanups.push(() => roster.kill());
    await roster.start();
    expect(await readStoreState(createClient(etcd.endpoint), etcd.endpoint, CREDENTIALS)).toEqual(expected);

    const { kvs, revision } = await client.getPrefix('');
    expect(ledger.findProblems(kvs, revision)).toEqual([]);
    expect(lease.lost.aborted).toBe(false);
    expect((await client.get('kept'))?.lease).toBe(lease.id);
    const { header } = await client.put('live/last', 'after etcd');
    await expect.poll(() => watched.problems[0] ?? watched.last, { timeout: 30_000 }).toBe(header!.revision);
    expect(watched.problems).toEqual([]);
    const live = ledger.acknowledged.filter(({ key }) => key.startsWith('live/'));
    expect(live.filter(({ key, value, revision: at }) => watched.seen.get(at) !== `${key}=${value}`)).toEqual([]);
    await expect.poll(() => roster.log).toContain(`preserved in ${join(etcd.dataDir, 'member.etcd')}`);
    expect(existsSync(join(etcd.dataDir, 'member.etcd', 'snap', 'db'))).toBe(true);
    stop.abort();
    await watching;
  });
});

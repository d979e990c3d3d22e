import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { Prng } from '../../core/util/prng.ts';
import { Ledger, WatchRecorder } from '../support/ledger.ts';
import { type RunningRoster, startRoster } from '../support/roster.ts';
import { byTier } from '../support/tier.ts';

/**
 * Kills the server repeatedly while 100 clients write. After every restart, each acknowledged put must be present and
 * the revision must not have decreased. Watchers that resume by revision must see every event exactly once.
 */
const KILLS = byTier({ ci: 3, soak: 100 });
const CLIENTS = 100;
const WATCHERS = 3;
const SEED = 20_261_122;

let server: RunningRoster;
beforeAll(async () => {
  // Use a short log and frequent commits so that some kills land during a segment rotation or a database commit.
  server = await startRoster([
    '--backend-batch-limit',
    '500',
    '--snapshot-catchup-entries',
    '200',
    '--log-level',
    'warn',
  ]);
});
afterAll(() => server.stop());

/**
 * Writes successive values until `stop` fires. The outcome of a failed put is unknown, so the loop moves on to the next
 * value.
 */
async function write(client: Client, key: string, ledger: Ledger, stop: AbortSignal): Promise<void> {
  for (let n = 0; !stop.aborted; n++) {
    const value = `${key}#${n}`;
    ledger.recordAttempt(key, value);
    try {
      const { header } = await client.put(key, value, { timeoutMs: 2000 });
      ledger.acknowledge(key, value, header!.revision);
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }
}

async function recordEvents(client: Client, record: WatchRecorder, stop: AbortSignal): Promise<void> {
  for await (const item of client.watch('/crash/', { prefix: true, start_revision: 1, signal: stop })) {
    if (item.kind === 'events') record.recordEvents(item.events);
    else if (item.kind === 'compacted') record.problems.push('compacted');
  }
}

it(`loses no acknowledged writes across ${KILLS} kills`, async () => {
  const prng = new Prng(SEED);
  const ledger = new Ledger();
  const records = Array.from({ length: WATCHERS }, () => new WatchRecorder());
  const clients = Array.from({ length: CLIENTS }, () => new Client({ endpoints: [server.endpoint] }));
  const stopWriting = new AbortController();
  const stopWatching = new AbortController();
  const watching = records.map((record, i) => recordEvents(clients[i]!, record, stopWatching.signal));
  const writing = clients.map((client, i) =>
    write(client, `/crash/${String(i).padStart(3, '0')}`, ledger, stopWriting.signal),
  );
  // Other tests saturate the CPU while the reader competes with every writer to reconnect.
  const reader = new Client({ endpoints: [server.endpoint], timeoutMs: 30_000, dialTimeoutMs: 30_000 });
  try {
    for (let kill = 0; kill < KILLS; kill++) {
      await new Promise((resolve) => setTimeout(resolve, 100 + prng.int(400)));
      await server.kill();
      await server.start();
      // The read that follows must return everything acknowledged before it.
      const checkpoint = new Ledger();
      for (const entry of ledger.acknowledged) checkpoint.acknowledge(entry.key, entry.value, entry.revision);
      for (const [key, values] of ledger.attemptedValues) checkpoint.attemptedValues.set(key, values);
      const { kvs, revision } = await reader.getPrefix('/crash/');
      expect(checkpoint.findProblems(kvs, revision), `after kill ${kill + 1}`).toEqual([]);
    }
    stopWriting.abort();
    await Promise.all(writing);
    // A put that timed out may still take effect, so wait until the watchers have caught up with the store.
    let revision = 0;
    await expect
      .poll(
        async () => {
          revision = (await reader.getPrefix('/crash/')).revision;
          return records.map((record) => record.last - revision);
        },
        { timeout: 30_000 },
      )
      .toEqual(records.map(() => 0));
    for (const record of records) {
      expect(record.problems).toEqual([]);
      expect(record.findMissingWrites(ledger)).toEqual([]);
      expect(record.seen).toEqual(records[0]!.seen);
    }
    expect(ledger.acknowledged.length).toBeGreaterThan(KILLS * 10);
    console.log(
      `${KILLS} kills: ${ledger.acknowledged.length} acknowledged puts, all there; ${revision} revisions seen by ${WATCHERS} watchers`,
    );
  } finally {
    stopWriting.abort();
    stopWatching.abort();
    await Promise.allSettled([...writing, ...watching]);
    for (const client of [...clients, reader]) client.close();
  }
});

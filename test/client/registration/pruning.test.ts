import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Client, connect } from '../../../client/index.ts';
import { commitInBatches } from '../../../client/kv/batches.ts';
import { decodeText } from '../../../client/kv/key.ts';
import { put } from '../../../client/kv/txn.ts';
import { evictDeadInstances } from '../../../client/registration/dead-instances.ts';
import { MarkerWriter } from '../../../client/registration/marker-writer.ts';
import {
  CANDIDATES_PER_ROUND_MAX,
  RECHECKS_PER_ROUND_MAX,
  runWriterRound,
} from '../../../client/registration/prune-writers.ts';
import type { TxnRequest } from '../../../core/wire/messages.ts';
import { EXPIRED_PER_HOST_MAX, LEFTOVERS_MAX } from '../../../model/pruning.ts';
import {
  formatWriterPrefix,
  MARKER_TTL_SECONDS,
  MARKERS_PREFIX,
  PRUNE_RECORD_KEY,
  parsePruneRecord,
  SENTINELS_PREFIX,
  WRITERS_PREFIX,
} from '../../../model/services/hold-marker.ts';
import { stores } from '../../ctl/stores.ts';
import { freePort } from '../../support/ports.ts';
import { interceptTxn } from '../presence/intercept.ts';
import { skipPruneInterval } from '../presence/prune-interval.ts';

const repeat = <T>(count: number, work: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, index) => work(index)));

describe.each(stores)('pruning on %s', (_kind, start) => {
  async function setUp() {
    const store = await start();
    const client = new Client({ endpoints: [store.endpoint], timeoutMs: 60_000 });
    const app = connect([store.endpoint]);
    onTestFinished(async () => {
      app.close();
      client.close();
      await store.stop();
    });
    const count = async (prefix: string) => (await client.getPrefix(prefix)).kvs.length;
    /** The instance has a marker but no keys, as after an expiry. */
    async function startWriter(id: string, port: number, ip = '127.0.0.1'): Promise<MarkerWriter> {
      const writer = new MarkerWriter(client, id);
      const instance = { ip, port, protocol: 'tcp', attrs: {}, leases: new Map([['/services/', 1n]]) } as const;
      await writer.publish(new Map([[`job/${id}`, instance]]), true, {});
      return writer;
    }
    async function runTwoRounds(keptCount: number, between?: () => Promise<void>): Promise<void> {
      await runWriterRound(client, keptCount);
      await between?.();
      await runWriterRound(client, keptCount);
    }
    return { client, app, count, startWriter, runTwoRounds };
  }

  it('bounds the leases and records of applications that close', async () => {
    const { client, app, count } = await setUp();
    await repeat(LEFTOVERS_MAX, async (index) => {
      const { ID: lease } = await client.leaseGrant(MARKER_TTL_SECONDS);
      await client.put(formatWriterPrefix(`earlier-${index}`) + lease.toString(16), '', { lease });
    });
    const startsPerInterval = 10;
    for (let interval = 0; interval < 6; interval++) {
      await skipPruneInterval(client);
      await repeat(startsPerInterval, async (index) => {
        const options = { id: `${interval}-${index}`, address: '10.0.0.1', port: 1_000 + index, hold: true };
        await (await app.register('job', options)).close();
      });
    }
    const limit = LEFTOVERS_MAX + 2 * startsPerInterval + 5;
    await expect.poll(async () => (await client.leases()).leases.length).toBeLessThanOrEqual(limit);
    expect(await count(WRITERS_PREFIX)).toBeGreaterThanOrEqual(LEFTOVERS_MAX);
    expect(await count(WRITERS_PREFIX)).toBeLessThanOrEqual(limit);
  });

  it('spares writers that have a marker, are running, have written since the last round, or lived longest', async () => {
    const { count, startWriter, runTwoRounds } = await setUp();
    const longLived = await startWriter('long-lived', 1);
    (await startWriter('partitioned', 2)).close();
    await (await startWriter('stopped', 3)).release({});
    const running = await startWriter('running', 4);
    await running.retract(new Set(), {});
    const writing = await startWriter('writing', 5);
    await writing.retract(new Set(), {});
    await longLived.release({});

    await runTwoRounds(1, async () => {
      await running.verify({});
      await writing.release({});
    });

    const ids = ['long-lived', 'partitioned', 'stopped', 'running', 'writing'];
    expect(await Promise.all(ids.map((id) => count(formatWriterPrefix(id))))).toEqual([1, 1, 0, 1, 1]);
  });

  it('lets a writer that was pruned during a partition write markers again', async () => {
    const { count, startWriter, runTwoRounds } = await setUp();
    const writer = await startWriter('a', 1);
    await writer.retract(new Set(), {});
    await runTwoRounds(0);
    expect(await count(formatWriterPrefix('a'))).toBe(0);

    await writer.verify({});
    const instance = { ip: '10.0.0.1', port: 1, protocol: 'tcp', attrs: {}, leases: new Map() } as const;
    expect(await writer.publish(new Map([['job/a', instance]]), true, {})).toBe(true);
    expect([await count(MARKERS_PREFIX), await count(formatWriterPrefix('a'))]).toEqual([1, 1]);
  });

  it('spares a writer that returns with a marker during the round', async () => {
    const { client, count, startWriter } = await setUp();
    const writer = await startWriter('a', 1);
    await writer.retract(new Set(), {});
    await runWriterRound(client, 0);
    const instance = { ip: '10.0.0.1', port: 1, protocol: 'tcp', attrs: {}, leases: new Map() } as const;
    const writesRecord = ({ success = [] }: Partial<TxnRequest>) =>
      success.some((op) => op.request_put?.key === PRUNE_RECORD_KEY);
    const publish = () => writer.publish(new Map([['job/a', instance]]), true, {});

    await runWriterRound(interceptTxn(client, writesRecord, publish), 0);

    expect(await count(MARKERS_PREFIX)).toBe(1);
  });

  it('abandons a round that later rounds have overtaken', async () => {
    const { client, startWriter, runTwoRounds } = await setUp();
    await (await startWriter('a', 1)).release({});
    const readRecord = async () => parsePruneRecord(decodeText((await client.get(PRUNE_RECORD_KEY))!.value));
    const deletesKeys = ({ success = [] }: Partial<TxnRequest>) => success.some((op) => op.request_delete_range);

    await runWriterRound(
      interceptTxn(client, deletesKeys, () => runTwoRounds(0)),
      0,
    );

    expect((await readRecord()).prunedRevision).toBeGreaterThan(0);
  });

  it('probes running writers in rotation, and does not count them as leftovers', async () => {
    const { client, count, startWriter } = await setUp();
    const startIdleWriter = async (id: string, port: number) => {
      const writer = await startWriter(id, port, '192.0.2.1');
      await writer.retract(new Set(), {});
      return writer;
    };
    const running = await repeat(RECHECKS_PER_ROUND_MAX + 20, (index) =>
      startIdleWriter(`running-${index}`, 1 + index),
    );
    for (const index of [0, 1, 2]) (await startIdleWriter(`stopped-${index}`, 1_000 + index)).close();
    // The running writers now rank as the longest-lived.
    for (const writer of running) await writer.publish(new Map(), true, {});
    async function listProbed(): Promise<MarkerWriter[]> {
      await runWriterRound(client, 3);
      const sentinels = new Set((await client.getPrefix(SENTINELS_PREFIX)).kvs.map(({ key }) => key));
      const probed = running.filter(({ sentinelKey }) => !sentinels.has(sentinelKey!));
      await Promise.all(probed.map((writer) => writer.verify({})));
      return probed;
    }

    const [first, second, third] = [await listProbed(), await listProbed(), await listProbed()];

    expect([first.length, second.length, third.length]).toEqual([
      running.length,
      RECHECKS_PER_ROUND_MAX,
      RECHECKS_PER_ROUND_MAX,
    ]);
    expect(new Set([...second, ...third]).size).toBe(running.length);
    expect(await count(`${WRITERS_PREFIX}stopped-`)).toBe(3);

    for (const writer of running.splice(0)) writer.close();
    for (let round = 0; round < 4; round++) await runWriterRound(client, 3);
    expect((await count(`${WRITERS_PREFIX}running-`)) + (await count(`${WRITERS_PREFIX}stopped-`))).toBe(3);
  });

  it('keeps the new marker of an instance that restarts during the probes', async () => {
    const { client, count, startWriter } = await setUp();
    for (let index = 0; index < EXPIRED_PER_HOST_MAX + 3; index++)
      (await startWriter(`dead-${index}`, await freePort())).close();
    // The round that ran during the setup has evicted the first one.
    await skipPruneInterval(client);
    const marker = `${MARKERS_PREFIX}job/dead-1`;
    const readsInstance = ({ success = [] }: Partial<TxnRequest>) =>
      success.some((op) => op.request_range?.key === '/services/job/dead-1');

    await evictDeadInstances(
      interceptTxn(client, readsInstance, () => client.put(marker, 'new')),
      new Set(['127.0.0.1']),
    );

    expect(await client.get(marker)).toBeDefined();
    expect(await count(MARKERS_PREFIX)).toBe(EXPIRED_PER_HOST_MAX + 1);
  });

  it('limits the candidates of one round', async () => {
    const { client } = await setUp();
    const { ID: lease } = await client.leaseGrant(MARKER_TTL_SECONDS);
    const records = Array.from({ length: CANDIDATES_PER_ROUND_MAX + 1 }, (_, index) =>
      put(formatWriterPrefix(`${index}`) + lease.toString(16), undefined, lease),
    );
    await commitInBatches(client, records, {});
    await runWriterRound(client, 0);
    const { candidates } = parsePruneRecord(decodeText((await client.get(PRUNE_RECORD_KEY))!.value));
    expect(candidates).toHaveLength(CANDIDATES_PER_ROUND_MAX);
  });

  it('evicts the oldest expired instances on its own host, but only if their ports refuse connections', async () => {
    const { client, count, startWriter } = await setUp();
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
    await once(server, 'listening');
    onTestFinished(() => void server.close());
    const ports = new Set<number>();
    for (let attempt = 0; attempt < 1_000 && ports.size < EXPIRED_PER_HOST_MAX + 12; attempt++)
      ports.add(await freePort());
    const [ownPort, registeredPort, ...deadPorts] = ports;
    (await startWriter('listening', (server.address() as AddressInfo).port)).close();
    await client.put('/services/job/registered', `127.0.0.1:${registeredPort}`);
    (await startWriter('registered', registeredPort!)).close();
    for (const [index, port] of deadPorts.entries()) {
      (await startWriter(`dead-${index}`, port)).close();
      (await startWriter(`remote-${index}`, port, '192.0.2.1')).close();
    }

    await skipPruneInterval(client);
    await client.put('/services/job/new', `127.0.0.1:${ownPort}`);
    await startWriter('new', ownPort!);
    await startWriter('new-remote', ownPort!, '192.0.2.1');

    await expect.poll(() => count(`${MARKERS_PREFIX}job/dead-`)).toBe(EXPIRED_PER_HOST_MAX);
    const ids = ['dead-0', 'dead-59', 'listening', 'registered', 'remote-'];
    expect(await Promise.all(ids.map((id) => count(`${MARKERS_PREFIX}job/${id}`)))).toEqual([
      0,
      1,
      1,
      1,
      deadPorts.length,
    ]);
  });
});

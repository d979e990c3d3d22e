import * as grpc from '@grpc/grpc-js';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import type { WatchItem, WatchOptions } from '../../../../client/kv/api.ts';
import { createDefaultMessage, decode, encode } from '../../../../core/wire/binary.ts';
import { FilterType, WatchCreateRequest, WatchRequest, WatchResponse } from '../../../../core/wire/messages.ts';
import { type RunningEtcd, startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../../../support/timeouts.ts';
import { startTestProxy, type TestProxy } from './start.ts';

/** Tests watch coalescing, using the store's own metrics to confirm that watches share one upstream watch. */

const etcd = findPeer('etcd');
const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS, interval: 50 };

async function countWatchers(endpoint: string): Promise<number> {
  const text = await (await fetch(`http://${endpoint}/metrics`)).text();
  return Number(/^etcd_debugging_mvcc_watcher_total (\S+)$/m.exec(text)?.[1]);
}

/** Records watch events as `type key=value (previous)@revision`. */
class WatchRecorder {
  readonly lines: string[] = [];
  readonly ended: Promise<void>;
  last: WatchItem | undefined;

  constructor(client: Client, key: string, options: WatchOptions) {
    this.ended = this.#read(client.watch(key, options)).catch(() => {});
  }

  async #read(watch: AsyncIterable<WatchItem>): Promise<void> {
    for await (const item of watch) {
      this.last = item;
      if (item.kind !== 'events') continue;
      for (const { type, kv, prev_kv: before } of item.events) {
        const text = (bytes: Uint8Array | undefined) => Buffer.from(bytes ?? []).toString();
        const previous = before === undefined ? '' : ` (${text(before.value)})`;
        this.lines.push(`${type === 0 ? 'PUT' : 'DELETE'} ${kv!.key}=${text(kv!.value)}${previous}@${item.revision}`);
      }
    }
  }
}

describe.each([
  ['Roster', () => startRoster()],
  ...(etcd === undefined ? [] : [['etcd', () => startEtcd(etcd)] as const]),
] as const)('watches on %s through the proxy', (_, start: () => Promise<RunningRoster | RunningEtcd>) => {
  let store: RunningRoster | RunningEtcd;
  let direct: Client;
  let proxy: TestProxy;
  const clients: Client[] = [];
  beforeAll(async () => {
    store = await start();
    direct = new Client({ endpoints: [store.endpoint] });
  });
  beforeEach(async () => {
    proxy = await startTestProxy(store.endpoint);
  });
  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    await proxy.close();
  });
  afterAll(async () => {
    direct.close();
    await store.stop();
  });

  const connect = () => {
    const client = new Client({ endpoints: [proxy.endpoint] });
    clients.push(client);
    return client;
  };

  /** Starts `count` watches, each with its own client, and waits until all are created. */
  async function startWatches(count: number, key: string, options: WatchOptions): Promise<WatchRecorder[]> {
    const created: Promise<number>[] = [];
    const recorders = Array.from({ length: count }, () => {
      let onCreated = (_revision: number) => {};
      created.push(
        new Promise((resolve) => {
          onCreated = resolve;
        }),
      );
      return new WatchRecorder(connect(), key, { ...options, onCreated: (revision) => onCreated(revision) });
    });
    await Promise.all(created);
    return recorders;
  }

  it('share one upstream watch when identical, and each receives its events once', async () => {
    const { NOPUT, NODELETE } = FilterType.values;
    const plain = await startWatches(20, 'equal/', { prefix: true });
    const previous = await startWatches(20, 'equal/', { prefix: true, prev_kv: true });
    const puts = await startWatches(5, 'equal/', { prefix: true, filters: [NODELETE] });
    const deletions = await startWatches(5, 'equal/', { prefix: true, filters: [NOPUT], prev_kv: true });
    expect({
      receivers: proxy.watches.receivers,
      broadcasts: proxy.watches.broadcasts,
      created: proxy.watches.created,
    }).toEqual({ receivers: 50, broadcasts: 1, created: 1 });
    expect(await countWatchers(store.endpoint)).toBe(1);
    const { header } = await direct.put('equal/a', '1');
    const first = header!.revision;
    await direct.put('equal/a', '2');
    await direct.put('elsewhere', 'x');
    await direct.delete('equal/a');
    const expectedLines = (withPrevious: boolean) => [
      `PUT equal/a=1@${first}`,
      `PUT equal/a=2${withPrevious ? ' (1)' : ''}@${first + 1}`,
      `DELETE equal/a=${withPrevious ? ' (2)' : ''}@${first + 3}`,
    ];
    await expect
      .poll(() => [...plain, ...previous, ...deletions].every(({ lines }) => lines.length > 0), POLL_OPTIONS)
      .toBe(true);
    await expect.poll(() => deletions.every(({ lines }) => lines.length === 1), POLL_OPTIONS).toBe(true);
    for (const { lines } of plain) expect(lines).toEqual(expectedLines(false));
    for (const { lines } of previous) expect(lines).toEqual(expectedLines(true));
    for (const { lines } of puts) expect(lines).toEqual(expectedLines(false).slice(0, 2));
    for (const { lines } of deletions) expect(lines).toEqual([`DELETE equal/a= (2)@${first + 3}`]);
    for (const client of clients.splice(0)) client.close();
    await expect.poll(() => countWatchers(store.endpoint), POLL_OPTIONS).toBe(0);
    expect(proxy.watches).toMatchObject({ receivers: 0, broadcasts: 0 });
  });

  it('that start in the past use a dedicated upstream watch until they catch up', async () => {
    const { header } = await direct.put('past/a', '0');
    const from = header!.revision;
    for (let i = 1; i <= 5; i++) await direct.put('past/a', String(i));
    const live = await startWatches(3, 'past/', { prefix: true });
    const behind = await startWatches(3, 'past/', { prefix: true, start_revision: from });
    const lessBehind = await startWatches(1, 'past/', { prefix: true, start_revision: from + 2 });
    const expectedLines = (first: number, last: number) =>
      Array.from({ length: last - first + 1 }, (__, i) => `PUT past/a=${first + i}@${from + first + i}`);
    for (const { lines: seen } of behind) await expect.poll(() => seen, POLL_OPTIONS).toEqual(expectedLines(0, 5));
    await expect.poll(() => lessBehind[0]!.lines, POLL_OPTIONS).toEqual(expectedLines(2, 5));
    expect(proxy.watches.created).toBeLessThanOrEqual(5);
    await direct.put('past/a', '6');
    for (const { lines: seen } of live) await expect.poll(() => seen, POLL_OPTIONS).toEqual(expectedLines(6, 6));
    for (const { lines: seen } of behind) await expect.poll(() => seen, POLL_OPTIONS).toEqual(expectedLines(0, 6));
    await expect.poll(() => lessBehind[0]!.lines, POLL_OPTIONS).toEqual(expectedLines(2, 6));
    expect(proxy.watches).toMatchObject({ receivers: 7, broadcasts: 1 });
    expect(await countWatchers(store.endpoint)).toBe(1);
    await direct.put('past/a', '7');
    await expect.poll(() => lessBehind[0]!.lines, POLL_OPTIONS).toEqual(expectedLines(2, 7));
    for (const { lines: seen } of behind) expect(seen).toEqual(expectedLines(0, 7));
  });

  it('that start in the future receive no earlier events', async () => {
    const { header } = await direct.put('future/a', '0');
    const base = header!.revision;
    const live = await startWatches(1, 'future/', { prefix: true });
    const later = await startWatches(1, 'future/', { prefix: true, start_revision: base + 3 });
    for (let i = 1; i <= 4; i++) await direct.put('future/a', String(i));
    await expect.poll(() => live[0]!.lines.length, POLL_OPTIONS).toBe(4);
    await expect
      .poll(() => later[0]!.lines, POLL_OPTIONS)
      .toEqual([`PUT future/a=3@${base + 3}`, `PUT future/a=4@${base + 4}`]);
    expect(proxy.watches.created).toBe(1);
  });

  it('neither miss nor repeat events when the store restarts', async () => {
    const { header } = await direct.put('restart/a', '0');
    const from = header!.revision;
    const behind = await startWatches(5, 'restart/', { prefix: true, start_revision: from });
    const live = await startWatches(5, 'restart/', { prefix: true });
    for (let round = 0; round < 2; round++) {
      await store.kill();
      await store.start();
      await expect
        .poll(async () => direct.put('restart/a', `r${round}`).then(Boolean, () => false), POLL_OPTIONS)
        .toBe(true);
    }
    const kvs = (await direct.range({ key: 'restart/a' })).kvs;
    const last = kvs[0]!.mod_revision;
    for (const { lines } of [...behind, ...live]) {
      await expect.poll(() => lines.at(-1), POLL_OPTIONS).toBe(`PUT restart/a=r1@${last}`);
    }
    for (const { lines } of [...behind, ...live]) {
      const revisions = lines.map((line) => Number(line.split('@')[1]));
      expect(revisions).toEqual([...new Set(revisions)].sort((a, b) => a - b));
    }
    // Puts with an unknown outcome may or may not have taken effect, but all watches must agree.
    for (const { lines } of live) expect(lines).toEqual(live[0]!.lines);
    for (const { lines } of behind) expect(lines).toEqual([`PUT restart/a=0@${from}`, ...live[0]!.lines]);
  });

  it('end when their start revision has been compacted', async () => {
    for (let i = 0; i < 5; i++) await direct.put('compact/a', String(i));
    const { header } = await direct.put('compact/a', 'x');
    await direct.compact(header!.revision);
    const live = await startWatches(1, 'compact/', { prefix: true });
    const recorders = await startWatches(2, 'compact/', { prefix: true, start_revision: header!.revision - 3 });
    for (const recorder of recorders) {
      await recorder.ended;
      expect(recorder.last).toEqual({ kind: 'compacted', compactRevision: header!.revision });
    }
    await direct.put('compact/a', 'y');
    await expect.poll(() => live[0]!.lines.length, POLL_OPTIONS).toBe(1);
  });

  it('lose no events and delay no other watch when their client stalls', async () => {
    const channel = new grpc.Client(proxy.endpoint, grpc.credentials.createInsecure(), {
      'grpc.max_receive_message_length': -1,
    });
    const slow = channel.makeBidiStreamRequest(
      '/etcdserverpb.Watch/Watch',
      (request: Partial<WatchRequest>) => Buffer.from(encode(WatchRequest, request)),
      (bytes: Buffer) => decode(WatchResponse, bytes),
      new grpc.Metadata(),
    );
    slow.on('error', () => {});
    try {
      slow.write({
        create_request: { ...createDefaultMessage(WatchCreateRequest), key: 'slow/', range_end: 'slow0' },
      });
      await new Promise((resolve) => void slow.once('data', resolve));
      slow.pause();
      const fast = await startWatches(1, 'slow/', { prefix: true });
      expect(proxy.watches.broadcasts).toBe(1);
      const value = Buffer.alloc(256 * 1024, 'x');
      let puts = 60;
      const { header } = await direct.put('slow/a', value);
      for (let i = 1; i < puts; i++) await direct.put('slow/a', value);
      await expect.poll(() => fast[0]!.lines.length, POLL_OPTIONS).toBe(puts);
      // The slow watch detaches from the shared watch at the first event that overflows its queue. The proxy does not
      // buffer events for it.
      const putAndCountReceivers = async () => {
        if (proxy.watches.receivers === 1) return 1;
        await direct.put('slow/a', value);
        puts++;
        return proxy.watches.receivers;
      };
      await expect.poll(putAndCountReceivers, POLL_OPTIONS).toBe(1);
      const revisions: number[] = [];
      slow.on('data', (response: WatchResponse) => {
        for (const { kv } of response.events) revisions.push(kv!.mod_revision);
      });
      slow.resume();
      await expect.poll(() => revisions.length, POLL_OPTIONS).toBe(puts);
      expect(revisions).toEqual(Array.from({ length: puts }, (__, i) => header!.revision + i));
      await direct.put('slow/a', 'end');
      await expect.poll(() => revisions.length, POLL_OPTIONS).toBe(puts + 1);
      await expect.poll(() => countWatchers(store.endpoint), POLL_OPTIONS).toBe(1);
    } finally {
      slow.cancel();
      channel.close();
    }
  });
});

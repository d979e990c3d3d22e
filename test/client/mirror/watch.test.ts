import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { connect as connectHttp2, createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect as connectBrowser } from '../../../client/browser/index.ts';
import { Client } from '../../../client/etcd/client.ts';
import { NamespacedClient } from '../../../client/etcd/namespaced-client.ts';
import type { WatchItem, WatchOptions } from '../../../client/kv/api.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import type { KeyCalls } from '../../../client/kv/key-calls.ts';
import { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { mirror } from '../../../client/mirror/mirror.ts';
import { TestProcess } from '../../e2e/discovery/harness.ts';
import { startTestProxy } from '../../server/programs/grpc-proxy/start.ts';
import { startEtcd } from '../../support/etcd.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';
import { readMetric } from '../../support/metrics.ts';
import { findPeer } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { rosterctlMain, startRoster } from '../../support/roster.ts';

function openClient(endpoint: string): Client {
  const client = new Client({ endpoints: [endpoint] });
  onTestFinished(() => client.close());
  return client;
}

function collect<T>(items: AsyncIterable<T>): T[] {
  const all: T[] = [];
  void (async () => {
    for await (const item of items) all.push(item);
  })();
  return all;
}

/** Watches `/w/` with a fast heartbeat. */
function startMonitor(client: KeyCalls, options: WatchOptions = {}) {
  const state = { confirmations: 0, doubts: [] as string[] };
  const heartbeat = {
    intervalMs: 50,
    onConfirmed: () => {
      state.confirmations++;
    },
    onUnconfirmed: ({ message }: Error) => void state.doubts.push(message),
  };
  const items = collect(client.watch('/w/', { prefix: true, heartbeat, ...options }));
  const waitForConfirmations = async () => {
    const target = state.confirmations + 3;
    await expect.poll(() => state.confirmations).toBeGreaterThanOrEqual(target);
  };
  return { state, items, confirmed: waitForConfirmations };
}

const summarize = (items: WatchItem[]) => items.map((item) => (item.kind === 'events' ? item.revision : item));

/** A layer 7 proxy. Its connection stays healthy while its streams stall or its upstream is replaced. */
async function startProxy(target: string) {
  let upstream = connectHttp2(`http://${target}`).on('error', () => {});
  const stalled = new Set<ServerHttp2Stream>();
  const watches = new Set<ServerHttp2Stream>();
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers) => {
    if (headers[':path']!.endsWith('/Watch')) watches.add(stream);
    const request = upstream.request(headers).on('error', () => {});
    const trailers = {};
    stream.on('error', () => {}).pipe(request);
    stream.on('close', () => request.close()).on('wantTrailers', () => stream.sendTrailers(trailers));
    request.on(
      'response',
      (response) => stream.destroyed || stream.respond(response, { waitForTrailers: !('grpc-status' in response) }),
    );
    request.on('data', (chunk) => stalled.has(stream) || stream.destroyed || stream.write(chunk));
    request
      .on('trailers', (received) => Object.assign(trailers, received))
      .on('end', () => stalled.has(stream) || stream.end());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    upstream.destroy();
    server.close();
  });
  const stall = () => {
    for (const stream of watches) stalled.add(stream);
  };
  const retarget = (other: string) => {
    stall();
    const old = upstream;
    upstream = connectHttp2(`http://${other}`).on('error', () => {});
    onTestFinished(() => old.destroy());
  };
  return { endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`, stall, retarget };
}

const etcd = findPeer('etcd');

describe.each([
  { name: 'Roster', start: () => startRoster(), isMissing: false },
  { name: 'etcd', start: () => startEtcd(etcd), isMissing: etcd === undefined },
])('a watch on $name', ({ start, isMissing }) => {
  const startStore = async () => {
    const store = await start();
    onTestFinished(() => store.stop());
    return { endpoint: store.endpoint, client: openClient(store.endpoint) };
  };

  it.skipIf(isMissing)(
    'is confirmed as current on a busy store while another watch waits for a future revision, and exposes no probe responses',
    async () => {
      const { endpoint, client } = await startStore();
      const future = collect(client.watch('/future', { start_revision: 1_000_000 }));
      const { state, items, confirmed } = startMonitor(client);
      for (let i = 0; i < 3; i++) {
        await client.put('/other', `${i}`);
        await confirmed();
      }
      expect({ doubts: state.doubts, items, future }).toEqual({ doubts: [], items: [], future: [] });
      await expect.poll(() => readMetric(endpoint, 'etcd_debugging_mvcc_watcher_total')).toBe(2);
    },
  );

  it.skipIf(isMissing)('replaces a stream that stalls while reads still work', async () => {
    const { endpoint, client } = await startStore();
    const proxy = await startProxy(endpoint);
    const { state, items, confirmed } = startMonitor(openClient(proxy.endpoint));
    await confirmed();
    proxy.stall();
    await client.put('/w/a', '1');
    await expect.poll(() => summarize(items)).toEqual([2]);
    await confirmed();
    expect(state.doubts).toContain('the watch stream is not responding');
  });

  it.skipIf(isMissing)('ends with a reset when the store is replaced behind a proxy', async () => {
    const [old, rebuilt] = await Promise.all([startStore(), startStore()]);
    const proxy = await startProxy(old.endpoint);
    const { items, confirmed } = startMonitor(openClient(proxy.endpoint));
    await confirmed();
    await old.client.put('/w/a', '1');
    await expect.poll(() => items.length).toBe(1);
    proxy.retarget(rebuilt.endpoint);
    await expect.poll(() => summarize(items)).toEqual([2, { kind: 'compacted', compactRevision: 1, reset: true }]);
  });

  it.skipIf(isMissing)(
    'reports no reset after reconnecting, even with filters, a future start revision or a namespace',
    async () => {
      const { endpoint, client } = await startStore();
      const proxy = await startFaultProxy(endpoint);
      onTestFinished(() => proxy.close());
      const proxiedClient = openClient(proxy.endpoint);
      const plain = startMonitor(proxiedClient, { start_revision: 1 });
      const filtered = startMonitor(proxiedClient, { start_revision: 1, filters: [0] });
      const future = startMonitor(proxiedClient, { start_revision: 5 });
      const stop = new AbortController();
      onTestFinished(() => stop.abort());
      const options = { signal: stop.signal, tracker: new FreshnessTracker() };
      const updates = collect(mirror(new NamespacedClient(proxiedClient, '/w/'), prefixRange(''), options));
      await expect.poll(() => updates.length).toBe(1);
      const writes = [() => client.put('/w/a', '1'), () => client.delete('/w/a'), () => client.put('/w/a', '2')];
      for (const write of [...writes, () => client.put('/w/b', '1')]) {
        await write();
        await plain.confirmed();
        proxy.cut();
        for (const watch of [plain, filtered, future]) await watch.confirmed();
      }
      expect([plain, filtered, future].map(({ items }) => summarize(items))).toEqual([[2, 3, 4, 5], [3], [5]]);
      expect(updates.map(({ kind }) => kind)).toEqual(['list', 'events', 'events', 'events', 'events']);
    },
  );
});

it.skipIf(etcd === undefined)(
  "is confirmed through etcd's gRPC proxy, which does not support progress requests",
  async () => {
    const store = await startEtcd(etcd);
    const endpoint = `127.0.0.1:${await freePort()}`;
    const proxy = spawn(etcd!, ['grpc-proxy', 'start', '--endpoints', store.endpoint, '--listen-addr', endpoint], {
      stdio: 'ignore',
    });
    onTestFinished(async () => {
      proxy.kill('SIGKILL');
      await store.stop();
    });
    const client = openClient(endpoint);
    await expect.poll(() => client.put('/other', '0')).toBeDefined();
    const watches = [
      startMonitor(client, { start_revision: 3 }),
      startMonitor(openClient(endpoint), { start_revision: 3 }),
    ];
    for (let i = 0; i < 3; i++) {
      await client.put('/other', `${i}`);
      for (const { confirmed } of watches) await confirmed();
    }
    expect(watches.map(({ state }) => state.doubts)).toEqual([[], []]);
  },
);

it("detects a rebuild through Roster's gRPC proxy, in a browser and in rosterctl", async () => {
  const store = await startRoster();
  const relay = await startFaultProxy(store.endpoint);
  const proxy = await startTestProxy(relay.endpoint);
  const ctl = new TestProcess(process.execPath, [
    rosterctlMain,
    '--endpoints',
    relay.endpoint,
    'watch',
    '/w/a',
    '--rev',
    '1',
  ]);
  const stop = new AbortController();
  vi.stubGlobal('WebSocket', WebSocket);
  onTestFinished(async () => {
    stop.abort();
    vi.unstubAllGlobals();
    await Promise.all([ctl.kill('SIGKILL'), proxy.close()]);
    await Promise.all([relay.close(), store.stop()]);
  });
  const [client, proxied] = [openClient(store.endpoint), openClient(proxy.endpoint)];
  for (const key of ['/other', '/other', '/w/a']) await client.put(key, 'old');
  const { items } = startMonitor(proxied, { start_revision: 1 });
  const options = { prefix: true, initial: true, signal: stop.signal };
  const changes = collect(connectBrowser(`http://${relay.endpoint}`).watch('/w/', options));
  await ctl.listening;
  await expect.poll(() => [items.length, changes.length]).toEqual([1, 1]);

  relay.refuses = true;
  await store.kill();
  await rm(store.dataDir, { recursive: true });
  await store.start();
  await client.put('/w/b', 'new');
  relay.refuses = false;
  await expect.poll(() => summarize(items)).toEqual([4, { kind: 'compacted', compactRevision: 2, reset: true }]);
  await expect
    .poll(() => changes.map(({ type, key }) => `${type} ${key}`))
    .toEqual(['put /w/a', 'put /w/b', 'delete /w/a']);
  await ctl.waitForLog('the store was restored or rebuilt');

  const secondWatch = startMonitor(proxied);
  await secondWatch.confirmed();
  await client.put('/w/c', 'new');
  await expect.poll(() => summarize(secondWatch.items)).toEqual([3]);
  expect(secondWatch.state.doubts).toEqual([]);
});

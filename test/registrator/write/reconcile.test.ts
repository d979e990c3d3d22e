import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client, GrpcStatus } from '../../../client/index.ts';
import type { WatchOptions } from '../../../client/kv/api.ts';
import { KeptKey } from '../../../client/presence/kept-key.ts';
import { otherError } from '../../../core/errors.ts';
import { utf8ToByteString } from '../../../core/util/bytes.ts';
import { buildEntries } from '../../../registrator/layouts/entries.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import type { AgentService, ServiceChange } from '../../../registrator/service/service.ts';
import { REPAIR_INTERVAL_MS, WATCHED_KEYS_MAX } from '../../../registrator/write/key-watches.ts';
import { KEYS_PER_LEASE_MAX } from '../../../registrator/write/leases.ts';
import { Reconciler, type ReconcilerOptions } from '../../../registrator/write/reconcile.ts';
import { EtcdRegistry, type StoreClient } from '../../../registrator/write/registries/etcd-registry.ts';
import { BATCH_KEYS_MAX } from '../../../registrator/write/registries/registry.ts';
import { flush } from '../../../registrator/write/writer.ts';
import { startRoster } from '../../support/roster.ts';
import {
  createCountingClient,
  createRecordingLog,
  type RunningStore,
  readContents,
  recordEvents,
  startRelay,
  startStore,
} from '../store.ts';
import { eventually } from '../wait.ts';

let store: RunningStore;
let client: Client;
let prefix: string;
let round = 0;
const cleanups: (() => unknown)[] = [];

const service = (name: string, port: number, id = `h1:${name}:80`): AgentService => ({
  id,
  name,
  ip: '10.0.0.1',
  port,
  protocol: 'tcp',
  state: 'up',
  tags: [],
  attrs: {},
  origin: 'test',
});

interface ReconcilerFixture {
  reconciler: Reconciler;
  setDesired(...services: AgentService[]): Promise<boolean>;
  /** Marks all sources as complete. */
  markComplete(): void;
  changes: string[];
  log: ReturnType<typeof createRecordingLog>;
}

/** Starts a reconciler. If it has a dedicated client, closing that client simulates SIGKILL. */
function startReconciler(
  options: Partial<ReconcilerOptions> = {},
  storeClient: StoreClient = client,
): ReconcilerFixture {
  let services: readonly AgentService[] = [];
  let complete = false;
  const layouts = [parseLayout(`address:${prefix}`)];
  const changes: string[] = [];
  const log = createRecordingLog();
  const reconciler = new Reconciler(
    {
      layouts,
      hostname: 'h1',
      ttlSeconds: 15,
      coalesceMs: 5,
      verifyMs: 60_000,
      callTimeoutMs: 3_000,
      sweepUnleased: false,
      ...options,
    },
    {
      registry: new EtcdRegistry(storeClient),
      log,
      desired: () => buildEntries(services, options.layouts ?? layouts),
      isComplete: () => complete,
      onChange: ({ kind, service: { name }, value, previous }: ServiceChange) =>
        void changes.push([kind, name, ...(previous === undefined ? [] : [previous]), value].join(' ')),
    },
  );
  reconciler.start();
  cleanups.push(() => reconciler.close());
  return {
    reconciler,
    changes,
    log,
    markComplete() {
      complete = true;
      reconciler.trigger();
    },
    setDesired(...desired) {
      services = desired;
      return flush(reconciler, 10_000);
    },
  };
}

function createClient(endpoint = store.endpoint): Client {
  const dedicated = new Client({ endpoints: [endpoint] });
  cleanups.push(() => dedicated.close());
  return dedicated;
}

/** Wraps `watch` so that `active` returns the number of established watches that are still open. */
function trackWatches(tracked: Client): { client: Client; activeCount: () => number } {
  const created = new Set<object>();
  const watch = tracked.watch.bind(tracked);
  tracked.watch = async function* (key, options?: WatchOptions) {
    const id = {};
    try {
      yield* watch(key, { ...options, onCreated: () => created.add(id) });
    } finally {
      created.delete(id);
    }
  };
  return { client: tracked, activeCount: () => created.size };
}

describe('Reconciler', () => {
  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });
  beforeEach(() => {
    prefix = `/test-${round++}`;
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });

  it('writes the desired state in one transaction under one lease, then writes only changes', async () => {
    const { setDesired, changes } = startReconciler();
    const before = (await readContents(client, prefix)).revision;
    await setDesired(service('a', 1), service('b', 2), { ...service('c', 3), ip: 'fd00::1' });
    const first = await readContents(client, prefix);
    expect(first.pairs).toEqual({
      [`${prefix}/a/h1:a:80`]: '10.0.0.1:1',
      [`${prefix}/b/h1:b:80`]: '10.0.0.1:2',
      [`${prefix}/c/h1:c:80`]: '[fd00::1]:3',
    });
    expect(first.revision).toBe(before + 1);
    expect(first.leases.size).toBe(1);
    expect(first.leases.has(0n)).toBe(false);
    await setDesired(service('a', 9), service('b', 2));
    const second = await readContents(client, prefix);
    expect(second.pairs).toEqual({ [`${prefix}/a/h1:a:80`]: '10.0.0.1:9', [`${prefix}/b/h1:b:80`]: '10.0.0.1:2' });
    // Removals have their own transaction.
    expect(second.revision).toBe(before + 3);
    expect(changes).toEqual([
      'up a 10.0.0.1:1',
      'up b 10.0.0.1:2',
      'up c [fd00::1]:3',
      'down c [fd00::1]:3',
      'moved a 10.0.0.1:1 10.0.0.1:9',
    ]);
  });

  it('does not write when nothing has changed', async () => {
    const counting = createCountingClient(client);
    const { setDesired, reconciler } = startReconciler({ verifyMs: 5 }, counting.client);
    await setDesired(service('a', 1), service('b', 2));
    const { revision } = await readContents(client, prefix);
    const before = counting.transactions();
    for (let i = 0; i < 10; i++) await flush(reconciler, 10_000);
    await eventually('ten comparisons', () => counting.transactions() >= before + 10);
    expect((await readContents(client, prefix)).revision).toBe(revision);
  });

  it('coalesces concurrent changes', async () => {
    const { setDesired, reconciler } = startReconciler({ coalesceMs: 40 });
    await setDesired();
    const { revision } = await readContents(client, prefix);
    const updates = Array.from({ length: 20 }, (_, i) => {
      reconciler.trigger();
      return setDesired(...Array.from({ length: i + 1 }, (_unused, n) => service(`s${n}`, n + 1)));
    });
    await Promise.all(updates);
    const after = await readContents(client, prefix);
    expect(Object.keys(after.pairs)).toHaveLength(20);
    expect(after.revision).toBe(revision + 1);
  });

  it('splits large changes into transactions that the store accepts', async () => {
    const { setDesired, changes } = startReconciler();
    const many = Array.from({ length: BATCH_KEYS_MAX * 2 + 1 }, (_, i) => service(`s${i}`, i + 1));
    await setDesired();
    const { revision } = await readContents(client, prefix);
    await setDesired(...many);
    expect((await readContents(client, prefix)).revision).toBe(revision + 3);
    await setDesired();
    expect(await readContents(client, prefix)).toMatchObject({ pairs: {}, revision: revision + 6 });
    expect(changes).toHaveLength(many.length * 2);
  });

  it('attaches at most 1,000 keys to a lease and restores the keys of a lost lease', async () => {
    const { setDesired } = startReconciler({ verifyMs: 20 });
    const many = Array.from({ length: KEYS_PER_LEASE_MAX + 1 }, (_, i) => service(`s${i}`, i + 1));
    await setDesired(...many);
    const first = await readContents(client, prefix);
    expect({ keys: Object.keys(first.pairs).length, leases: first.leases.size }).toEqual({
      keys: KEYS_PER_LEASE_MAX + 1,
      leases: 2,
    });
    const [lease] = first.leases;
    await client.leaseRevoke(lease!);
    await eventually('all keys are back', async () => {
      const now = await readContents(client, prefix);
      return Object.keys(now.pairs).length === KEYS_PER_LEASE_MAX + 1 && !now.leases.has(lease!);
    });
  });

  it('rewrites all keys after losing the lease, without reporting a change', async () => {
    const { setDesired, changes } = startReconciler({ verifyMs: 20 });
    await setDesired(service('a', 1), service('b', 2));
    const first = await readContents(client, prefix);
    const [lease] = first.leases;
    await client.leaseRevoke(lease!);
    await eventually('registered again', async () => {
      const now = await readContents(client, prefix);
      return Object.keys(now.pairs).length === 2 && !now.leases.has(lease!);
    });
    expect((await readContents(client, prefix)).pairs).toEqual(first.pairs);
    expect(changes).toEqual(['up a 10.0.0.1:1', 'up b 10.0.0.1:2']);
  });

  it.each([
    ['deleted', (key: string) => client.delete(key)],
    ['overwritten', (key: string) => client.put(key, 'nonsense')],
    ['detached from its lease', (key: string) => client.put(key, '10.0.0.1:1')],
    [
      'overwritten with the same lease',
      (key: string) => client.putRequest({ key: utf8ToByteString(key), value: Buffer.from('x'), ignore_lease: true }),
    ],
  ])('repairs a key that was %s, without waiting for a periodic check', async (_, damage) => {
    const relay = await startRelay(store.endpoint);
    cleanups.push(() => relay.close());
    const { client: own, activeCount } = trackWatches(createClient(relay.endpoint));
    const { setDesired } = startReconciler({ verifyMs: 3_600_000 }, own);
    await setDesired(service('a', 1), service('b', 2));
    const { pairs, leases } = await readContents(client, prefix);
    const waitForRepair = () => expect.poll(() => readContents(client, prefix)).toMatchObject({ pairs, leases });
    await expect.poll(activeCount).toBe(2);
    await damage(`${prefix}/a/h1:a:80`);
    await waitForRepair();
    relay.cut();
    await damage(`${prefix}/a/h1:a:80`);
    relay.restore();
    await waitForRepair();
    await expect.poll(activeCount).toBe(2);
    await damage(`${prefix}/a/h1:a:80`);
    await waitForRepair();
  });

  it('periodically repairs keys beyond the watch limit', async () => {
    const { client: own, activeCount } = trackWatches(createClient());
    const { setDesired } = startReconciler({ verifyMs: 200 }, own);
    await setDesired(...Array.from({ length: WATCHED_KEYS_MAX + 1 }, (_, i) => service(`s${i}`, 1)));
    await expect.poll(activeCount).toBe(WATCHED_KEYS_MAX);
    const last = `${prefix}/s${WATCHED_KEYS_MAX}/h1:s${WATCHED_KEYS_MAX}:80`;
    await client.delete(last);
    await expect.poll(() => client.get(last)).toBeDefined();
    await setDesired(service('s0', 1));
    await expect.poll(activeCount).toBe(1);
  });

  it('rate-limits repairs while another client keeps deleting a key', async () => {
    const { client: own, activeCount } = trackWatches(createClient());
    const { setDesired } = startReconciler({}, own);
    await setDesired(service('a', 1));
    await expect.poll(activeCount).toBe(1);
    const key = `${prefix}/a/h1:a:80`;
    const startedMs = performance.now();
    for (let repairs = 0; repairs < 4; repairs++) {
      await client.delete(key);
      await eventually('repaired', async () => (await client.get(key)) !== undefined);
    }
    expect(performance.now() - startedMs).toBeGreaterThan(2 * REPAIR_INTERVAL_MS);
  });

  it('close() removes all keys in one revision', async () => {
    const { setDesired, reconciler, changes } = startReconciler();
    await setDesired(service('a', 1), service('b', 2));
    const { revision } = await readContents(client, prefix);
    await reconciler.close();
    expect(await readContents(client, prefix)).toMatchObject({ pairs: {}, revision: revision + 1 });
    expect(changes.slice(2)).toEqual(['down a 10.0.0.1:1', 'down b 10.0.0.1:2']);
  });

  describe('with other agents', () => {
    it('ignores foreign keys and yields a contested key to the agent that claimed it last', async () => {
      const counting = createCountingClient(client);
      const first = startReconciler({ verifyMs: 20 }, counting.client);
      const second = startReconciler({ hostname: 'h2', verifyMs: 20 });
      await first.setDesired(service('a', 1, 'same'), service('b', 1));
      await second.setDesired(service('a', 2, 'same'), service('b', 2, 'h2:b:80'));
      await eventually('the first yields', () => first.log.lines.some((line) => line.includes('another agent')));
      const { pairs, revision } = await readContents(client, prefix);
      expect(pairs).toEqual({
        [`${prefix}/a/same`]: '10.0.0.1:2',
        [`${prefix}/b/h1:b:80`]: '10.0.0.1:1',
        [`${prefix}/b/h2:b:80`]: '10.0.0.1:2',
      });
      const before = counting.transactions();
      await eventually('further comparisons', () => counting.transactions() >= before + 3);
      expect((await readContents(client, prefix)).revision).toBe(revision);
      await second.reconciler.close();
      await eventually('the first has it back', async () => {
        return (await readContents(client, prefix)).pairs[`${prefix}/a/same`] === '10.0.0.1:1';
      });
    });

    it('warns on both agents if they share a node ID', async () => {
      const first = startReconciler({ verifyMs: 50, ttlSeconds: 3 });
      await first.setDesired(service('a', 1));
      const second = startReconciler({ verifyMs: 50, ttlSeconds: 3 });
      await second.setDesired(service('a', 2));
      const hasWarning = ({ log }: ReconcilerFixture, text: string) =>
        log.lines.some((line) => line.startsWith(`warn ${text}`));
      await eventually('a warning of the first', () => hasWarning(first, 'key is owned by another agent'));
      await eventually('a warning of the second', () =>
        hasWarning(second, 'another running agent is registering the same'),
      );
    });

    it('does not delete a key that another agent has claimed', async () => {
      const first = startReconciler();
      const second = startReconciler({ hostname: 'h2' });
      await first.setDesired(service('a', 1, 'same'));
      await second.setDesired(service('a', 2, 'same'));
      await first.setDesired();
      expect((await readContents(client, prefix)).pairs).toEqual({ [`${prefix}/a/same`]: '10.0.0.1:2' });
    });
  });

  describe('after SIGKILL', () => {
    it('deregisters only stale services on restart, once every source has reported', async () => {
      const dead = createClient();
      const before = startReconciler({}, dead);
      await before.setDesired(service('a', 1), service('b', 2), service('old', 3), service('custom', 4, 'custom'));
      const other = startReconciler();
      await other.setDesired(service('exec', 5));
      dead.close();
      const stop = new AbortController();
      cleanups.push(() => stop.abort());
      const events = await recordEvents(client, prefix, stop.signal);

      const after = startReconciler();
      await after.setDesired(service('a', 1));
      expect((await readContents(client, prefix)).pairs).toHaveProperty([`${prefix}/old/h1:old:80`]);
      await after.setDesired(service('a', 1), service('b', 9));
      after.markComplete();
      await after.setDesired(service('a', 1), service('b', 9));
      await eventually('the last event', () => events.length === 4);
      expect(events.slice(0, 2)).toEqual([`put ${prefix}/a/h1:a:80 10.0.0.1:1`, `put ${prefix}/b/h1:b:80 10.0.0.1:9`]);
      expect(events.slice(2).sort()).toEqual([`delete ${prefix}/custom/custom`, `delete ${prefix}/old/h1:old:80`]);
      expect((await readContents(client, prefix)).pairs).toHaveProperty([`${prefix}/exec/h1:exec:80`]);
    });

    it("lets the killed agent's keys expire with their lease", async () => {
      const dead = createClient();
      const before = startReconciler({ ttlSeconds: 1 }, dead);
      await before.setDesired(service('a', 1));
      dead.close();
      await eventually('gone', async () => Object.keys((await readContents(client, prefix)).pairs).length === 0);
    });
  });

  it.each([true, false])(
    'removes keys without a TTL left by registrator only if sweepUnleased is set (%s)',
    async (sweepUnleased) => {
      const mine = `${prefix}/web/h1:web-1:80`;
      const taken = `${prefix}/a/h1:a:80`;
      const others = [`${prefix}/web/h2:web-1:80`, `${prefix}/web/static`];
      for (const key of [mine, taken, ...others]) await client.put(key, '10.0.0.1:1');
      const { setDesired, markComplete } = startReconciler({ sweepUnleased });
      await setDesired(service('a', 1));
      markComplete();
      await setDesired(service('a', 1));
      const remaining = sweepUnleased ? [taken, ...others] : [taken, mine, ...others];
      expect(Object.keys((await readContents(client, prefix)).pairs).sort()).toEqual(remaining.sort());
    },
  );

  it('logs the actual service state when the layout includes services that are not up', async () => {
    const { setDesired, log } = startReconciler({ layouts: [parseLayout(`json:${prefix}`)] });
    const shop = service('shop', 1);
    for (const next of [
      { ...shop, state: 'starting' },
      shop,
      { ...shop, state: 'failing' },
      { ...shop, state: 'maintenance' },
      shop,
      { ...shop, tags: ['new'] },
      { ...shop, port: 2 },
    ] as const)
      await setDesired(next);
    await setDesired();
    expect(log.lines.filter((line) => line.startsWith('info service'))).toEqual([
      'info service starting',
      'info service up',
      'info service failing',
      'info service in maintenance',
      'info service up',
      'info service changed',
      'info service moved',
      'info service down',
    ]);
  });

  describe('with an unreachable store', () => {
    it('retries at startup until the store responds', async () => {
      const relay = await startRelay(store.endpoint, false);
      cleanups.push(() => relay.close());
      const { setDesired, log } = startReconciler({}, createClient(relay.endpoint));
      void setDesired(service('a', 1));
      await eventually('a warning', () => log.lines.some((line) => line.startsWith('warn')));
      relay.restore();
      await eventually('registered', async () => Object.keys((await readContents(client, prefix)).pairs).length === 1);
    });

    it('writes changes made during an outage once the store recovers', async () => {
      const relay = await startRelay(store.endpoint);
      cleanups.push(() => relay.close());
      const { setDesired, log } = startReconciler({}, createClient(relay.endpoint));
      await setDesired(service('a', 1), service('b', 2));
      relay.cut();
      void setDesired(service('b', 3), service('c', 4));
      await eventually('a warning', () => log.lines.some((line) => line.startsWith('warn')));
      relay.restore();
      const expected = { [`${prefix}/b/h1:b:80`]: '10.0.0.1:3', [`${prefix}/c/h1:c:80`]: '10.0.0.1:4' };
      await eventually('caught up', async () => {
        return JSON.stringify((await readContents(client, prefix)).pairs) === JSON.stringify(expected);
      });
    });

    it('re-registers all services after an outage longer than the TTL', async () => {
      const relay = await startRelay(store.endpoint);
      cleanups.push(() => relay.close());
      const { setDesired } = startReconciler({ ttlSeconds: 1 }, createClient(relay.endpoint));
      await setDesired(service('a', 1));
      relay.cut();
      await eventually('expired', async () => Object.keys((await readContents(client, prefix)).pairs).length === 0);
      relay.restore();
      await eventually('back', async () => Object.keys((await readContents(client, prefix)).pairs).length === 1);
    });

    it('rewrites neither services nor a KeptKey when the lease survives the outage', async () => {
      const server = await startRoster();
      cleanups.push(() => server.stop());
      const storeClient = createClient(server.endpoint);
      const { setDesired, reconciler } = startReconciler({ ttlSeconds: 5 }, storeClient);
      await setDesired(service('a', 1));
      const kept = await new KeptKey(storeClient, `${prefix}/kept`, 'x', { ttlSeconds: 5 }).start();
      kept.on('problem', () => {});
      cleanups.push(() => kept.close());
      const before = await readContents(storeClient, prefix);
      // This lease has the same TTL as the others but is newer, so it expires last.
      const witness = await storeClient.keepLease(5);
      await server.kill();
      await eventually('a whole TTL', () => witness.lost.aborted);
      await eventually('reported', () => reconciler.status.trouble !== '' && kept.problem !== undefined);
      await server.start();
      await eventually('recovered', () => reconciler.status.trouble === '' && kept.problem === undefined);
      expect(await readContents(storeClient, prefix)).toEqual(before);
    });

    it('logs the unreachable cluster first and the lost lease later', async () => {
      const relay = await startRelay(store.endpoint);
      cleanups.push(() => relay.close());
      const { setDesired, log, reconciler } = startReconciler({ ttlSeconds: 10 }, createClient(relay.endpoint));
      await setDesired(service('a', 1));
      log.lines.length = 0;
      relay.cut();
      await eventually('a line', () => log.lines.length > 0);
      expect({ first: log.lines[0], reason: log.reasons[0] }).toEqual({
        first: 'warn the cluster is unreachable; retrying',
        reason: expect.stringContaining(relay.endpoint),
      });
      expect(reconciler.status.trouble).toBe(log.reasons[0]);
      await eventually('expired', async () => Object.keys((await readContents(client, prefix)).pairs).length === 0);
      expect(log.lines.filter((line) => line.includes('lease lost'))).toEqual([]);
      relay.restore();
      await eventually('the end', () => log.lines.includes('info the cluster is accepting registrations again'));
      expect(log.lines.slice(-3)).toEqual([
        'warn lease lost; rewriting its keys',
        'info lease granted',
        'info the cluster is accepting registrations again',
      ]);
    });

    it('close() gives up after a timeout', async () => {
      const relay = await startRelay(store.endpoint);
      cleanups.push(() => relay.close());
      const { setDesired, reconciler, log } = startReconciler({ callTimeoutMs: 100 }, createClient(relay.endpoint));
      await setDesired(service('a', 1));
      relay.cut();
      await reconciler.close();
      expect(log.lines).toContain("warn cannot remove this agent's keys; they will expire with their lease");
    });
  });

  it('tracks a write whose response was lost and removes the key once it is no longer desired', async () => {
    let responsesToDrop = 0;
    const lossy = new Proxy<StoreClient>(client, {
      get(target, name: keyof StoreClient) {
        if (name !== 'txn') return target[name].bind(target);
        return async (...args: Parameters<StoreClient['txn']>) => {
          const response = await target.txn(...args);
          if (responsesToDrop > 0 && responsesToDrop--) throw otherError(GrpcStatus.UNAVAILABLE, 'the answer was lost');
          return response;
        };
      },
    });
    const { setDesired, changes } = startReconciler({}, lossy);
    await setDesired();
    responsesToDrop = 1;
    await setDesired(service('a', 1));
    expect((await readContents(client, prefix)).pairs).toEqual({ [`${prefix}/a/h1:a:80`]: '10.0.0.1:1' });
    responsesToDrop = 1;
    const pending = setDesired(service('a', 1), service('b', 2));
    await eventually('the loss', () => responsesToDrop === 0);
    await setDesired(service('a', 1));
    await pending;
    expect((await readContents(client, prefix)).pairs).toEqual({ [`${prefix}/a/h1:a:80`]: '10.0.0.1:1' });
    expect(changes[0]).toBe('up a 10.0.0.1:1');
  });
});

import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client, type ClientOptions } from '../../client/etcd/client.ts';
import { byteStringToUtf8, FilterType, GrpcStatus, type KeyValue, RosterError } from '../../client/index.ts';
import type { WatchItem } from '../../client/kv/api.ts';
import { DEFAULT_PAGE_SIZE } from '../../client/kv/pages.ts';
import { WATCH_QUEUE_ITEMS_MAX } from '../../client/watch/watch.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { RangeRequest, type RequestOp } from '../../core/wire/messages.ts';
import { freePort } from '../support/ports.ts';

/** An etcd v3 store whose members can all be killed together and restarted with their data intact. */
export interface Store {
  /** The first member's endpoint. */
  readonly endpoint: string;
  /** The endpoints of all members, if there is more than one. */
  readonly endpoints?: readonly string[];
  kill(): Promise<void>;
  start(): Promise<void>;
  stop(): Promise<void>;
}

export const listEndpoints = ({ endpoint, endpoints }: Pick<Store, 'endpoint' | 'endpoints'>): readonly string[] =>
  endpoints ?? [endpoint];

type EventBatch = Extract<WatchItem, { kind: 'events' }>;

export const decodeText = (bytes: Uint8Array | undefined) => Buffer.from(bytes ?? []).toString();

async function captureError(promise: Promise<unknown>): Promise<RosterError> {
  const error = await promise.then(
    () => new Error('nothing was thrown'),
    (reason: unknown) => reason,
  );
  if (error instanceof RosterError) return error;
  throw error;
}

/** Returns the next watch item, which must be a batch of events. */
async function nextEvents(watch: AsyncIterator<WatchItem>): Promise<EventBatch> {
  const { value, done } = await watch.next();
  if (done || value.kind !== 'events') throw new Error(`expected events, got ${JSON.stringify(value)}`);
  return value;
}

/** Starts a watch. The returned `created` promise resolves once the server has created it. */
function startWatch(client: Client, ...[key, options]: Parameters<Client['watch']>) {
  let onCreated = (_revision: number) => {};
  const created = new Promise<number>((resolve) => {
    onCreated = resolve;
  });
  return { watch: client.watch(key, { ...options, onCreated }), created };
}

const buildPuts = (keys: readonly string[], value: Uint8Array = Buffer.from('v')): RequestOp[] =>
  keys.map((key) => ({
    request_put: { key, value, lease: 0n, prev_kv: false, ignore_value: false, ignore_lease: false },
  }));

/** Client conformance suite, run against every server that the client claims to support. */
export function clientSuite(startStore: () => Promise<Store>): void {
  let store: Store;
  const clients: Client[] = [];
  const connect = (options: Partial<ClientOptions> = {}): Client => {
    const client = new Client({ endpoints: listEndpoints(store), ...options });
    clients.push(client);
    return client;
  };
  beforeAll(async () => {
    store = await startStore();
  });
  afterEach(() => {
    for (const client of clients.splice(0)) client.close();
  });
  afterAll(() => store?.stop());

  describe('keys', () => {
    it('puts, gets and deletes strings and binary data', async () => {
      const client = connect();
      await client.put('kv/ключ', 'значение');
      await client.put(Uint8Array.of(0xff, 0x00, 0x80), Uint8Array.of(0, 1, 0xfe));
      const text = (await client.get('kv/ключ'))!;
      expect({ key: byteStringToUtf8(text.key), textValue: decodeText(text.value) }).toEqual({
        key: 'kv/ключ',
        textValue: 'значение',
      });
      expect([...(await client.get(Uint8Array.of(0xff, 0x00, 0x80)))!.value]).toEqual([0, 1, 0xfe]);
      expect((await client.delete('kv/ключ')).deleted).toBe(1);
      expect(await client.get('kv/ключ')).toBeUndefined();
      await client.put('kv/a', '');
      await client.put('kv/b', '');
      expect((await client.delete('kv/', { prefix: true })).deleted).toBe(2);
    });

    it('lists a multi-page prefix at one revision despite concurrent writes', async () => {
      const client = connect();
      const total = 2 * DEFAULT_PAGE_SIZE + 1;
      const keys = Array.from({ length: total }, (_, i) => `page/${String(i).padStart(5, '0')}`);
      for (let i = 0; i < total; i += 100) await client.txn({ success: buildPuts(keys.slice(i, i + 100)) });
      const writing = (async () => {
        for (let i = 0; i < 50; i++) await client.put(`page/${i}x`, 'later');
      })();
      const { kvs, revision } = await client.getPrefix('page/');
      await writing;
      const atThatRevision = await client.range({ key: 'page/', range_end: 'page0', revision, limit: 0 });
      expect(kvs.map((pair) => pair.key)).toEqual(atThatRevision.kvs.map((pair) => pair.key));
      expect(kvs.length).toBeGreaterThanOrEqual(total);
      expect((await client.getPrefix('')).kvs.length).toBeGreaterThanOrEqual(total);
      expect((await client.getPrefix('no such')).kvs).toEqual([]);
      await client.delete('page/', { prefix: true });
    });

    it('runs transactions', async () => {
      const client = connect();
      await client.put('txn/a', '1');
      const read: RequestOp = { request_range: { ...createDefaultMessage(RangeRequest), key: 'txn/a' } };
      const response = await client.txn({
        compare: [{ result: 0, target: 3, key: 'txn/a', value: Buffer.from('1'), range_end: '' }],
        success: [...buildPuts(['txn/a'], Buffer.from('2')), read],
        failure: [],
      });
      expect(response.succeeded).toBe(true);
      expect(decodeText(response.responses[1]?.response_range?.kvs[0]?.value)).toBe('2');
      expect((await client.txn({ success: [read] })).responses[0]?.response_range?.count).toBe(1);
    });

    it('exposes server errors by code', async () => {
      const client = connect();
      const { header } = await client.put('err/a', '1');
      expect(await captureError(client.put('', 'x'))).toMatchObject({ code: 'EmptyKey', status: 3 });
      expect(await captureError(client.put('k', 'x', { lease: 77n }))).toMatchObject({
        code: 'LeaseNotFound',
        status: 5,
      });
      const future = client.range({ key: 'err/a', revision: header!.revision + 1_000 });
      expect(await captureError(future)).toMatchObject({ code: 'FutureRev', status: 11 });
      await client.put('err/a', '2');
      await client.compact(header!.revision + 1, { physical: true });
      expect((await captureError(client.compact(header!.revision))).code).toBe('Compacted');
      expect((await captureError(client.range({ key: 'err/a', revision: header!.revision }))).code).toBe('Compacted');
    });
  });

  describe('calls', () => {
    it('reports which endpoint is unreachable and why', async () => {
      const dead = `127.0.0.1:${await freePort()}`;
      const error = await captureError(connect({ endpoints: [dead], dialTimeoutMs: 300 }).put('a', 'b'));
      expect(error.status).toBe(GrpcStatus.UNAVAILABLE);
      expect(error.message).toContain(dead);
      expect(error.message).toContain('ECONNREFUSED');
    });

    it('fails over to the next endpoint for reads and writes', async () => {
      const dead = `http://127.0.0.1:${await freePort()}`;
      const client = connect({ endpoints: [dead, `http://${store.endpoint}/`] });
      await client.put('over/a', '1');
      expect(decodeText((await client.get('over/a'))?.value)).toBe('1');
    });

    it('can be canceled by a signal before or during the call', async () => {
      const client = connect();
      const before = client.get('a', { signal: AbortSignal.abort() });
      expect((await captureError(before)).status).toBe(GrpcStatus.CANCELLED);
      const controller = new AbortController();
      const during = client.get('a', { signal: controller.signal });
      controller.abort();
      expect((await captureError(during)).status).toBe(GrpcStatus.CANCELLED);
      const dead = connect({ endpoints: [`127.0.0.1:${await freePort()}`], dialTimeoutMs: 20_000 });
      const connecting = dead.get('a', { signal: AbortSignal.timeout(50) });
      expect((await captureError(connecting)).status).toBe(GrpcStatus.CANCELLED);
    });

    it('returns the member list, status and alarms', async () => {
      const client = connect();
      const { members } = await client.memberList();
      expect(members).toHaveLength(listEndpoints(store).length);
      expect(members[0]!.clientURLs[0]).toContain('127.0.0.1');
      const status = await client.status(store.endpoint);
      expect(members.map(({ ID }) => ID)).toContain(status.leader);
      expect(status.version).toMatch(/^3\./);
      expect(await client.alarms()).toEqual([]);
    });

    it('rejects all calls once closed', async () => {
      const client = connect();
      const watch = client.watch('closed/');
      const pending = watch.next();
      const call = client.get('a');
      client.close();
      client.close();
      expect((await pending).done).toBe(true);
      expect((await captureError(call)).status).toBe(GrpcStatus.CANCELLED);
      expect((await captureError(client.get('a'))).status).toBe(GrpcStatus.CANCELLED);
      expect(() => client.watch('closed/')).toThrow(/closed/);
    });
  });

  describe('watch', () => {
    it('delivers whole revisions in order to multiple watches on one stream', async () => {
      const client = connect();
      const prefixWatch = startWatch(client, 'w1/', { prefix: true, prev_kv: true });
      const keyWatch = startWatch(client, 'w1/b');
      await Promise.all([prefixWatch.created, keyWatch.created]);
      const first = await client.put('w1/a', '1');
      await client.txn({ success: buildPuts(['w1/a', 'w1/b', 'w1/c']) });
      await client.delete('w1/', { prefix: true });
      const put = await nextEvents(prefixWatch.watch);
      expect(put).toMatchObject({ revision: first.header!.revision, events: [{ type: 0, kv: { key: 'w1/a' } }] });
      expect(put.events[0]!.prev_kv).toBeUndefined();
      const txn = await nextEvents(prefixWatch.watch);
      expect(txn.events.map((event) => event.kv!.key)).toEqual(['w1/a', 'w1/b', 'w1/c']);
      expect(decodeText(txn.events[0]!.prev_kv!.value)).toBe('1');
      const deleted = await nextEvents(prefixWatch.watch);
      expect(deleted.revision).toBe(first.header!.revision + 2);
      expect(deleted.events.map((event) => event.type)).toEqual([1, 1, 1]);
      expect((await nextEvents(keyWatch.watch)).revision).toBe(txn.revision);
      expect((await nextEvents(keyWatch.watch)).revision).toBe(deleted.revision);
    });

    it('catches up from an old revision, one item per revision', async () => {
      const client = connect();
      const first = (await client.put('w2/0', '')).header!.revision;
      for (let i = 1; i < 30; i++) await client.txn({ success: buildPuts([`w2/${i}`, `w2/${i}x`]) });
      const watch = client.watch('w2/', { prefix: true, start_revision: first });
      for (let i = 0; i < 30; i++) {
        const item = await nextEvents(watch);
        expect(item.revision).toBe(first + i);
        expect(item.events).toHaveLength(i === 0 ? 1 : 2);
      }
    });

    it('supports filters and ranges, and reassembles fragments', async () => {
      const client = connect();
      const first = (await client.put('w3/a', Buffer.alloc(1_000_000, 1))).header!.revision;
      for (let i = 2; i <= 5; i++) await client.put('w3/a', Buffer.alloc(1_000_000, i));
      await client.delete('w3/a');
      const options = {
        rangeEnd: 'w3/b',
        start_revision: first,
        filters: [FilterType.values.NODELETE],
        fragment: true,
      };
      const watch = client.watch('w3/', options);
      for (let i = 1; i <= 5; i++) {
        const [event] = (await nextEvents(watch)).events;
        expect({ kvValueCount: event!.kv!.value.length, kvValue999999: event!.kv!.value[999_999] }).toEqual({
          kvValueCount: 1_000_000,
          kvValue999999: i,
        });
      }
      const { header } = await client.put('w3/a', 'last');
      expect((await nextEvents(watch)).revision).toBe(header!.revision);
    });

    it('ends with a compacted item if its start revision has been compacted', async () => {
      const client = connect();
      const old = (await client.put('w4/a', '1')).header!.revision;
      const now = (await client.put('w4/a', '2')).header!.revision;
      await client.compact(now);
      const items: WatchItem[] = [];
      for await (const item of client.watch('w4/a', { start_revision: old })) items.push(item);
      expect(items).toEqual([{ kind: 'compacted', compactRevision: now }]);
    });

    it('fails if the server rejects the request', async () => {
      const watch = connect().watch('z', { rangeEnd: 'a' });
      expect((await captureError(watch.next())).message).toContain('watcher range is empty');
      expect((await watch.next()).done).toBe(true);
    });

    it('ends on return() or abort without affecting other watches', async () => {
      const client = connect();
      const controller = new AbortController();
      const returned = client.watch('w5/a');
      const aborted = client.watch('w5/a', { signal: controller.signal });
      const { watch, created } = startWatch(client, 'w5/a');
      await created;
      const pending = [returned.next(), aborted.next()];
      await returned.return!();
      controller.abort();
      for (const next of pending) expect((await next).done).toBe(true);
      await client.put('w5/a', '1');
      expect((await nextEvents(watch)).events).toHaveLength(1);
      expect((await returned.next()).done).toBe(true);
      expect((await client.watch('w5/a', { signal: AbortSignal.abort() }).next()).done).toBe(true);
      await watch.return!();
      const again = startWatch(client, 'w5/a');
      await again.created;
      await client.put('w5/a', '2');
      expect(decodeText((await nextEvents(again.watch)).events[0]!.kv!.value)).toBe('2');
    });

    it('delivers every revision exactly once to a slow consumer without delaying others', async () => {
      const client = connect({ timeoutMs: 30_000 });
      const slow = startWatch(client, 'w6/', { prefix: true });
      const quick = startWatch(client, 'w6/end');
      const from = await slow.created;
      await quick.created;
      const total = WATCH_QUEUE_ITEMS_MAX + 1_500;
      for (let i = 0; i < total; i += 500) {
        await Promise.all(Array.from({ length: 500 }, (_, j) => client.put(`w6/${(i + j) % 7}`, String(i + j))));
      }
      const end = await client.put('w6/end', '');
      expect((await nextEvents(quick.watch)).revision).toBe(end.header!.revision);
      let revision = from;
      while (revision < end.header!.revision) {
        const item = await nextEvents(slow.watch);
        expect(item.revision).toBe(revision + 1);
        revision = item.revision;
      }
    });
  });

  describe('after a server crash and restart', () => {
    it('watches neither miss nor repeat events', async () => {
      const client = connect({ dialTimeoutMs: 20_000, timeoutMs: 20_000 });
      const { watch, created } = startWatch(client, 'r1/', { prefix: true });
      const start = await created;
      const seen: number[] = [];
      let written = 0;
      for (let round = 0; round < 3; round++) {
        for (let i = 0; i < 20; i++) await client.put(`r1/${i}`, String(written++));
        // Leave some items unread so that queued items also have to survive the restart.
        while (seen.length < written - 7) seen.push((await nextEvents(watch)).revision);
        await store.kill();
        await store.start();
        await client.get('r1/0');
      }
      while (seen.length < written) seen.push((await nextEvents(watch)).revision);
      expect(seen).toEqual(Array.from({ length: written }, (_, i) => start + 1 + i));
    });

    it('a watch without a start revision resumes from the revision at which it was created', async () => {
      const watcher = connect();
      const { watch, created } = startWatch(watcher, 'r2/a');
      await created;
      await store.kill();
      await store.start();
      // The write must be observed whether it happens before or after the watch reconnects.
      const { header } = await connect({ dialTimeoutMs: 20_000, timeoutMs: 20_000 }).put('r2/a', 'early');
      expect((await nextEvents(watch)).revision).toBe(header!.revision);
    });

    it('leases stay alive', async () => {
      const client = connect({ dialTimeoutMs: 20_000, timeoutMs: 20_000 });
      // The TTL exceeds the maximum startup time, so the lease survives even on the slowest machine.
      const lease = await client.keepLease(20);
      await client.put('r3/a', '1', { lease: lease.id });
      await store.kill();
      await store.start();
      // The remaining TTL increases only when the server receives a keepalive: immediately on the new stream, and then
      // every third of the TTL.
      let renewals = 0;
      for (let previousTtl = Number.MAX_SAFE_INTEGER; renewals < 2; await delay(100)) {
        const { TTL } = await client.leaseTimeToLive(lease.id);
        expect(TTL).toBeGreaterThan(0);
        if (TTL > previousTtl) renewals++;
        previousTtl = TTL;
      }
      expect(lease.lost.aborted).toBe(false);
      expect((await client.get('r3/a'))?.lease).toBe(lease.id);
      await lease.revoke();
    });

    it('a lease that cannot have survived is reported as lost', async () => {
      const client = connect();
      const lease = await client.keepLease(2);
      const lost = new Promise((resolve) => lease.lost.addEventListener('abort', resolve));
      await store.kill();
      await lost;
      expect(lease.lost.reason).toMatchObject({ code: 'LeaseNotFound' });
      await store.start();
    });
  });

  describe('leases', () => {
    const readLeaseId = async (client: Client, key: string): Promise<KeyValue['lease'] | undefined> =>
      (await client.get(key))?.lease;

    it('outlive their TTL while kept alive, and delete their keys when revoked', async () => {
      const client = connect();
      const lease = await client.keepLease(2);
      const other = await client.keepLease(3);
      await client.put('l1/a', '1', { lease: lease.id });
      await delay(lease.ttlSeconds * 2_000 + 500);
      expect(await readLeaseId(client, 'l1/a')).toBe(lease.id);
      const { leases } = await client.leases();
      expect(leases.map(({ ID }) => ID)).toEqual(expect.arrayContaining([lease.id, other.id]));
      await lease.revoke();
      expect(await readLeaseId(client, 'l1/a')).toBeUndefined();
      expect({ leaseLostAborted: lease.lost.aborted, otherLostAborted: other.lost.aborted }).toEqual({
        leaseLostAborted: false,
        otherLostAborted: false,
      });
      await lease.revoke();
      await other.revoke();
    });

    it('expire when no longer kept alive', async () => {
      const client = connect();
      const { watch, created } = startWatch(client, 'l2/a');
      await created;
      const lease = await client.keepLease(2);
      await client.put('l2/a', '1', { lease: lease.id });
      lease.close();
      await nextEvents(watch);
      expect((await nextEvents(watch)).events[0]!.type).toBe(1);
      expect(lease.lost.aborted).toBe(false);
      expect((await client.leaseTimeToLive(lease.id)).TTL).toBe(-1);
    });

    it('are reported as lost when revoked externally', async () => {
      const client = connect();
      const lease = await client.keepLease(3);
      const lost = new Promise((resolve) => lease.lost.addEventListener('abort', resolve));
      await client.leaseRevoke(lease.id);
      await lost;
      expect((await captureError(client.leaseRevoke(lease.id))).code).toBe('LeaseNotFound');
    });

    it('can be granted, inspected and renewed manually', async () => {
      const client = connect();
      const { ID, TTL } = await client.leaseGrant(600, { id: 4711n });
      expect({ id: ID, ttl: TTL }).toEqual({ id: 4711n, ttl: 600 });
      await client.put('l3/a', '1', { lease: ID });
      const info = await client.leaseTimeToLive(ID, { keys: true });
      expect({ grantedTTL: info.grantedTTL, about: info.keys }).toEqual({ grantedTTL: 600, about: ['l3/a'] });
      expect((await client.leaseKeepAliveOnce(ID)).TTL).toBe(600);
      expect((await client.leaseKeepAliveOnce(999n)).TTL).toBe(0);
      expect((await captureError(client.leaseGrant(600, { id: 4711n }))).code).toBe('LeaseExist');
      expect((await captureError(client.leaseGrant(1.5))).status).toBe(GrpcStatus.INVALID_ARGUMENT);
      await client.leaseRevoke(ID);
    });
  });
}

import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import {
  acquireLock,
  campaign,
  connect,
  type Leadership,
  lead,
  meet,
  type RosterClient,
  tryLock,
  WorkQueue,
} from '../../../client/index.ts';
import { type EmbeddedNode, startNode } from '../../../server/programs/embedded/embedded.ts';
import { type FaultProxy, startFaultProxy } from '../../support/fault-proxy.ts';

/** Tests how clients that hold or wait for a lease-backed resource behave when an outage outlasts the lease. */

let store: EmbeddedNode;
let proxy: FaultProxy;
const clients: RosterClient[] = [];
const openClient = (endpoint: string) => {
  const client = connect({ endpoints: [endpoint], timeoutMs: 30_000, dialTimeoutMs: 20_000 });
  clients.push(client);
  return client;
};
const openRelayed = () => openClient(proxy.endpoint);
const openDirect = () => openClient(store.endpoint);
const countUnder = async (prefix: string) => (await openDirect().list(prefix).toArray()).length;
const cutConnections = () => {
  proxy.refuses = true;
  proxy.cut();
};

beforeAll(async () => {
  store = await startNode();
  proxy = await startFaultProxy(store.endpoint);
});
afterEach(() => {
  proxy.refuses = false;
  for (const client of clients.splice(0)) client.close();
});
afterAll(async () => {
  await proxy?.close();
  await store?.stop();
});

const LEASE_OPTIONS = { ttlSeconds: 2 };

describe('a lease lost during an outage', () => {
  it('keeps lock, election and barrier waiters waiting', async () => {
    const client = openRelayed();
    const lock = await acquireLock(openDirect(), 'lock');
    const leadership = await campaign(openDirect(), 'office', 'near');
    const waiting = Promise.all([
      acquireLock(client, 'lock', LEASE_OPTIONS),
      campaign(client, 'office', 'far', LEASE_OPTIONS),
      meet(client, 'meeting', 2, LEASE_OPTIONS),
    ]);
    const countWaiters = async () => [
      await countUnder('lock/'),
      await countUnder('office/'),
      await countUnder('meeting/waiting/'),
    ];
    await expect.poll(countWaiters).toEqual([2, 2, 1]);
    cutConnections();
    await expect.poll(countWaiters).toEqual([1, 1, 0]);
    proxy.refuses = false;
    await expect.poll(countWaiters).toEqual([2, 2, 1]);
    await lock.release();
    await leadership.resign();
    const other = meet(openDirect(), 'meeting', 2);
    const [nextLock, nextLeadership] = await waiting;
    expect([nextLock.lost.aborted, nextLeadership.lost.aborted]).toEqual([false, false]);
    await other;
  });

  it('loses a lock permanently, while `lead` campaigns again', async () => {
    const client = openRelayed();
    const lock = await acquireLock(client, 'held', LEASE_OPTIONS);
    const terms: Leadership[] = [];
    const leading = lead(
      client,
      'terms',
      'far',
      async (leadership, signal) => {
        terms.push(leadership);
        if (terms.length === 2) return 'done';
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
        return signal.throwIfAborted();
      },
      LEASE_OPTIONS,
    );
    await expect.poll(() => terms.length).toBe(1);
    cutConnections();
    await expect.poll(() => countUnder('terms/')).toBe(0);
    await expect.poll(() => lock.lost.aborted).toBe(true);
    proxy.refuses = false;
    expect(await leading).toBe('done');
    expect(terms[0]!.lost.aborted).toBe(true);
    expect(terms[1]!.revision).toBeGreaterThan(terms[0]!.revision);
    expect([await countUnder('terms/'), await countUnder('held/')]).toEqual([0, 0]);
  });

  it('lets a worker reclaim its items', async () => {
    const queue = new WorkQueue(openRelayed(), 'work', LEASE_OPTIONS);
    await queue.put('item');
    const first = await queue.take();
    cutConnections();
    await expect.poll(() => countUnder('work/claims/')).toBe(0);
    await expect.poll(() => first.lost.aborted).toBe(true);
    proxy.refuses = false;
    const reclaimed = await queue.take();
    expect(reclaimed.id).toBe(first.id);
    await reclaimed.done();
    expect(await queue.size()).toBe(0);
  });
});

describe('`lead`', () => {
  it('rejects when its callback throws or its signal aborts', async () => {
    const client = openDirect();
    const failing = lead(client, 'fails', 'a', () => Promise.reject(new Error('broken')));
    await expect(failing).rejects.toThrow('broken');
    const holder = await campaign(client, 'fails', 'b');
    const stop = new AbortController();
    const waiting = lead(client, 'fails', 'a', () => Promise.resolve(), { signal: stop.signal });
    await expect.poll(() => countUnder('fails/')).toBe(2);
    stop.abort(new Error('given up'));
    await expect(waiting).rejects.toThrow('given up');
    await holder.resign();
  });
});

describe('a client closed before the resources it holds', () => {
  it('still releases its lock, leadership and items', async () => {
    const other = openDirect();
    const client = openDirect();
    {
      await using _lock = await acquireLock(client, 'closed/lock', { ttlSeconds: 600 });
      const leadership = await campaign(client, 'closed/office', 'a', { ttlSeconds: 600 });
      await using queue = new WorkQueue(client, 'closed/work', { ttlSeconds: 600 });
      await queue.put('item');
      await queue.take();
      client.close();
      await leadership.resign();
    }
    expect(await tryLock(other, 'closed/lock')).toBeDefined();
    expect([await countUnder('closed/office/'), await countUnder('closed/work/claims/')]).toEqual([0, 0]);
  });

  it('reports an unreleased lock as lost', async () => {
    const client = openDirect();
    const lock = await acquireLock(client, 'closed/kept', LEASE_OPTIONS);
    client.close();
    expect(lock.lost.aborted).toBe(false);
    await expect.poll(() => lock.lost.aborted).toBe(true);
  });
});

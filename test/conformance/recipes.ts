import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import {
  acquireLock,
  acquireReadLock,
  acquireWriteLock,
  atomically,
  byteStringToUtf8,
  Client,
  Counter,
  campaign,
  Gate,
  type KeyValue,
  leaderOf,
  meet,
  observe,
  publish,
  Queue,
  subscribe,
  type TopicItem,
  tryLock,
  WorkQueue,
  withLock,
} from '../../client/index.ts';
import { decodeText, type Store } from './client.ts';

/** Conformance suite for the recipes, run against every supported server. */
export function recipesSuite(startStore: () => Promise<Store>): void {
  let store: Store;
  const clients: Client[] = [];
  const connect = (): Client => {
    const client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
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
  const countUnder = async (client: Client, prefix: string) => (await client.getPrefix(prefix)).kvs.length;

  describe('a lock', () => {
    it('is mutually exclusive and granted in request order, with increasing revisions', async () => {
      const revisions: number[] = [];
      let holders = 0;
      await Promise.all(
        Array.from({ length: 12 }, () =>
          withLock(connect(), 'lock/one', async ({ revision }) => {
            expect(++holders).toBe(1);
            revisions.push(revision);
            await new Promise((resolve) => setTimeout(resolve, 3));
            holders--;
          }),
        ),
      );
      expect(revisions).toEqual([...revisions].sort((a, b) => a - b));
      expect(new Set(revisions).size).toBe(12);
      expect(await countUnder(connect(), 'lock/one/')).toBe(0);
    });

    it('passes to the next waiter when its holder dies, and notifies a holder whose lease is revoked', async () => {
      const client = connect();
      const dying = connect();
      const held = await acquireLock(dying, 'lock/dies', { ttlSeconds: 1 });
      const next = acquireLock(client, 'lock/dies');
      // Stop the keepalives, as if the process had been killed.
      dying.close();
      const successor = await next;
      expect(successor.revision).toBeGreaterThan(held.revision);
      const lost = new Promise((resolve) => successor.lost.addEventListener('abort', resolve));
      await client.leaseRevoke((await client.get(successor.key))!.lease);
      await lost;
    });

    it('does not block in tryLock, and leaves no key behind when a wait is aborted', async () => {
      const client = connect();
      const held = (await tryLock(client, 'lock/try'))!;
      expect(await tryLock(client, 'lock/try')).toBeUndefined();
      const wait = acquireLock(client, 'lock/try', { signal: AbortSignal.timeout(300) });
      await expect(wait).rejects.toMatchObject({ name: 'TimeoutError' });
      expect(await countUnder(client, 'lock/try/')).toBe(1);
      await held.release();
      expect(await tryLock(client, 'lock/try')).toBeDefined();
    });
  });

  describe('a read-write lock', () => {
    it('admits multiple readers or one writer, in request order', async () => {
      const events: string[] = [];
      const readers = [await acquireReadLock(connect(), 'rw/a'), await acquireReadLock(connect(), 'rw/a')];
      const client = connect();
      const writing = acquireWriteLock(client, 'rw/a').then((lock) => {
        events.push('writer');
        return lock;
      });
      await expect.poll(() => countUnder(client, 'rw/a/')).toBe(3);
      const reading = acquireReadLock(connect(), 'rw/a').then((lock) => {
        events.push('reader');
        return lock;
      });
      await expect.poll(() => countUnder(client, 'rw/a/')).toBe(4);
      await readers[0]!.release();
      expect(events).toEqual([]);
      await readers[1]!.release();
      const writer = await writing;
      expect(events).toEqual(['writer']);
      await writer.release();
      await (await reading)[Symbol.asyncDispose]();
      expect({ events, left: await countUnder(client, 'rw/a/') }).toEqual({ events: ['writer', 'reader'], left: 0 });
    });
  });

  describe('an election', () => {
    it('has one leader at a time, and observers see every leader and proclaimed value', async () => {
      const watcher = connect();
      const stop = new AbortController();
      const seen: (string | undefined)[] = [];
      const watching = (async () => {
        for await (const leader of observe(watcher, 'elect/a', stop.signal)) {
          seen.push(leader && decodeText(leader.value));
        }
      })();
      await expect.poll(() => seen).toEqual([undefined]);
      const first = await campaign(connect(), 'elect/a', 'one');
      const second = campaign(connect(), 'elect/a', 'two');
      await expect.poll(() => seen).toEqual([undefined, 'one']);
      await first.proclaim('one again');
      expect(decodeText((await leaderOf(watcher, 'elect/a'))!.value)).toBe('one again');
      await expect.poll(() => seen.at(-1)).toBe('one again');
      // Wait for the second candidate, or there would briefly be no leader.
      await expect.poll(() => countUnder(watcher, 'elect/a/')).toBe(2);
      await first.resign();
      const secondLeader = await second;
      expect(secondLeader.revision).toBeGreaterThan(first.revision);
      await expect(first.proclaim('too late')).rejects.toMatchObject({ code: 'LeaseNotFound' });
      await expect.poll(() => seen.at(-1)).toBe('two');
      await secondLeader.resign();
      await expect.poll(() => seen.at(-1)).toBeUndefined();
      stop.abort();
      await watching;
      expect(seen).toEqual([undefined, 'one', 'one again', 'two', undefined]);
    });
  });

  describe('a queue', () => {
    it('delivers each item to exactly one consumer and preserves per-producer order', async () => {
      const PRODUCERS = 4;
      const ITEMS = 25;
      const taken: KeyValue[][] = [];
      const consumers = Array.from({ length: 4 }, async () => {
        const queue = new Queue(connect(), 'queue/a');
        const received: KeyValue[] = [];
        taken.push(received);
        for (;;) {
          const item = await queue.take();
          if (decodeText(item.value) === 'end') return;
          received.push(item);
        }
      });
      const producing = Array.from({ length: PRODUCERS }, async (_, producer) => {
        const queue = new Queue(connect(), 'queue/a');
        for (let item = 0; item < ITEMS; item++) await queue.put(`${producer}:${item}`);
      });
      await Promise.all(producing);
      const queue = new Queue(connect(), 'queue/a');
      for (let i = 0; i < consumers.length; i++) await queue.put('end');
      await Promise.all(consumers);
      const all = taken.flat().map(({ value }) => decodeText(value));
      expect(all).toHaveLength(PRODUCERS * ITEMS);
      expect(new Set(all).size).toBe(PRODUCERS * ITEMS);
      // Each consumer receives a given producer's items in order.
      for (const received of taken) {
        for (let producer = 0; producer < PRODUCERS; producer++) {
          const numbers = received
            .map(({ value }) => decodeText(value).split(':').map(Number))
            .filter(([from]) => from === producer)
            .map(([, number]) => number!);
          expect(numbers).toEqual([...numbers].sort((a, b) => a - b));
        }
      }
      expect(await queue.size()).toBe(0);
    });

    it('blocks until an item arrives or the wait is aborted', async () => {
      const queue = new Queue(connect(), 'queue/b');
      const waiting = queue.take();
      await queue.put('late');
      expect(decodeText((await waiting).value)).toBe('late');
      await expect(queue.take({ signal: AbortSignal.timeout(200) })).rejects.toMatchObject({ name: 'TimeoutError' });
    });
  });

  describe('a work queue', () => {
    it('rejects take() once closed, and notifies workers of in-progress items', async () => {
      const [closing, other] = [new WorkQueue(connect(), 'work/c'), new WorkQueue(connect(), 'work/c')];
      await closing.put('begun');
      const inProgress = await closing.take();
      const waiting = closing.take().catch((error: unknown) => error);
      await closing.close();
      expect(inProgress.lost.aborted).toBe(true);
      const cancelled = { kind: 'cancelled', message: 'the queue is closed' };
      expect(await waiting).toMatchObject(cancelled);
      await expect(closing.take()).rejects.toMatchObject(cancelled);
      expect((await other.take()).value).toBe('begun');
      await other.close();
    });

    it('delivers the highest-priority item first, and each item to one worker until it is done', async () => {
      const [first, second] = [new WorkQueue(connect(), 'work/a'), new WorkQueue(connect(), 'work/a')];
      await first.put('later');
      await first.put('last', { priority: 999 });
      await first.put('urgent', { priority: 0 });
      const [urgent, later] = [await first.take(), await second.take()];
      expect([urgent.value, later.value, await first.size()]).toEqual(['urgent', 'later', 3]);
      await urgent.done();
      await expect(urgent.done()).resolves.toBeUndefined();
      await later.release();
      const again = await first.take();
      expect([again.id, again.value]).toEqual([later.id, 'later']);
      await expect(later.done()).rejects.toMatchObject({ code: 'LeaseNotFound' });
      await again.done();
      await (await second.take()).done();
      const waiting = second.take();
      await first.put('new');
      expect((await waiting).value).toBe('new');
      await expect(first.take({ signal: AbortSignal.timeout(200) })).rejects.toMatchObject({ name: 'TimeoutError' });
      await expect(first.put('x', { priority: 1_000 })).rejects.toThrow('priority must be an integer from 0 to 999');
      // A worker's unfinished items are redelivered to other workers.
      await second.close();
      expect((await first.take()).value).toBe('new');
      await first.close();
    });

    it('redelivers an item to another worker when its worker dies', async () => {
      const dying = connect();
      const job = await (async () => {
        const queue = new WorkQueue(dying, 'work/b', { ttlSeconds: 1 });
        await queue.put('item');
        return queue.take();
      })();
      dying.close();
      const next = await new WorkQueue(connect(), 'work/b').take();
      expect(next.id).toBe(job.id);
      await next.done();
    });
  });

  describe('a counter', () => {
    it('applies every increment exactly once', async () => {
      const counters = Array.from({ length: 5 }, () => new Counter(connect(), 'count/a'));
      const values = await Promise.all(Array.from({ length: 25 }, (_, i) => counters[i % 5]!.add()));
      expect(values.sort((a, b) => a - b)).toEqual(Array.from({ length: 25 }, (_, i) => i + 1));
      expect({ after: await counters[0]!.add(-30), now: await counters[1]!.get() }).toEqual({ after: -5, now: -5 });
      const client = connect();
      expect(decodeText((await client.get('count/a'))!.value)).toBe('-5');
      await client.put('count/a', 'many');
      await expect(counters[0]!.add()).rejects.toThrow('count/a is not a counter: its value is "many"');
    });
  });

  describe('barriers', () => {
    it('a gate blocks all callers while it is shut', async () => {
      const gate = new Gate(connect(), 'gate/a');
      await gate.pass();
      await gate.shut();
      await gate.shut();
      const passed: number[] = [];
      const passing = [1, 2, 3].map(async (i) => {
        await new Gate(connect(), 'gate/a').pass();
        passed.push(i);
      });
      await new Promise((resolve) => setTimeout(resolve, 100));
      expect(passed).toEqual([]);
      await gate.open();
      await Promise.all(passing);
      await gate.pass();
    });

    it('a double barrier opens when all participants have arrived and closes when all have left', async () => {
      const events: string[] = [];
      const participate = async (name: string, workMs: number) => {
        const participant = await meet(connect(), 'meet/a', 3);
        events.push('in');
        await new Promise((resolve) => setTimeout(resolve, workMs));
        events.push(`done ${name}`);
        await participant.leave();
        events.push('out');
      };
      const firstTwo = [participate('a', 1), participate('b', 150)];
      await new Promise((resolve) => setTimeout(resolve, 100));
      expect(events).toEqual([]);
      await Promise.all([...firstTwo, participate('c', 30)]);
      expect(events.slice(0, 1)).toEqual(['in']);
      expect(events.filter((event) => event === 'in')).toHaveLength(3);
      expect(events.slice(-3)).toEqual(['out', 'out', 'out']);
      expect(await countUnder(connect(), 'meet/a/')).toBe(0);
    });
  });

  describe('a topic', () => {
    it('delivers every message once and in order, and resumes where a subscriber left off', async () => {
      const client = connect();
      const first = await publish(client, 'topic/a', '0');
      for (let i = 1; i < 10; i++) await publish(client, 'topic/a', String(i));
      const read = async (count: number, afterRevision: number) => {
        const stop = new AbortController();
        const items: TopicItem[] = [];
        for await (const item of subscribe(client, 'topic/a', stop.signal, afterRevision)) {
          items.push(item);
          if (items.length === count) break;
        }
        return items;
      };
      const toStrings = (items: TopicItem[]) =>
        items.map((item) => (item.kind === 'gap' ? 'gap' : decodeText(item.value)));
      const firstBatch = await read(4, first);
      expect(toStrings(firstBatch)).toEqual(['1', '2', '3', '4']);
      expect(toStrings(await read(5, firstBatch.at(-1)!.revision))).toEqual(['5', '6', '7', '8', '9']);
      await client.compact(first + 6);
      expect(toStrings(await read(4, first))).toEqual(['gap', '7', '8', '9']);
    });
  });

  describe('atomically', () => {
    it('applies concurrent transfers without losing updates', async () => {
      const accounts = ['stm/a', 'stm/b', 'stm/c'];
      const client = connect();
      for (const account of accounts) await client.put(account, '100');
      const transfer = (from: string, to: string) =>
        atomically(connect(), async (memory) => {
          const balance = Number(decodeText(await memory.get(from))) - 1;
          memory.put(from, String(balance));
          memory.put(to, String(Number(decodeText(await memory.get(to))) + 1));
        });
      const transfers = Array.from({ length: 30 }, (_, i) => transfer(accounts[i % 3]!, accounts[(i + 1) % 3]!));
      await Promise.all(transfers);
      const { kvs } = await client.getPrefix('stm/');
      expect(kvs.map(({ key, value }) => [byteStringToUtf8(key), decodeText(value)])).toEqual([
        ['stm/a', '100'],
        ['stm/b', '100'],
        ['stm/c', '100'],
      ]);
      expect(kvs.reduce((sum, { version }) => sum + version, 0)).toBe(3 + 60);
    });

    it('reads its own writes and deletes', async () => {
      const client = connect();
      const seen = await atomically(client, async (memory) => {
        memory.put('stm2/x', '1');
        const own = decodeText(await memory.get('stm2/x'));
        memory.delete('stm2/x');
        return [own, await memory.get('stm2/x'), await memory.get('stm2/none')];
      });
      expect(seen).toEqual(['1', undefined, undefined]);
      const alwaysConflicting = atomically(
        client,
        async (memory) => {
          await memory.get('stm2/y');
          await client.put('stm2/y', 'moved');
          memory.put('stm2/y', 'mine');
        },
        { attemptsMax: 2 },
      );
      await expect(alwaysConflicting).rejects.toThrow('on all 2 attempts');
    });
  });
}

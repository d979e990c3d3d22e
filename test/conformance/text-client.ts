import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import {
  type Change,
  type ClientOptions,
  connect,
  key,
  prefix,
  type RosterClient,
  RosterError,
  withLock,
} from '../../client/index.ts';
import { freePort } from '../support/ports.ts';
import { listEndpoints, type Store } from './client.ts';

/** Reduces a change to the fields that tests compare. */
export const summarizeChange = (change: Change) => ({
  [change.type]: change.key,
  ...(change.type === 'put' && { value: change.value }),
  ...(change.gap && { gap: true }),
});

/** Conformance suite for the application client, run against every supported server. */
export function textClientSuite(startStore: () => Promise<Pick<Store, 'endpoint' | 'endpoints' | 'stop'>>): void {
  let store: Awaited<ReturnType<typeof startStore>>;
  const clients: RosterClient[] = [];
  const open = (options: Partial<ClientOptions> = {}): RosterClient => {
    const client = connect({ endpoints: listEndpoints(store), timeoutMs: 30_000, ...options });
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

  /** Returns the next `count` changes. */
  async function take(changes: AsyncIterator<Change>, count: number) {
    const taken: ReturnType<typeof summarizeChange>[] = [];
    while (taken.length < count) {
      const { value, done } = await changes.next();
      if (done) throw new Error(`the watch has ended after ${JSON.stringify(taken)}`);
      taken.push(summarizeChange(value));
    }
    return taken;
  }

  describe('string values', () => {
    it('round-trip, with bytes and revisions available on request', async () => {
      const client = open();
      const revision = await client.put('t1/größe', '42 µm');
      await client.put('t1/raw', Uint8Array.of(0xff, 0));
      const entry = await client.getEntry('t1/größe');
      expect({
        value: await client.get('t1/größe'),
        missing: await client.get('t1/none'),
        bytes: [...(await client.getBytes('t1/raw'))!],
        entry: { ...entry, bytes: [...entry!.bytes].length },
      }).toEqual({
        value: '42 µm',
        missing: undefined,
        bytes: [0xff, 0],
        entry: {
          key: 't1/größe',
          value: '42 µm',
          bytes: 6,
          version: 1,
          lease: undefined,
          revision,
          createdRevision: revision,
        },
      });
      expect({ one: await client.delete('t1/raw'), again: await client.delete('t1/raw') }).toEqual({
        one: 1,
        again: 0,
      });
      expect(await client.delete('t1/', { prefix: true })).toBe(1);
    });

    it('are listed in pages at one revision', async () => {
      const client = open();
      for (let i = 0; i < 7; i++) await client.put(`t2/${i}`, String(i));
      const pages: string[][] = [];
      for await (const { entries } of client.list('t2/', { pageSize: 3 }).pages()) {
        pages.push(entries.map(({ value }) => value));
        await client.put('t2/later', '');
      }
      expect(pages).toEqual([['0', '1', '2'], ['3', '4', '5'], ['6']]);
      const keys: string[] = [];
      for await (const entry of client.list('t2/', { pageSize: 2 })) keys.push(entry.key);
      expect(keys).toEqual((await client.list('t2/').toArray()).map((entry) => entry.key));
      expect(keys).toHaveLength(8);
    });

    it('are updated in transactions with typed results', async () => {
      const client = open();
      await client.put('t3/a', '1');
      await client.put('t3/old', '');
      const first = await client.transaction({
        if: [key('t3/a').is('1'), key('t3/b').isMissing(), prefix('t3/none/').isEmpty()],
        do: [key('t3/a').put('2'), key('t3/b').put('new'), prefix('t3/').list(), key('t3/old').delete()],
        else: [key('t3/a').get()],
      });
      if (!first.succeeded) throw new Error('the conditions hold');
      const [, , all, deleted] = first.results;
      expect({ all: all.map(({ key, value }) => `${key}=${value}`), deleted }).toEqual({
        all: ['t3/a=2', 't3/b=new', 't3/old='],
        deleted: 1,
      });
      const second = await client.transaction({
        if: [key('t3/a').isAtRevision(first.revision), key('t3/old').exists()],
        else: [key('t3/a').get(), key('t3/old').entry()],
      });
      expect(second).toEqual({ succeeded: false, revision: first.revision, results: ['2', undefined] });
    });

    it('are deleted with their lease', async () => {
      const client = open();
      const lease = await client.lease(30);
      await client.put('t4/a', '1', { lease });
      expect((await client.getEntry('t4/a'))!.lease).toBe(lease.id);
      await lease.revoke();
      expect(await client.get('t4/a')).toBeUndefined();
    });
  });

  describe('a namespace', () => {
    it('exposes only its own keys to every call and recipe', async () => {
      const client = open();
      const inner = client.namespace('n1/');
      await client.put('n2/a', 'outside');
      const changes = inner.watch('', { prefix: true });
      await changes.started;
      await inner.put('a', '1');
      await inner.namespace('deep/').put('b', '2');
      expect(await take(changes, 2)).toEqual([
        { put: 'a', value: '1' },
        { put: 'deep/b', value: '2' },
      ]);
      expect((await inner.list('').toArray()).map((entry) => entry.key)).toEqual(['a', 'deep/b']);
      expect(await client.get('n1/deep/b')).toBe('2');
      const moved = await inner.transaction({ if: [key('a').is('1')], do: [key('a').delete(), key('c').put('3')] });
      expect(moved).toMatchObject({ succeeded: true, results: [1, undefined] });
      await withLock(inner, 'job', async (lock) => {
        expect(await client.get(`n1/${lock.key}`)).toBe('');
      });
      await expect(inner.put('', 'x')).rejects.toMatchObject({ code: 'EmptyKey' });
      expect(await inner.delete('', { prefix: true })).toBe(2);
      expect(await client.get('n2/a')).toBe('outside');
    });
  });

  describe('a watch', () => {
    it('yields existing keys, then each change, and ends when aborted', async () => {
      const client = open();
      await client.put('w1/a', '1');
      const stop = new AbortController();
      const seen: unknown[] = [];
      for await (const change of client.watch('w1/', { prefix: true, initial: true, signal: stop.signal })) {
        seen.push(summarizeChange(change));
        if (seen.length === 1) {
          await client.transaction({ do: [key('w1/b').put('2'), key('w1/a').delete()] });
        } else if (seen.length === 3) stop.abort();
      }
      expect(seen).toEqual([{ put: 'w1/a', value: '1' }, { put: 'w1/b', value: '2' }, { delete: 'w1/a' }]);
    });

    it('starts at a given revision and ends when the client is closed', async () => {
      const client = open();
      const revision = await client.put('w2/a', '1');
      await client.put('w2/a', '2');
      const changes = client.watch('w2/a', { from: revision });
      expect(await take(changes, 2)).toEqual([
        { put: 'w2/a', value: '1' },
        { put: 'w2/a', value: '2' },
      ]);
      const next = changes.next();
      client.close();
      expect(await next).toEqual({ value: undefined, done: true });
    });

    it('yields the differences, flagged as a gap, if the missed events were compacted', async () => {
      const client = open({ dialTimeoutMs: 20_000 });
      for (const name of ['kept', 'changed', 'deleted']) await client.put(`w3/${name}`, '1');
      const changes = client.watch('w3/', { prefix: true });
      await changes.started;
      // The watch is not created until the first event is requested.
      await client.put('w3/changed', '2');
      await client.delete('w3/deleted');
      const last = await client.put('w3/new', '3');
      await client.etcd.compact(last);
      expect(await take(changes, 3)).toEqual([
        { put: 'w3/changed', value: '2', gap: true },
        { put: 'w3/new', value: '3', gap: true },
        { delete: 'w3/deleted', gap: true },
      ]);
      await client.put('w3/kept', '4');
      expect(await take(changes, 1)).toEqual([{ put: 'w3/kept', value: '4' }]);
      await changes.return();
      const tooOld = client.watch('w3/', { prefix: true, from: 2 });
      await expect(tooOld.next()).rejects.toMatchObject({ code: 'Compacted', kind: 'refused' });
    });
  });

  describe('errors', () => {
    const captureErrorKind = async (call: Promise<unknown>) => {
      const error = await call.catch((reason: unknown) => reason);
      return error instanceof RosterError ? error.kind : error;
    };

    it('distinguish canceled, unreachable and rejected calls', async () => {
      const client = open();
      const unreachableClient = open({ endpoints: [`127.0.0.1:${await freePort()}`], dialTimeoutMs: 300 });
      expect({
        cancelled: await captureErrorKind(client.get('a', { signal: AbortSignal.abort() })),
        unreachable: await captureErrorKind(unreachableClient.get('a')),
        refused: await captureErrorKind(client.put('', 'a')),
      }).toEqual({ cancelled: 'cancelled', unreachable: 'unreachable', refused: 'refused' });
    });

    it('name the invalid argument', async () => {
      const client = open();
      const controller = new AbortController();
      const invalid = (value: unknown) => value as never;
      await expect(client.get(invalid(5))).rejects.toThrow('key must be a string, not 5');
      await expect(client.put('a', invalid({}))).rejects.toThrow('value must be a string or a Uint8Array, not object');
      await expect(client.get('a', { signal: invalid(controller) })).rejects.toThrow(
        'signal must be an AbortSignal, not AbortController; pass its .signal property',
      );
      await expect(client.get('a', { timeoutMs: invalid('5s') })).rejects.toThrow(
        'timeoutMs must be a number of milliseconds, not "5s"',
      );
      await expect(client.transaction({ do: invalid(key('a').get()) })).rejects.toThrow(
        'do must be an array, not Object',
      );
    });
  });
}

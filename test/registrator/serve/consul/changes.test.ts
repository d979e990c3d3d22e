import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { WatchHeartbeat, WatchItem, WatchOptions } from '../../../../client/kv/api.ts';
import type { KeyCalls } from '../../../../client/kv/key-calls.ts';
import { LagError } from '../../../../client/watch/lag-error.ts';
import { HEARTBEAT_INTERVAL_MS } from '../../../../client/watch/watch.ts';
import { rosterError } from '../../../../core/errors.ts';
import { utf8ToByteString } from '../../../../core/util/bytes.ts';
import { sleep, waitForAbort } from '../../../../lib/async/wait.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { CHANGES_MAX, ChangeTracker } from '../../../../registrator/serve/consul/kv/changes.ts';
import { CONFIRM_INTERVAL_MS, UNCONFIRMED_MS_MAX } from '../../../../registrator/serve/consul/kv/watchdog.ts';
import { BlockingQueryLimiter } from '../../../../registrator/serve/consul/protocol/blocking-query-limiter.ts';
import { advanceTime } from '../../../support/advance-time.ts';

it('returns immediately for an index older than the retained history', async () => {
  const revisions = 2 * CHANGES_MAX + 1;
  const client = {
    range: async () => ({ header: { revision: 1 }, kvs: [] }),
    async *watch(_root: string, { signal }: { signal: AbortSignal }): AsyncGenerator<WatchItem> {
      for (let revision = 2; revision <= revisions + 1; revision++) {
        const key = utf8ToByteString(revision === 2 ? '/kv/old' : '/kv/new');
        yield {
          kind: 'events',
          revision,
          events: [{ type: 0, kv: { key, value: new Uint8Array() } }],
        } as unknown as WatchItem;
      }
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
    },
  } as unknown as KeyCalls;
  const changes = new ChangeTracker(client, '/kv/', 'consul-kv', silentLogger);
  const { signal } = new AbortController();
  const waitForChange = (key: string, index: number, ms: number) =>
    changes.waitForChange({ key, isPrefix: false }, index, ms, signal);
  expect(await waitForChange('/kv/new', revisions, 60_000)).toBe(revisions + 1);
  // The key last changed at or before this index, but that history has been evicted.
  expect(await waitForChange('/kv/old', 2, 60_000)).toBe(revisions + 1);
  expect(await waitForChange('/kv/old', revisions, 1)).toBeUndefined();
  await changes.close();
});

it('wakes exactly the queries that a revision affects', async () => {
  const key = fc.string({ unit: fc.constantFrom('a', 'b', '/'), maxLength: 3 });
  const span = fc.record({ key, isPrefix: fc.boolean() });
  const property = fc.property(fc.array(key, { minLength: 1 }), fc.array(span), async (keys, spans) => {
    const events = keys.map((name) => ({ type: 0, kv: { key: name, value: new Uint8Array() } }));
    const client = {
      range: async () => ({ header: { revision: 1 }, kvs: [] }),
      async *watch(_root: string, { signal }: { signal: AbortSignal }) {
        yield { kind: 'events', revision: 2, events };
        await waitForAbort(signal);
      },
    } as unknown as KeyCalls;
    const changes = new ChangeTracker(client, '', 'consul-kv', silentLogger);
    const { signal } = new AbortController();
    const queries = spans.map((query) => changes.waitForChange(query, 1, 60_000, signal));
    await changes.waitForChange({ key: '', isPrefix: true }, 1, 60_000, signal);
    await changes.close();
    const affected = spans.map((query) =>
      keys.some((name) => (query.isPrefix ? name.startsWith(query.key) : name === query.key)),
    );
    expect((await Promise.all(queries)).map(Boolean)).toEqual(affected);
  });
  await fc.assert(property);
});

describe('a blocking query', () => {
  /** Sets up a client whose watch delivers no events and whose heartbeat fails with `store.error`. */
  function setUp() {
    const store = { error: undefined as Error | undefined, heartbeats: 0 };
    const beat = async (heartbeat: WatchHeartbeat, signal: AbortSignal) => {
      while (!signal.aborted) {
        await sleep(heartbeat.intervalMs ?? HEARTBEAT_INTERVAL_MS, signal);
        store.heartbeats++;
        if (store.error === undefined) heartbeat.onConfirmed();
        else heartbeat.onUnconfirmed(store.error);
      }
      return { done: true };
    };
    const client = {
      range: async () => ({ header: { revision: 5 }, kvs: [] }),
      watch: (_root: unknown, { heartbeat, signal }: Required<WatchOptions>) => ({
        [Symbol.asyncIterator]: () => ({ next: () => beat(heartbeat, signal) }),
      }),
    } as unknown as KeyCalls;
    vi.useFakeTimers();
    const changes = new ChangeTracker(client, '/kv/', 'consul-kv', silentLogger);
    onTestFinished(async () => {
      await changes.close();
      vi.useRealTimers();
    });
    const query: { outcome: unknown } = { outcome: 'waiting' };
    const settle = (outcome: unknown) => Object.assign(query, { outcome });
    void changes
      .waitForChange({ key: '/kv/lock', isPrefix: false }, 5, 60_000, new AbortController().signal)
      .then(settle, settle);
    return { store, query, changes };
  }

  it('survives a leader election and then returns to the idle heartbeat interval', async () => {
    const { store, query } = setUp();
    await advanceTime(10_900);
    store.error = rosterError('NoLeader');
    await advanceTime(4_000);
    store.error = undefined;
    await advanceTime(45_100 + CONFIRM_INTERVAL_MS);
    expect(query.outcome).toBeUndefined();
    store.heartbeats = 0;
    await advanceTime(600_000);
    expect(store.heartbeats).toBe(600_000 / HEARTBEAT_INTERVAL_MS);
  });

  it.each([
    ['the cluster has no leader', rosterError('NoLeader'), true],
    ['the watch lags while reads still work', new LagError('still receiving revision 3'), false],
    ['the store rejects the agent', rosterError('AuthFailed'), false],
  ])('fails promptly if %s', async (_, error, isCutOff) => {
    const { store, query, changes } = setUp();
    await advanceTime(10_000);
    store.error = error;
    await advanceTime(UNCONFIRMED_MS_MAX);
    expect(query.outcome).toMatchObject({ status: 500, message: 'No cluster leader' });
    expect(changes.isQuorumLost).toBe(isCutOff);
  });

  it('marks the agent as disconnected until quorum is restored', async () => {
    const { store, changes } = setUp();
    await advanceTime(10_000);
    store.error = rosterError('NoLeader');
    await advanceTime(UNCONFIRMED_MS_MAX - 2 * CONFIRM_INTERVAL_MS);
    expect(changes.isQuorumLost).toBe(false);
    await advanceTime(600_000);
    expect(changes.isQuorumLost).toBe(true);
    store.error = undefined;
    await advanceTime(CONFIRM_INTERVAL_MS);
    expect(changes.isQuorumLost).toBe(false);
  });
});

it('immediately rejects a blocking query over the limit, and accepts it once another finishes', async () => {
  const waits = new BlockingQueryLimiter();
  let end = (): void => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const waiting = Array.from({ length: waits.max }, () => waits.run(() => ended));
  await expect(waits.run(async () => 1)).rejects.toMatchObject({ status: 429 });
  end();
  await Promise.all(waiting);
  expect(await waits.run(async () => 1)).toBe(1);
});

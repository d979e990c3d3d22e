import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { WatchItem } from '../../../client/api.ts';
import type { KeyCalls } from '../../../client/key-calls.ts';
import { rosterError } from '../../../core/errors.ts';
import { utf8ToByteString } from '../../../core/util/bytes.ts';
import { silentLogger } from '../../../lib/host/log.ts';
import { aborted } from '../../../lib/host/wait.ts';
import { CHANGES_MAX, Changes } from '../../../registrator/consul/kv/changes.ts';
import { CONFIRM_INTERVAL_MS, UNCONFIRMED_MS_MAX } from '../../../registrator/consul/kv/watchdog.ts';
import { WAITING_MAX, Waits } from '../../../registrator/consul/waits.ts';

it('returns at once for changes that are no longer remembered', async () => {
  const revisions = 2 * CHANGES_MAX + 1;
  const client = {
    range: async () => ({ header: { revision: 1 }, kvs: [] }),
    async *watch(_root: string, { signal }: { signal: AbortSignal }): AsyncGenerator<WatchItem> {
      for (let revision = 2; revision <= revisions + 1; revision++) {
        const key = utf8ToByteString(revision === 2 ? '/kv/old' : '/kv/new');
        yield { kind: 'events', revision, events: [{ type: 0, kv: { key } }] } as unknown as WatchItem;
      }
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
    },
  } as unknown as KeyCalls;
  const changes = new Changes(client, '/kv/', silentLogger);
  const { signal } = new AbortController();
  const after = (key: string, index: number, ms: number) => changes.after({ key, isPrefix: false }, index, ms, signal);
  expect(await after('/kv/new', revisions, 60_000)).toBe(revisions + 1);
  // The key has changed before this index, but that is forgotten.
  expect(await after('/kv/old', 2, 60_000)).toBe(revisions + 1);
  expect(await after('/kv/old', revisions, 1)).toBeUndefined();
  await changes.close();
});

describe('a waiting query', () => {
  /** A store whose watches deliver nothing. */
  function setUp() {
    const store = { revision: 5, modified: 5, hasLeader: true, isBusy: false, reads: 0 };
    const client = {
      async range() {
        store.reads++;
        if (!store.hasLeader) throw rosterError('NoLeader');
        if (store.isBusy) store.revision++;
        return { header: { revision: store.revision }, kvs: [{ mod_revision: store.modified }] };
      },
      requestProgress() {},
      watch(_root: string, { signal }: { signal: AbortSignal }) {
        const end = new AbortController();
        const next = () => aborted(AbortSignal.any([signal, end.signal])).then(() => ({ done: true }));
        return { [Symbol.asyncIterator]: () => ({ next }), return: () => end.abort() };
      },
    } as unknown as KeyCalls;
    vi.useFakeTimers();
    const changes = new Changes(client, '/kv/', silentLogger);
    onTestFinished(async () => {
      await changes.close();
      vi.useRealTimers();
    });
    const query: { outcome: unknown } = { outcome: 'waiting' };
    const settle = (outcome: unknown) => Object.assign(query, { outcome });
    void changes
      .after({ key: '/kv/lock', isPrefix: false }, 5, 60_000, new AbortController().signal)
      .then(settle, settle);
    return { store, query, changes };
  }

  it('outlasts a leader election, and leaves no load behind', async () => {
    const { store, query } = setUp();
    await vi.advanceTimersByTimeAsync(10_900);
    store.hasLeader = false;
    await vi.advanceTimersByTimeAsync(4_000);
    store.hasLeader = true;
    await vi.advanceTimersByTimeAsync(45_100 + CONFIRM_INTERVAL_MS);
    expect(query.outcome).toBeUndefined();
    const { reads } = store;
    await vi.advanceTimersByTimeAsync(600_000);
    expect(store.reads).toBe(reads);
  });

  it.each([
    ['the cluster has no leader', { hasLeader: false }],
    ['the watch stalls while reads still work', { isBusy: true }],
  ])('fails in time if %s', async (_, fault) => {
    const { store, query } = setUp();
    await vi.advanceTimersByTimeAsync(10_000);
    Object.assign(store, fault);
    await vi.advanceTimersByTimeAsync(UNCONFIRMED_MS_MAX + CONFIRM_INTERVAL_MS);
    expect(query.outcome).toMatchObject({ status: 500, message: 'No cluster leader' });
  });

  it('leaves the agent cut off until the quorum is back', async () => {
    const { store, changes } = setUp();
    await vi.advanceTimersByTimeAsync(10_000);
    store.hasLeader = false;
    await vi.advanceTimersByTimeAsync(UNCONFIRMED_MS_MAX - 2 * CONFIRM_INTERVAL_MS);
    expect(changes.isCutOff).toBe(false);
    await vi.advanceTimersByTimeAsync(600_000);
    expect(changes.isCutOff).toBe(true);
    store.hasLeader = true;
    await vi.advanceTimersByTimeAsync(CONFIRM_INTERVAL_MS);
    expect(changes.isCutOff).toBe(false);
  });

  it.each([
    ['returns a change that a stalled watch has missed', { revision: 6, modified: 6 }, 6],
    ['keeps waiting if the store only withholds progress', { revision: 6 }, 'waiting'],
  ])('%s', async (_, change, outcome) => {
    const { store, query } = setUp();
    await vi.advanceTimersByTimeAsync(10_000);
    Object.assign(store, change);
    await vi.advanceTimersByTimeAsync(2 * UNCONFIRMED_MS_MAX);
    expect(query.outcome).toBe(outcome);
  });
});

it('refuses one waiting query too many at once, and accepts it when another has ended', async () => {
  const waits = new Waits();
  let end = (): void => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const waiting = Array.from({ length: WAITING_MAX }, () => waits.during(() => ended));
  await expect(waits.during(async () => 1)).rejects.toMatchObject({ status: 429 });
  end();
  await Promise.all(waiting);
  expect(await waits.during(async () => 1)).toBe(1);
});

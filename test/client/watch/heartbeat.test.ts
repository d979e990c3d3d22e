import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { prefixRange } from '../../../client/kv/key.ts';
import { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { type MirrorClient, tail } from '../../../client/mirror/mirror.ts';
import { Checkpoint } from '../../../client/watch/checkpoint.ts';
import { Heartbeat } from '../../../client/watch/heartbeat.ts';
import { HEARTBEAT_INTERVAL_MS, Watch } from '../../../client/watch/watch.ts';
import { rosterError } from '../../../core/errors.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { KeyValue, WatchResponse } from '../../../core/wire/messages.ts';
import { advanceTime } from '../../support/advance-time.ts';
import { scaleRuns } from '../../support/tier.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

type StoreState = 'healthy' | 'rejecting' | 'silent';

/** Starts a reader with `count` ranges on one stream. */
function startReader(count: number, isGrouped: boolean) {
  const controller = new AbortController();
  const store = { state: 'healthy' as StoreState, revision: 1 };
  const reports: string[] = [];
  const tracker = new FreshnessTracker(({ state }) => reports.push(state));
  let unblock = () => {};
  const heartbeat = new Heartbeat(
    {
      async readRevision() {
        if (store.state === 'silent') await new Promise<void>((resolve) => (unblock = resolve));
        if (store.state === 'rejecting') throw rosterError('AuthFailed');
        return store.revision;
      },
      get revision() {
        return store.revision;
      },
      isAwaitingResponse: false,
      responseCount: 0,
      probe: () => expect.unreachable(),
      restart: () => expect.unreachable(),
    },
    controller.signal,
  );
  const unregister = (watch: Watch) => heartbeat.delete(watch);
  const watches: Watch[] = [];
  const client: MirrorClient = {
    range: () => expect.unreachable(),
    watch(_key, options) {
      const watch = new Watch({ create() {}, release: unregister, remove: unregister }, { start_revision: 2 }, options);
      watches.push(watch);
      heartbeat.add(watch);
      return watch;
    },
  };
  for (let source = 0; source < count; source++) {
    const checkpoint = new Checkpoint(client, prefixRange(`/${source}/`), { revision: 1 });
    tracker.confirm(source);
    void tail(client, checkpoint, { signal: controller.signal, tracker, source, isGrouped }).next();
  }
  return {
    tracker,
    reports,
    watches,
    setStore(state: StoreState) {
      store.state = state;
      if (state !== 'silent') unblock();
    },
    /** Delivers a current write, or a backlogged one if `isLate` is set. */
    deliver(watch: Watch, isLate: boolean) {
      store.revision += 100;
      const revision = isLate ? watch.createRequest().start_revision : store.revision;
      const kv = { ...createDefaultMessage(KeyValue), mod_revision: revision };
      heartbeat.ungroup(watch);
      watch.receive({ ...createDefaultMessage(WatchResponse), events: [{ type: 0, kv, prev_kv: undefined }] });
    },
    stop() {
      controller.abort();
      tracker.close();
    },
  };
}

it('reports the same freshness whether or not idle ranges are confirmed together', async () => {
  const step = fc.record({
    action: fc.constantFrom('write', 'backlog', 'backlog', 'end', 'healthy', 'healthy', 'rejecting', 'silent'),
    range: fc.nat(2),
    waitMs: fc.constantFrom(1, 700, 2_900, 4_100, 13_000),
  });
  const seen = new Set<string>();
  await fc.assert(
    fc.property(fc.array(step, { minLength: 8, maxLength: 25 }), async (steps) => {
      const [single, grouped] = [startReader(3, false), startReader(3, true)];
      for (const { action, range, waitMs } of steps) {
        for (const reader of [single, grouped]) {
          const watch = reader.watches[range]!;
          if (action === 'end') watch.end();
          else if (action === 'write' || action === 'backlog') reader.deliver(watch, action === 'backlog');
          else reader.setStore(action);
        }
        await advanceTime(waitMs);
        const { freshness } = single.tracker;
        expect(grouped.tracker.freshness).toEqual(freshness);
        expect(grouped.reports.at(-1)).toBe(single.reports.at(-1));
        seen.add(freshness.state === 'stale' ? freshness.cause : 'current');
      }
      single.stop();
      grouped.stop();
    }),
    { numRuns: scaleRuns(300) },
  );
  expect([...seen].sort()).toEqual(['current', 'lagging', 'rejected']);
});

it('visits only the ranges that have changed', async () => {
  const reader = startReader(100, true);
  await advanceTime(HEARTBEAT_INTERVAL_MS + 1);
  const confirm = vi.spyOn(Watch.prototype, 'confirm');
  reader.deliver(reader.watches[7]!, false);
  await advanceTime(10 * HEARTBEAT_INTERVAL_MS);
  expect(confirm).toHaveBeenCalledOnce();
  expect(confirm.mock.contexts[0]).toBe(reader.watches[7]);
  expect(reader.tracker.freshness.state).toBe('current');
  reader.stop();
});

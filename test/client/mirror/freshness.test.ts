import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { CONFIRMATION_TTL_MS, FreshnessTracker, STALE_AFTER_MS } from '../../../client/mirror/freshness.ts';
import { Watch } from '../../../client/watch/watch.ts';
import { rosterError } from '../../../core/errors.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { KeyValue, WatchResponse } from '../../../core/wire/messages.ts';
import { scaleRuns } from '../../support/tier.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('is current only while all sources are recently confirmed and none keeps failing, and reports each state change', async () => {
  const step = fc.record({
    source: fc.constantFrom('a', 'b', 'c'),
    action: fc.constantFrom('confirm', 'confirm', 'fail', 'forget'),
    waitMs: fc.constantFrom(1, 1_000, STALE_AFTER_MS, CONFIRMATION_TTL_MS - 1),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
      vi.clearAllTimers();
      const reports: string[] = [];
      const tracker = new FreshnessTracker(({ state }) => reports.push(state));
      const model = new Map<string, { confirmedMs?: number; failedMs?: number }>();
      for (const { source, action, waitMs } of steps) {
        if (action === 'confirm') model.set(source, { confirmedMs: Date.now() });
        else if (action === 'fail') model.set(source, { failedMs: Date.now(), ...model.get(source) });
        else model.delete(source);
        if (action === 'fail') tracker.fail(source, rosterError('NoLeader'));
        else tracker[action](source);
        vi.advanceTimersByTime(waitMs);
        const isCurrent = [...model.values()].every(
          ({ confirmedMs = 0, failedMs = Date.now() }) =>
            Date.now() - confirmedMs < CONFIRMATION_TTL_MS && Date.now() - failedMs < STALE_AFTER_MS,
        );
        expect(tracker.freshness.state).toBe(isCurrent && model.size > 0 ? 'current' : 'stale');
        if (model.size > 0) expect(reports.at(-1) ?? 'current').toBe(tracker.freshness.state);
      }
      tracker.close();
      expect(vi.getTimerCount()).toBe(0);
    }),
    { numRuns: scaleRuns(2_000) },
  );
});

it('does not confirm a watch that receives changes long after they were made', () => {
  const outcomes: string[] = [];
  const heartbeat = {
    onConfirmed: () => outcomes.push('confirmed'),
    onUnconfirmed: ({ message }: Error) => outcomes.push(message),
  };
  const watch = new Watch({ create() {}, release() {}, remove() {} }, { start_revision: 2 }, { heartbeat });
  const receiveAfter = (delayMs: number, mod_revision: number) => {
    const earlier = { revision: 10, atMs: performance.now() };
    vi.advanceTimersByTime(delayMs);
    watch.receive({
      ...createDefaultMessage(WatchResponse),
      events: [{ type: 0, kv: { ...createDefaultMessage(KeyValue), mod_revision } }],
    });
    watch.confirm(earlier);
  };
  receiveAfter(10, 2);
  receiveAfter(3_000, 3);
  receiveAfter(3_000, 11);
  expect(outcomes).toEqual(['confirmed', 'still receiving revision 3', 'confirmed']);
});

import { expect, it } from 'vitest';
import { CONFIRMATION_TTL_MS, type Freshness } from '../../../client/mirror/freshness.ts';
import { Coverage } from '../../../registrator/kubernetes/replica/coverage.ts';

const SECOND = 1_000;
const WATCH_MS = 5 * SECOND;
const END_MS = 60 * SECOND;
const times = Array.from({ length: 30 }, (_, at) => (at + 1) * SECOND + 1);

function freshnessAt(nowMs: number, cutMs: number): Freshness {
  const confirmedAt = new Date(Math.floor(Math.min(nowMs, cutMs) / WATCH_MS) * WATCH_MS);
  return nowMs - confirmedAt.getTime() < CONFIRMATION_TTL_MS
    ? { state: 'current', confirmedAt }
    : { state: 'stale', cause: 'unreachable', reason: '', confirmedAt };
}

/** The replica polls every second, and silently loses the API server at `cutMs`. */
function follow(writes: number[], cutMs: number, skewMs: number) {
  const coverage = new Coverage();
  for (let nowMs = 0; nowMs <= END_MS; nowMs += SECOND) {
    const last = writes.findLast((ms) => ms <= nowMs);
    coverage.note(last === undefined ? 0 : last + skewMs, freshnessAt(nowMs, cutMs), nowMs);
  }
  return (storedMs: number | undefined) => {
    coverage.note(storedMs && storedMs + skewMs, freshnessAt(END_MS, cutMs), END_MS);
    return coverage.isComplete;
  };
}

it.each([0, -SECOND, 3_600_000])('judges every order of two writes and a cut, with a clock skew of %i ms', (skewMs) => {
  const pairs = times.flatMap((first) => times.filter((ms) => ms > first).map((last) => [first, last] as const));
  const violations = pairs.flatMap(([first, last]) =>
    times.flatMap((cutMs) => {
      const covers = follow([first, last], cutMs, skewMs);
      const rules = {
        undoesNoWrite: last < cutMs || !covers(last),
        coversSettledWrites: cutMs < last + 2 * WATCH_MS + SECOND || covers(last),
        correctsRestoreAndRebuild: cutMs < last || (covers(first) && covers(0)),
        keepsNewerBackup: first < cutMs + CONFIRMATION_TTL_MS || !covers(first),
        needsPermission: !covers(undefined),
      };
      return Object.entries(rules).flatMap(([rule, holds]) => (holds ? [] : { rule, first, last, cutMs }));
    }),
  );
  expect(violations.slice(0, 3)).toEqual([]);
});

it('covers nothing if the leader keeps no writer record', () => {
  expect(follow([], END_MS, 0)(0)).toBe(false);
});

import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { DrainWatch, SETTLE_MS } from '../../../confd/traffic/drain-watch.ts';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { advanceTime } from '../../support/advance-time.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function start(canCount = true) {
  const state = { open: 0, polls: 0, changes: 0 };
  const watch = new DrainWatch(
    () => state.changes++,
    async () => {
      state.polls++;
      return canCount ? (ip, port) => (ip === '10.0.0.7' && port === 80 ? state.open : 0) : undefined;
    },
  );
  const report = (isDrained = true, reloadedMs = Date.now()) => {
    const template: PublishedTemplate = {
      resource: 'routes.toml',
      prefixes: [],
      state: 'ok',
      reloads: 1,
      reloadedAt: new Date(reloadedMs).toISOString(),
      services: { web: isDrained ? { drained: [{ id: 'a', ip: '10.0.0.7', port: 80 }] } : {} },
    };
    return watch.annotate([template])[0]!.services!.web!.drained;
  };
  return { state, report, read: () => report()![0]!.connections };
}

it('reports no count while old workers can still open connections', async () => {
  const { state, read } = start();
  expect(read()).toBeUndefined();
  await advanceTime(SETTLE_MS - 100);
  expect(read()).toBeUndefined();
  state.open = 1;
  await advanceTime(200);
  expect([read(), state.changes]).toEqual([1, 1]);
});

it('measures that time from the reload', async () => {
  const { report, read } = start();
  report(true, Date.now() - 1_000);
  await advanceTime(SETTLE_MS - 900);
  expect(read()).toBe(0);
});

it('follows the count down, but not up, and stops polling at zero', async () => {
  const { state, read } = start();
  const counts = [];
  for (const open of [3, 5, 1, 0, 2]) {
    state.open = open;
    read();
    await advanceTime(2_000);
    counts.push(read());
  }
  expect([counts, state.changes]).toEqual([[3, 3, 1, 0, 0], 3]);
  const { polls } = state;
  await advanceTime(60_000);
  expect(state.polls).toBe(polls);
});

it('polls rarely for a stream that stays open', async () => {
  const { state, read } = start();
  state.open = 1;
  read();
  await advanceTime(3_600_000);
  expect(state.polls).toBeLessThan(500);
  expect(state.changes).toBe(1);
});

it('counts afresh for the next drain', async () => {
  const { report, read } = start();
  read();
  await advanceTime(2_000);
  expect(read()).toBe(0);
  report(false);
  expect(read()).toBeUndefined();
});

it('omits the instances on a system without a connection table', async () => {
  const { state, report } = start(false);
  report();
  await advanceTime(60_000);
  expect([report(), state.changes]).toEqual([undefined, 1]);
});

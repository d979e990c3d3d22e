import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RECHECK_MS } from '../../../../confd/proxies/includes/include-store.ts';
import { CombinationChecker, WAIT_MS_MAX } from '../../../../confd/proxies/options/combination-checker.ts';
import { NO_OPTIONS } from '../../../../model/routes/options.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A check fails if it includes a key in `bad`. */
function create(...bad: string[]) {
  const state = { bad, durationMs: 10, checks: 0, changes: 0, error: undefined as Error | undefined };
  const checker = new CombinationChecker({
    async check(combinations) {
      state.checks++;
      await new Promise((resolve) => setTimeout(resolve, state.durationMs));
      if (state.error) throw state.error;
      return combinations.some(({ key }) => state.bad.includes(key)) ? 'rejected' : undefined;
    },
    served: [{ key: 'served', options: NO_OPTIONS, host: undefined }],
    onChange: () => state.changes++,
  });
  const judge = (...keys: string[]) =>
    Object.fromEntries(checker.judge(keys.map((key) => ({ key, options: NO_OPTIONS, host: undefined }))));
  /** Also returns how long the render has waited. */
  const render = async (...keys: string[]) => {
    const startMs = performance.now();
    judge(...keys);
    let isDone = !checker.isIncomplete;
    if (!isDone) void checker.settle().then(() => (isDone = true));
    while (!isDone) await vi.advanceTimersToNextTimerAsync();
    return { refused: judge(...keys), waitedMs: performance.now() - startMs };
  };
  return { state, checker, judge, render };
}

it('checks new combinations together, and refuses only the failing ones', async () => {
  const { state, render } = create('k7');
  const keys = Array.from({ length: 64 }, (_, at) => `k${at}`);
  expect((await render(...keys)).refused).toEqual({ k7: 'rejected' });
  expect([state.checks, state.changes]).toEqual([13, 0]);
  expect(await render(...keys)).toEqual({ refused: { k7: 'rejected' }, waitedMs: 0 });
});

it('keeps a combination that was being served if it cannot be checked', async () => {
  const { state, render } = create();
  state.error = new Error('no space');
  expect((await render('served', 'new')).refused).toEqual({ new: 'cannot check its options: no space' });
});

it('waits for the first checks in full, and for later ones only briefly and once', async () => {
  const { state, judge, render } = create();
  state.durationMs = 5 * WAIT_MS_MAX;
  expect(await render('a')).toEqual({ refused: {}, waitedMs: state.durationMs });
  expect(await render('a', 'b')).toEqual({ refused: { b: 'its options are being checked' }, waitedMs: WAIT_MS_MAX });
  expect((await render('a', 'b', 'c')).waitedMs).toBe(0);
  await vi.runAllTimersAsync();
  expect([judge('a', 'b', 'c'), state.changes]).toEqual([{}, 2]);
});

it('checks a failure again later, and a success only on suspicion', async () => {
  const { state, checker, judge, render } = create('a');
  await render('a', 'b');
  const recheck = async (isSuspect: boolean) => {
    checker.recheck(isSuspect);
    await vi.runAllTimersAsync();
    return judge('a', 'b');
  };
  state.bad = ['b'];
  expect(await recheck(false)).toEqual({ a: 'rejected' });
  await vi.advanceTimersByTimeAsync(RECHECK_MS);
  expect(await recheck(false)).toEqual({});
  state.error = new Error('timed out');
  expect(await recheck(true)).toEqual({});
  state.error = undefined;
  expect([await recheck(true), state.changes]).toEqual([{ b: 'rejected' }, 2]);
});

it('refuses a new combination if its check reaches no verdict', async () => {
  const { state, render } = create();
  state.error = new Error('timed out');
  expect((await render('a')).refused).toEqual({ a: 'cannot check its options: timed out' });
});

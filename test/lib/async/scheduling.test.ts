import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Notifier } from '../../../lib/async/notifier.ts';
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

describe('Notifier', () => {
  it('resolves a wait on the first notification that satisfies its condition', async () => {
    const notifier = new Notifier();
    let count = 0;
    const seen = notifier.waitUntil(() => count >= 2, { timeoutMs: 100 }).then(() => count);
    while (count < 3) {
      count++;
      notifier.notify();
      await vi.advanceTimersByTimeAsync(1);
    }
    expect(await seen).toBe(2);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('resolves a wait on timeout or abort, and removes the waiter', async () => {
    const notifier = new Notifier();
    const stop = new AbortController();
    const isDone = vi.fn(() => false);
    const waits = [notifier.waitUntil(isDone, { timeoutMs: 100 }), notifier.waitUntil(isDone, { signal: stop.signal })];
    stop.abort();
    await vi.advanceTimersByTimeAsync(100);
    await Promise.all([...waits, notifier.next({ signal: stop.signal })]);
    isDone.mockClear();
    notifier.notify();
    expect(isDone).not.toHaveBeenCalled();
  });
});

describe('ScheduledTask', () => {
  function createSlowTask() {
    const ends: (() => void)[] = [];
    return { ends, task: new ScheduledTask(() => new Promise((resolve) => ends.push(resolve))) };
  }

  it('runs once, at the earliest requested time', async () => {
    const run = vi.fn();
    const task = new ScheduledTask(run);
    for (const delayMs of [300, 100, 200]) task.runIn(delayMs);
    await vi.advanceTimersByTimeAsync(99);
    expect(run).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(1);
    expect(run).toHaveBeenCalledOnce();
    expect(vi.getTimerCount()).toBe(0);
  });

  it('coalesces requests made during a run into a single follow-up run', async () => {
    const { ends, task } = createSlowTask();
    for (let request = 0; request < 3; request++) task.runNow();
    expect(ends).toHaveLength(1);
    for (const run of [0, 1]) {
      ends[run]!();
      await vi.advanceTimersByTimeAsync(1);
      expect(ends).toHaveLength(2);
    }
  });

  it('waits for the current run on close, and cancels pending runs', async () => {
    const { ends, task } = createSlowTask();
    task.runNow();
    task.runIn(100);
    task.runNow();
    const onClosed = vi.fn();
    const closed = task.close().then(onClosed);
    await vi.advanceTimersByTimeAsync(100);
    expect(onClosed).not.toHaveBeenCalled();
    ends[0]!();
    await closed;
    expect(ends).toHaveLength(1);
  });
});

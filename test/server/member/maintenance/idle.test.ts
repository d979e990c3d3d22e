import { beforeEach, describe, expect, it } from 'vitest';
import { IDLE_TURN_MS, IdleScheduler } from '../../../../server/member/maintenance/idle.ts';

let nowMs: number;
let immediates: (() => void)[];
let timers: { task: () => void; ms: number }[];
let scheduler: IdleScheduler;

beforeEach(() => {
  nowMs = 0;
  immediates = [];
  timers = [];
  scheduler = new IdleScheduler({
    nowMs: () => nowMs,
    scheduleImmediate: (task) => void immediates.push(task),
    scheduleAfter: (task, ms) => void timers.push({ task, ms }),
  });
});

/**
 * Schedules work that takes `workMs` while other tasks take `othersMs`. Returns whether the work ran without a pause.
 */
function runSlice(workMs: number, othersMs: number): boolean {
  let ran = false;
  scheduler.schedule(() => {
    ran = true;
    nowMs += workMs;
  });
  nowMs += othersMs;
  immediates.shift()!();
  return ran;
}

describe('IdleScheduler', () => {
  it('continues immediately while the event loop is otherwise idle', () => {
    for (let i = 0; i < 10; i++) expect(runSlice(5, IDLE_TURN_MS / 2)).toBe(true);
    expect(timers).toEqual([]);
  });

  it('pauses for as long as the work took if other tasks ran in the meantime', () => {
    expect(runSlice(5, 1)).toBe(true);
    expect(runSlice(5, 1)).toBe(false);
    expect(timers.map(({ ms }) => ms)).toEqual([5]);
    timers[0]!.task();
    expect(nowMs).toBe(12);
    expect(runSlice(5, 1)).toBe(false);
  });

  it('accumulates pauses that are too short for a timer', () => {
    expect([0, 0, 0].map(() => runSlice(0.4, 1))).toEqual([true, true, true]);
    expect(runSlice(0.4, 1)).toBe(false);
    expect(timers[0]!.ms).toBeCloseTo(1.2);
  });

  it('does not pause after an iteration with no other tasks', () => {
    runSlice(0.9, 1);
    expect(runSlice(0.9, 0)).toBe(true);
    expect(runSlice(0.9, 1)).toBe(true);
  });

  it('starts delayed work only after the delay', () => {
    let runs = 0;
    scheduler.schedule(() => runs++, 30);
    expect([immediates.length, timers.map(({ ms }) => ms)]).toEqual([0, [30]]);
    timers[0]!.task();
    immediates.shift()!();
    expect(runs).toBe(1);
  });

  it('runs all scheduled work in order', () => {
    const order: number[] = [];
    scheduler.schedule(() => {
      order.push(1);
      scheduler.schedule(() => order.push(3));
    });
    scheduler.schedule(() => order.push(2));
    for (let task = immediates.shift(); task !== undefined; task = immediates.shift()) task();
    expect(order).toEqual([1, 2, 3]);
  });
});

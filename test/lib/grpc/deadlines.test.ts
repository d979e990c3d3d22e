import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { DEADLINE_TICK_MS, DeadlineEntry, DeadlineWheel, parseTimeout } from '../../../lib/grpc/server/deadlines.ts';
import { scaleRuns } from '../../support/tier.ts';

class Alarm extends DeadlineEntry {
  firedAtMs: number | undefined;
  onFire: () => void = () => {};

  expire(): void {
    expect(this.firedAtMs).toBeUndefined();
    this.firedAtMs = performance.now();
    this.onFire();
  }
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
});
afterEach(() => {
  vi.useRealTimers();
});

describe('DeadlineWheel', () => {
  it('never expire early, expire at most two ticks late, and never expire once cleared', async () => {
    await fc.assert(
      fc.property(
        fc.array(
          fc.record({
            startMs: fc.nat({ max: 30_000 }),
            afterMs: fc.oneof(fc.nat({ max: 100 }), fc.nat({ max: 60_000 })),
            clearMs: fc.option(fc.nat({ max: 60_000 }), { nil: undefined }),
          }),
          { maxLength: 30 },
        ),
        (plans) => {
          const deadlines = new DeadlineWheel();
          const originMs = performance.now();
          const steps: [number, () => void][] = [];
          const alarms = plans.map((plan) => {
            const alarm = new Alarm();
            steps.push([plan.startMs, () => deadlines.set(alarm, plan.afterMs)]);
            if (plan.clearMs !== undefined) steps.push([plan.startMs + plan.clearMs, () => deadlines.clear(alarm)]);
            return alarm;
          });
          steps.sort((a, b) => a[0] - b[0]);
          for (const [atMs, act] of steps) {
            vi.advanceTimersByTime(atMs - (performance.now() - originMs));
            act();
          }
          vi.advanceTimersByTime(70_000);
          plans.forEach((plan, i) => {
            const due = originMs + plan.startMs + plan.afterMs;
            const firedAtMs = alarms[i]!.firedAtMs;
            const clearedMs = plan.clearMs === undefined ? undefined : originMs + plan.startMs + plan.clearMs;
            if (clearedMs !== undefined && clearedMs < due) expect(firedAtMs).toBeUndefined();
            else if (clearedMs === undefined || clearedMs >= due + 2 * DEADLINE_TICK_MS) {
              expect(firedAtMs).toBeGreaterThanOrEqual(due);
              expect(firedAtMs).toBeLessThanOrEqual(due + 2 * DEADLINE_TICK_MS);
            }
          });
          expect(deadlines.size).toBe(0);
        },
      ),
      { numRuns: scaleRuns(60) },
    );
  });

  it('allow an expiring deadline to clear or set another deadline', () => {
    const deadlines = new DeadlineWheel();
    const [first, second, third] = [new Alarm(), new Alarm(), new Alarm()] as const;
    deadlines.set(first, 100);
    deadlines.set(second, 100);
    const other = (alarm: Alarm) => (alarm === first ? second : first);
    for (const alarm of [first, second]) {
      alarm.onFire = () => {
        deadlines.clear(other(alarm));
        deadlines.set(third, 0);
      };
    }
    vi.advanceTimersByTime(1_000);
    expect([first.firedAtMs, second.firedAtMs].filter((ms) => ms === undefined)).toHaveLength(1);
    expect(third.firedAtMs).toBeDefined();
  });

  it('stop the timer when no deadlines remain, and restart it on demand', () => {
    const deadlines = new DeadlineWheel();
    deadlines.set(new Alarm(), 10);
    vi.advanceTimersByTime(100);
    expect(vi.getTimerCount()).toBe(1);
    vi.advanceTimersByTime(5_000);
    expect(vi.getTimerCount()).toBe(0);
    const alarm = new Alarm();
    deadlines.set(alarm, 10);
    vi.advanceTimersByTime(60);
    expect(alarm.firedAtMs).toBeDefined();
    vi.advanceTimersByTime(5_000);
  });

  it('expire all overdue deadlines after the event loop was blocked', () => {
    const deadlines = new DeadlineWheel();
    const alarms = Array.from({ length: 100 }, (_, i) => {
      const alarm = new Alarm();
      deadlines.set(alarm, i * 500);
      return alarm;
    });
    const real = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => real() + 60_000);
    vi.advanceTimersByTime(DEADLINE_TICK_MS);
    expect(alarms.every((alarm) => alarm.firedAtMs !== undefined)).toBe(true);
    vi.restoreAllMocks();
  });
});

describe('parseTimeout', () => {
  it('converts every unit to milliseconds', () => {
    expect(['2H', '3M', '4S', '5m', '6u', '7n', '99999999H'].map(parseTimeout)).toEqual([
      7_200_000,
      180_000,
      4_000,
      5,
      0.006,
      7e-6,
      99_999_999 * 3_600_000,
    ]);
  });

  it('describes why a value is invalid', () => {
    expect(parseTimeout('')).toContain('too short');
    expect(parseTimeout('1234567890')).toContain('too long');
    expect(parseTimeout('1s')).toContain('unit is not recognized');
    expect(parseTimeout('1h')).toContain('unit is not recognized');
    expect(parseTimeout('x1S')).toContain('invalid syntax');
  });
});

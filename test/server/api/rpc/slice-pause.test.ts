import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { PAUSE_MS, RUN_MS, SlicePause } from '../../../../server/api/rpc/slice-pause.ts';

describe('the pause between slices of a long response', () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setImmediate', 'setTimeout', 'performance'] });
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  function createFixture() {
    const machine = { appliedIndex: 7 };
    const answers = { count: 40 };
    const pause = new SlicePause({ machine, answers } as never);
    const pauses = (sliceMs = RUN_MS) => {
      vi.advanceTimersByTime(sliceMs);
      let ran = false;
      pause.schedule(() => {
        ran = true;
      });
      vi.advanceTimersByTime(0);
      if (ran) return false;
      vi.advanceTimersByTime(PAUSE_MS);
      expect(ran).toBe(true);
      return true;
    };
    return { machine, answers, waits: pauses };
  }

  it('is skipped if there are no other requests', () => {
    const { waits } = createFixture();
    expect([waits(), waits(), waits()]).toEqual([false, false, false]);
  });

  it('occurs after another request was served or after a write through another member', () => {
    const { machine, answers, waits } = createFixture();
    answers.count++;
    expect(waits()).toBe(true);
    vi.advanceTimersByTime(50);
    expect(waits()).toBe(false);
    machine.appliedIndex++;
    expect(waits()).toBe(true);
  });

  it('occurs only once the slices since the previous pause have run long enough', () => {
    const { answers, waits } = createFixture();
    answers.count++;
    expect([1, 2, 3, 4].map(() => waits(RUN_MS / 2))).toEqual([false, true, false, true]);
  });

  it('continues while requests arrive every few milliseconds, and ends after the last one', () => {
    const { answers, waits } = createFixture();
    for (let request = 0; request < 10; request++) {
      answers.count++;
      expect([waits(), waits(), waits(), waits()]).toEqual([true, true, true, true]);
    }
    vi.advanceTimersByTime(50);
    expect([waits(), waits()]).toEqual([false, false]);
  });
});

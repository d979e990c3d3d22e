import { vi } from 'vitest';

/** Enough for the longest promise chain between two timers. */
const MICROTASK_TURNS = 20;

/**
 * Advances fake timers and settles promises after each timer. Unlike `advanceTimersByTimeAsync`, it never yields to the
 * event loop, where a loop left over from another test file could pick up the fake timers and spin.
 */
export async function advanceTime(ms: number): Promise<void> {
  const state = { isOver: false };
  setTimeout(() => {
    state.isOver = true;
  }, ms);
  for (;;) {
    for (let turn = 0; turn < MICROTASK_TURNS; turn++) await Promise.resolve();
    if (state.isOver) return;
    vi.advanceTimersToNextTimer();
  }
}

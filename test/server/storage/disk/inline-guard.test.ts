import { describe, expect, it } from 'vitest';
import {
  CREDIT_MILLISECONDS_MAX,
  INLINE_BYTES_MAX,
  INLINE_MILLISECONDS_MAX,
  InlineWriteGuard,
  PAUSE_WRITES_MAX,
  PAUSE_WRITES_MIN,
  RECOVERY_WRITES,
} from '../../../../server/storage/disk/inline-guard.ts';

const FAST_MS = INLINE_MILLISECONDS_MAX;
const SLOW_MS = INLINE_MILLISECONDS_MAX + 0.001;

/** Counts the writes that the guard rejects before it allows one. */
function countRejectedWrites(guard: InlineWriteGuard): number {
  let writes = 0;
  while (!guard.allows(100)) writes++;
  return writes;
}

describe('InlineWriteGuard', () => {
  it('allows small writes while the disk is fast', () => {
    const guard = new InlineWriteGuard();
    for (let i = 0; i < 1000; i++) {
      expect(guard.allows(INLINE_BYTES_MAX)).toBe(true);
      guard.recordDuration(FAST_MS);
    }
    expect(guard.allows(INLINE_BYTES_MAX + 1)).toBe(false);
  });

  it('tolerates a slow write after fast ones, up to a limit', () => {
    const guard = new InlineWriteGuard();
    const measurePauseAfter = (milliseconds: number) => {
      for (let i = 0; i < 100; i++) guard.recordDuration(FAST_MS / 2);
      guard.recordDuration(milliseconds);
      return countRejectedWrites(guard);
    };
    expect(measurePauseAfter(FAST_MS + CREDIT_MILLISECONDS_MAX)).toBe(0);
    expect(measurePauseAfter(SLOW_MS + CREDIT_MILLISECONDS_MAX)).toBe(PAUSE_WRITES_MIN);
  });

  it('backs off exponentially after each slow write, up to a limit, and then retries', () => {
    const guard = new InlineWriteGuard();
    const pauses: number[] = [];
    for (let i = 0; i < 12; i++) {
      expect(guard.allows(100) || i > 0).toBe(true);
      guard.recordDuration(SLOW_MS);
      pauses.push(countRejectedWrites(guard));
    }
    expect(pauses.slice(0, 4)).toEqual([
      PAUSE_WRITES_MIN,
      PAUSE_WRITES_MIN * 2,
      PAUSE_WRITES_MIN * 4,
      PAUSE_WRITES_MIN * 8,
    ]);
    expect(pauses.slice(-3)).toEqual([PAUSE_WRITES_MAX, PAUSE_WRITES_MAX, PAUSE_WRITES_MAX]);
  });

  it('gradually shortens the backoff once the disk is fast again', () => {
    const guard = new InlineWriteGuard();
    for (let i = 0; i < 3; i++) {
      guard.recordDuration(SLOW_MS);
      countRejectedWrites(guard);
    }
    for (let i = 0; i < RECOVERY_WRITES; i++) guard.recordDuration(FAST_MS);
    guard.recordDuration(SLOW_MS);
    expect(countRejectedWrites(guard)).toBe(PAUSE_WRITES_MIN * 4);
    for (let i = 0; i < RECOVERY_WRITES * 20; i++) guard.recordDuration(FAST_MS);
    guard.recordDuration(SLOW_MS);
    expect(countRejectedWrites(guard)).toBe(PAUSE_WRITES_MIN);
  });
});

import { getEventListeners } from 'node:events';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { withTimeout } from '../../../lib/async/wait.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

describe('withTimeout', () => {
  const pending = new Promise<never>(() => {});

  it.each([
    ['the work resolves', () => Promise.resolve(1), () => {}, 1],
    ['the work rejects', () => Promise.reject(new Error('failed')), () => {}, 'failed'],
    ['the time is up', () => pending, () => vi.advanceTimersByTime(100), undefined],
    ['the signal fires', () => pending, (controller: AbortController) => controller.abort(), undefined],
  ])('leaves no timer or listener behind when %s', async (_name, start, finish, expected) => {
    const controller = new AbortController();
    const result = withTimeout(start(), 100, controller.signal).catch((error: Error) => error.message);
    finish(controller);
    expect(await result).toBe(expected);
    expect([vi.getTimerCount(), getEventListeners(controller.signal, 'abort').length]).toEqual([0, 0]);
  });

  it('prefers a finished result to a signal that has already fired', async () => {
    expect(await withTimeout(Promise.resolve(1), 100, AbortSignal.abort())).toBe(1);
    expect(await withTimeout(pending, 100, AbortSignal.abort())).toBeUndefined();
  });
});

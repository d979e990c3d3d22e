import { afterEach, expect, it, vi } from 'vitest';
import { ADDITION_INTERVAL_MS, ChangePacer } from '../../confd/services/change-pacer.ts';

afterEach(() => void vi.useRealTimers());

it('batches a burst of additions, and passes on a removal at once', () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  const notified: (readonly string[])[] = [];
  const pacer = new ChangePacer((names) => notified.push(names));
  for (let i = 0; i < 100; i++) {
    pacer.add(['web'], false);
    vi.advanceTimersByTime(ADDITION_INTERVAL_MS / 50);
  }
  expect(notified).toEqual([['web'], ['web'], ['web']]);
  pacer.add(['api'], false);
  expect(pacer.isPending('api')).toBe(true);
  pacer.add(['web'], true);
  expect(notified.slice(3)).toEqual([['api', 'web']]);
  expect(vi.getTimerCount()).toBe(0);
});

import { afterEach, expect, it, vi } from 'vitest';
import { ADDITION_INTERVAL_MS, ChangeThrottler } from '../../../confd/services/change-pacer.ts';

afterEach(() => void vi.useRealTimers());

it('batches a burst of additions but forwards a removal immediately', () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  const notified: (readonly string[])[] = [];
  const pacer = new ChangeThrottler((names) => notified.push(names));
  for (let i = 0; i < 100; i++) {
    pacer.add(['web'], false);
    vi.advanceTimersByTime(ADDITION_INTERVAL_MS / 50);
  }
  expect(notified).toEqual([['web'], ['web'], ['web']]);
  pacer.add(['api'], false);
  expect(pacer.listPending()).toContain('api');
  pacer.add(['web'], true);
  expect(notified.slice(3)).toEqual([['api', 'web']]);
  expect(vi.getTimerCount()).toBe(0);
});

it('does not delay an addition after a change that is invisible to templates', () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  const pacer = new ChangeThrottler(() => {});
  pacer.add(['web'], false);
  pacer.add(['web'], false, false);
  vi.advanceTimersByTime(ADDITION_INTERVAL_MS);
  pacer.add(['api'], false);
  expect(pacer.listPending()).toEqual([]);
  pacer.add(['db'], false);
  pacer.add(['web'], false, false);
  vi.advanceTimersByTime(ADDITION_INTERVAL_MS);
  pacer.add(['api'], false);
  expect(pacer.listPending()).toContain('api');
});

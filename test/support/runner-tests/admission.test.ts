import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Admission } from '../runner/admission.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function enterAll(names: string) {
  const host = { idleShare: 0 };
  const admission = new Admission(2, () => host.idleShare);
  const started: string[] = [];
  const leave = Object.fromEntries([...names].map((name) => [name, admission.enter(() => started.push(name))]));
  return { host, started, leave };
}

it('runs the minimum number of files on busy cores, in order', () => {
  const { started, leave } = enterAll('abcd');
  vi.advanceTimersByTime(60_000);
  expect(started).toEqual(['a', 'b']);
  leave.b!();
  expect(started).toEqual(['a', 'b', 'c']);
});

it('starts one extra file per idle sample, and does not replace it once the cores are busy', () => {
  const { host, started, leave } = enterAll('abcde');
  host.idleShare = 1;
  vi.advanceTimersToNextTimer();
  expect(started).toEqual(['a', 'b', 'c']);
  host.idleShare = 0;
  leave.a!();
  vi.advanceTimersByTime(60_000);
  expect(started).toEqual(['a', 'b', 'c']);
  leave.c!();
  expect(started).toEqual(['a', 'b', 'c', 'd']);
});

it('never starts a canceled file, and leaves no timer behind', () => {
  const { started, leave } = enterAll('abc');
  leave.c!();
  leave.a!();
  expect(started).toEqual(['a', 'b']);
  expect(vi.getTimerCount()).toBe(0);
});

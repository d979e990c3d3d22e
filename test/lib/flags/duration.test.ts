import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { sleep } from '../../../lib/async/wait.ts';
import { parseDuration, parseGoDuration } from '../../../lib/flags/duration.ts';

describe('Go duration strings', () => {
  it.each([
    ['5s', 5_000],
    ['1m30s', 90_000],
    ['1.5h', 5_400_000],
    ['500ms', 500],
    ['1.s', 1_000],
    ['250us', 0.25],
    ['250µs', 0.25],
    ['0', 0],
    ['5', undefined],
    ['', undefined],
    ['s', undefined],
    ['1d', undefined],
    ['-1s', undefined],
    ['1s 2ms', undefined],
  ])('parses %j as %s milliseconds', (text, ms) => expect(parseGoDuration(text)).toBe(ms));
});

describe('durations in settings', () => {
  it.each([
    ['300ms', undefined, 300],
    ['1m30s', undefined, 90_000],
    ['1d12h', undefined, 129_600_000],
    ['10 s', undefined, 10_000],
    ['5', undefined, undefined],
    ['5', 'ms', 5],
    ['5', 's', 5_000],
    [5, 's', 5_000],
    ['1.5', 's', 1_500],
    ['1.5', 'ms', undefined],
    ['', 's', undefined],
    ['s', 's', undefined],
    ['-1s', 's', undefined],
    [-1, 's', undefined],
  ] as const)('parses %j with default unit %s as %s milliseconds', (value, unit, ms) => {
    expect(parseDuration(value, unit)).toBe(ms);
  });
});

it('sleeps for longer than the maximum setTimeout delay', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const ms = parseDuration('30d')!;
  const onWake = vi.fn();
  void sleep(ms).then(onWake);
  vi.advanceTimersByTime(ms - 1);
  await Promise.resolve();
  expect(onWake).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  await Promise.resolve();
  expect(onWake).toHaveBeenCalled();
});

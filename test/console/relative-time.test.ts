import { afterEach, expect, it } from 'vitest';

/** Browser modules are imported dynamically because their types are not available to the tests. */
const importModule = (name: string) => import(`../../console/text/${name}.ts`);
const [{ language }, { formatDayOrTime: day, formatDayAndTime: when }] = await Promise.all(
  ['text', 'relative-time'].map(importModule),
);

afterEach(() => {
  language.value = 'en';
});

it('formats past times in a human-friendly way', () => {
  const now = new Date(2026, 2, 10, 9, 5);
  const at = (year: number, month: number, date: number, hours: number, minutes: number) =>
    new Date(year, month, date, hours, minutes).getTime();
  const timestamps = [at(2026, 2, 10, 7, 16), at(2026, 2, 9, 23, 4), at(2026, 2, 2, 9, 30), at(2025, 11, 31, 0, 0)];
  expect(timestamps.map((ms) => when(ms, now))).toEqual([
    '07:16',
    'yesterday 23:04',
    '2 March 09:30',
    '31 Dec 2025 00:00',
  ]);
  expect(timestamps.map((ms) => day(ms, now))).toEqual(['07:16', 'yesterday', '2 March', '31 Dec 2025']);
  language.value = 'zh-CN';
  expect(when(timestamps[1], now)).toBe('昨天 23:04');
});

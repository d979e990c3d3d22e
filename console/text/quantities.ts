/** Formats sizes, durations and short times. The first screen needs none of these, so they are not in text.ts. */
import { formatNumber, formatTime, language, pluralize, t } from './text.ts';

const UNITS = ['B', 'KB', 'MB', 'GB', 'TB'];

export function formatSize(bytes: number): string {
  const power = bytes < 1000 ? 0 : Math.min(Math.floor(Math.log10(bytes) / 3), UNITS.length - 1);
  const value = bytes / 1000 ** power;
  return `${formatNumber(value, { maximumFractionDigits: power > 0 && value < 10 ? 1 : 0 })} ${UNITS[power]}`;
}

const PERIODS = [
  [86_400, 'd'],
  [3600, 'h'],
  [60, 'min'],
  [1, 's'],
] as const;

/** Uses only the largest unit: `18 d`, `6 min`. */
export function formatDuration(seconds: number): string {
  const [length, unit] = PERIODS.find(([each]) => seconds >= each) ?? [1, 's'];
  return `${formatNumber(Math.floor(seconds / length))} ${t(unit)}`;
}

/** Formats a duration using a single unit. */
export function formatTimeSpan(ms: number): string {
  const seconds = Math.round(ms / 1000);
  if (seconds < 100) return pluralize(seconds, '{n} second', '{n} seconds');
  const minutes = Math.round(seconds / 60);
  return minutes < 100
    ? pluralize(minutes, '{n} minute', '{n} minutes')
    : pluralize(Math.round(minutes / 60), '{n} hour', '{n} hours');
}

/** Formats the time without seconds. */
export function formatClockTime(ms: number): string {
  return new Date(ms).toLocaleTimeString(language.value, { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });
}

/** Formats the time for today's timestamps, and the date otherwise. */
export function formatIsoTimeOrDate(iso: string): string {
  const date = new Date(iso);
  if (date.toDateString() === new Date().toDateString()) return formatTime(date.getTime());
  return date.toLocaleDateString(language.value, { day: 'numeric', month: 'short' });
}

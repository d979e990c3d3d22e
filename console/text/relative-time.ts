/** Formats past timestamps in a human-friendly way: `07:16`, `yesterday 11:04`, `9 March 16:20`. */
import { language } from './text.ts';

const TIME_FORMAT_OPTIONS = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' } as const;

/** English uses day-first dates (`9 March`) to match the surrounding text. */
const getLocale = () => (language.value === 'en' ? 'en-GB' : language.value);
const toDayNumber = (date: Date) => Math.floor((date.getTime() - date.getTimezoneOffset() * 60_000) / 86_400_000);

/** Returns an empty string for today. */
function formatDay(date: Date, now: Date): string {
  const days = toDayNumber(now) - toDayNumber(date);
  if (days === 0) return '';
  if (days === 1) return new Intl.RelativeTimeFormat(language.value, { numeric: 'auto' }).format(-1, 'day');
  const isThisYear = date.getFullYear() === now.getFullYear();
  return date.toLocaleDateString(getLocale(), {
    day: 'numeric',
    month: isThisYear ? 'long' : 'short',
    ...(isThisYear ? {} : { year: 'numeric' }),
  });
}

/** Formats the day and the time of day. */
export function formatDayAndTime(ms: number, now: Date = new Date()): string {
  const date = new Date(ms);
  return `${formatDay(date, now)} ${date.toLocaleTimeString(getLocale(), TIME_FORMAT_OPTIONS)}`.trim();
}

/** Formats the time for today's timestamps, and the day otherwise. */
export function formatDayOrTime(ms: number, now: Date = new Date()): string {
  const date = new Date(ms);
  return formatDay(date, now) || date.toLocaleTimeString(getLocale(), TIME_FORMAT_OPTIONS);
}

/**
 * Parses and formats times, both in human-friendly local forms (`yesterday 18:00`, `2h ago`) and in exact forms for
 * scripts.
 */

export interface ParsedTime {
  readonly time: Date;
  /**
   * Whether the input is independent of the local time zone and the current time: a date with a time zone, or
   * `@SECONDS`.
   */
  readonly exact: boolean;
}

export const TIME_EXAMPLES = '"18:00", "yesterday 18:00", "2h ago", 2026-12-24T18:00:00Z or @SECONDS';

const UNIT_MS = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;
const RELATIVE_TIME_PART = String.raw`(\d+(?:\.\d+)?)\s*(s|m|h|d|w|secs?|seconds?|mins?|minutes?|hours?|days?|weeks?)`;
const RELATIVE_TIME_PATTERN = new RegExp(`^(?:${RELATIVE_TIME_PART}\\s*)+(?:ago)?$`);
const DATE_PATTERN =
  /^(\d{4})-(\d\d)-(\d\d)(?:[t ](\d\d):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?\s*(z|[+-]\d\d:?\d\d)?)?$/;
const TIME_OF_DAY_PATTERN = /^(?:([a-z]+)\s+)?(?:at\s+)?(\d{1,2})(?::(\d\d)(?::(\d\d))?)?\s*(am|pm)?$/;
const WEEKDAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday'];
const HOURS_PER_DAY = 24;

/** Returns undefined if `text` is not a valid time. */
export function parseTime(text: string, now = new Date()): ParsedTime | undefined {
  const words = text.trim().toLowerCase().replace(/\s+/g, ' ');
  const seconds = /^@(\d{1,11}(?:\.\d{1,9})?)$/.exec(words);
  if (seconds !== null) return { time: new Date(Math.floor(Number(seconds[1]) * 1_000)), exact: true };
  if (words === 'now') return { time: now, exact: false };
  const time = RELATIVE_TIME_PATTERN.test(words)
    ? parseRelativeTime(words, now)
    : (parseDate(words) ?? parseTimeOfDay(words, now));
  return time === undefined ? undefined : { time, exact: DATE_PATTERN.exec(words)?.[8] !== undefined };
}

function parseRelativeTime(words: string, now: Date): Date {
  let ms = 0;
  for (const [, count, unit] of words.matchAll(new RegExp(RELATIVE_TIME_PART, 'g'))) {
    ms += Number(count) * UNIT_MS[unit![0] as keyof typeof UNIT_MS];
  }
  return new Date(now.getTime() - ms);
}

/** Parses a date with an optional time and time zone. */
function parseDate(words: string): Date | undefined {
  const found = DATE_PATTERN.exec(words);
  if (found === null) return undefined;
  const [year, month, day, hour, minute, second] = found
    .slice(1, 7)
    .map((part: string | undefined) => Number(part ?? 0));
  const ms = Math.floor(Number(`0.${found[7] ?? '0'}`) * 1_000);
  const [y, m, d] = [year!, month! - 1, day!];
  const zone = found[8];
  const local = zone === undefined;
  const time = local
    ? new Date(y, m, d, hour, minute, second, ms)
    : new Date(Date.UTC(y, m, d, hour, minute, second, ms));
  const isValid =
    (local ? time.getDate() : time.getUTCDate()) === d && hour! < HOURS_PER_DAY && minute! < 60 && second! < 60;
  if (!isValid) return undefined;
  if (local || zone === 'z') return time;
  const [, sign, hours, minutes] = /^([+-])(\d\d):?(\d\d)$/.exec(zone)!;
  const offset = (Number(hours) * 60 + Number(minutes)) * 60_000;
  return new Date(time.getTime() - (sign === '+' ? offset : -offset));
}

/**
 * Parses `18:00`, `6pm`, `yesterday 18:00` or `monday 18:00`. Without a day, returns the most recent occurrence of that
 * time.
 */
function parseTimeOfDay(words: string, now: Date): Date | undefined {
  const found = TIME_OF_DAY_PATTERN.exec(words);
  if (found === null) return undefined;
  const [, day, hourText, minute, second = '0', meridiem] = found;
  // A bare number such as "18" is ambiguous.
  if (minute === undefined && meridiem === undefined) return undefined;
  let hour = Number(hourText);
  if (meridiem !== undefined) {
    if (hour < 1 || hour > 12) return undefined;
    hour = (hour % 12) + (meridiem === 'pm' ? 12 : 0);
  }
  if (hour >= HOURS_PER_DAY || Number(minute ?? 0) > 59 || Number(second) > 59) return undefined;
  const daysAgo = (daysBack: number) =>
    new Date(now.getFullYear(), now.getMonth(), now.getDate() - daysBack, hour, Number(minute ?? 0), Number(second));
  if (day === undefined) return daysAgo(0) > now ? daysAgo(1) : daysAgo(0);
  if (day === 'today') return daysAgo(0);
  if (day === 'yesterday') return daysAgo(1);
  const weekday = WEEKDAYS.findIndex((name) => name === day || name.slice(0, 3) === day);
  if (weekday < 0) return undefined;
  const back = (now.getDay() - weekday + 7) % 7;
  return daysAgo(back) > now ? daysAgo(back + 7) : daysAgo(back);
}

const padTwoDigits = (value: number): string => String(value).padStart(2, '0');
const formatTimeOfDay = (time: Date): string =>
  [time.getHours(), time.getMinutes(), time.getSeconds()].map(padTwoDigits).join(':');
const formatDate = (time: Date): string =>
  [time.getFullYear(), padTwoDigits(time.getMonth() + 1), padTwoDigits(time.getDate())].join('-');

/** Formats a time as `2026-12-24 18:00:00 +01:00`. */
export function formatLongTime(time: Date): string {
  const offset = -time.getTimezoneOffset();
  const [hours, minutes] = [Math.floor(Math.abs(offset) / 60), Math.abs(offset) % 60];
  return `${formatDate(time)} ${formatTimeOfDay(time)} ${offset < 0 ? '-' : '+'}${padTwoDigits(hours)}:${padTwoDigits(minutes)}`;
}

/** Formats a time in the shortest unambiguous form that parseTime accepts. */
export function formatShortTime(time: Date, now = new Date()): string {
  const yesterday = new Date(now.getFullYear(), now.getMonth(), now.getDate() - 1);
  if (formatDate(time) === formatDate(now)) return formatTimeOfDay(time);
  return `${formatDate(time) === formatDate(yesterday) ? 'yesterday' : formatDate(time)} ${formatTimeOfDay(time)}`;
}

/**
 * Parses and formats times, both in human-friendly local forms (`yesterday 18:00`, `2h ago`) and in exact forms for
 * scripts.
 */

export interface Moment {
  readonly time: Date;
  /**
   * Whether the input is independent of the local time zone and the current time: a date with a time zone, or
   * `@SECONDS`.
   */
  readonly exact: boolean;
}

export const TIME_FORMS = '"18:00", "yesterday 18:00", "2h ago", 2026-12-24T18:00:00Z or @SECONDS';

const UNIT_MS = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;
const AGO_PART = String.raw`(\d+(?:\.\d+)?)\s*(s|m|h|d|w|secs?|seconds?|mins?|minutes?|hours?|days?|weeks?)`;
const AGO = new RegExp(`^(?:${AGO_PART}\\s*)+(?:ago)?$`);
const DATE = /^(\d{4})-(\d\d)-(\d\d)(?:[t ](\d\d):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?\s*(z|[+-]\d\d:?\d\d)?)?$/;
const CLOCK = /^(?:([a-z]+)\s+)?(?:at\s+)?(\d{1,2})(?::(\d\d)(?::(\d\d))?)?\s*(am|pm)?$/;
const DAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday'];
const HOURS_A_DAY = 24;

/** Returns undefined if `text` is not a valid time. */
export function parseTime(text: string, now = new Date()): Moment | undefined {
  const words = text.trim().toLowerCase().replace(/\s+/g, ' ');
  const seconds = /^@(\d{1,11}(?:\.\d{1,9})?)$/.exec(words);
  if (seconds !== null) return { time: new Date(Math.floor(Number(seconds[1]) * 1_000)), exact: true };
  if (words === 'now') return { time: now, exact: false };
  const time = AGO.test(words) ? ago(words, now) : (dateOf(words) ?? clockOf(words, now));
  return time === undefined ? undefined : { time, exact: DATE.exec(words)?.[8] !== undefined };
}

function ago(words: string, now: Date): Date {
  let ms = 0;
  for (const [, count, unit] of words.matchAll(new RegExp(AGO_PART, 'g'))) {
    ms += Number(count) * UNIT_MS[unit![0] as keyof typeof UNIT_MS];
  }
  return new Date(now.getTime() - ms);
}

/** Parses a date with an optional time and time zone. */
function dateOf(words: string): Date | undefined {
  const found = DATE.exec(words);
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
  const isReal =
    (local ? time.getDate() : time.getUTCDate()) === d && hour! < HOURS_A_DAY && minute! < 60 && second! < 60;
  if (!isReal) return undefined;
  if (local || zone === 'z') return time;
  const [, sign, hours, minutes] = /^([+-])(\d\d):?(\d\d)$/.exec(zone)!;
  const offset = (Number(hours) * 60 + Number(minutes)) * 60_000;
  return new Date(time.getTime() - (sign === '+' ? offset : -offset));
}

/**
 * Parses `18:00`, `6pm`, `yesterday 18:00` or `monday 18:00`. Without a day, returns the most recent occurrence of that
 * time.
 */
function clockOf(words: string, now: Date): Date | undefined {
  const found = CLOCK.exec(words);
  if (found === null) return undefined;
  const [, day, hourText, minute, second = '0', half] = found;
  // A bare number such as "18" is ambiguous.
  if (minute === undefined && half === undefined) return undefined;
  let hour = Number(hourText);
  if (half !== undefined) {
    if (hour < 1 || hour > 12) return undefined;
    hour = (hour % 12) + (half === 'pm' ? 12 : 0);
  }
  if (hour >= HOURS_A_DAY || Number(minute ?? 0) > 59 || Number(second) > 59) return undefined;
  const on = (daysBack: number) =>
    new Date(now.getFullYear(), now.getMonth(), now.getDate() - daysBack, hour, Number(minute ?? 0), Number(second));
  if (day === undefined) return on(0) > now ? on(1) : on(0);
  if (day === 'today') return on(0);
  if (day === 'yesterday') return on(1);
  const weekday = DAYS.findIndex((name) => name === day || name.slice(0, 3) === day);
  if (weekday < 0) return undefined;
  const back = (now.getDay() - weekday + 7) % 7;
  return on(back) > now ? on(back + 7) : on(back);
}

const two = (value: number): string => String(value).padStart(2, '0');
const clock = (time: Date): string => [time.getHours(), time.getMinutes(), time.getSeconds()].map(two).join(':');
const date = (time: Date): string => [time.getFullYear(), two(time.getMonth() + 1), two(time.getDate())].join('-');

/** Formats a time as `2026-12-24 18:00:00 +01:00`. */
export function longTime(time: Date): string {
  const offset = -time.getTimezoneOffset();
  const [hours, minutes] = [Math.floor(Math.abs(offset) / 60), Math.abs(offset) % 60];
  return `${date(time)} ${clock(time)} ${offset < 0 ? '-' : '+'}${two(hours)}:${two(minutes)}`;
}

/** Formats a time in the shortest unambiguous form that parseTime accepts. */
export function shortTime(time: Date, now = new Date()): string {
  const yesterday = new Date(now.getFullYear(), now.getMonth(), now.getDate() - 1);
  if (date(time) === date(now)) return clock(time);
  return `${date(time) === date(yesterday) ? 'yesterday' : date(time)} ${clock(time)}`;
}

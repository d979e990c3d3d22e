/**
 * Go's time.Time, as returned by `datetime`: its string form, layouts (`2006-01-02`) and template methods. Uses local
 * time by default.
 */
import type { ByteString } from '../../core/util/bytes.ts';

export const MONTHS = 'January February March April May June July August September October November December'.split(
  ' ',
);
export const DAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ');
/** Matches any layout element. Where one element is a prefix of another, the longer one comes first. */
const LAYOUT_ELEMENT =
  /January|Jan(?![a-z])|Monday|Mon(?![a-z])|MST|002|0[1-6]|15|1|2006|2|__2|_2(?!006)|[345]|PM|pm|[-Z]07(?:0000|:00:00|00|:00)?|[.,](?:0+|9+)(?![0-9])/g;

/** Returns the time zone abbreviation, such as CET, or '' if there is none. */
function getZoneAbbreviation(date: Date): string {
  for (const locale of ['en-US', 'en-GB', 'en-AU', 'en-IN', 'en-ZA']) {
    const parts = new Intl.DateTimeFormat(locale, { timeZoneName: 'short' }).formatToParts(date);
    const name = parts.find((part) => part.type === 'timeZoneName')?.value;
    if (name !== undefined && /^[A-Z]{3,5}$/.test(name)) return name;
  }
  return '';
}

function padTwoDigits(value: number): string {
  return String(value).padStart(2, '0');
}

function formatUtcOffset(minutes: number, element: string): string {
  if (minutes === 0 && element.startsWith('Z')) return 'Z';
  const colon = element.includes(':') ? ':' : '';
  const hours = `${minutes < 0 ? '-' : '+'}${padTwoDigits(Math.trunc(Math.abs(minutes) / 60))}`;
  if (element.length === 3) return hours;
  const seconds = element.length >= 7 ? `${colon}00` : '';
  return `${hours}${colon}${padTwoDigits(Math.abs(minutes) % 60)}${seconds}`;
}

export class GoTime {
  readonly type = 'time.Time';
  readonly utc: boolean;
  readonly date: Date;
  constructor(date: Date, utc = false) {
    this.date = date;
    this.utc = utc;
  }

  /** Offset in minutes east of UTC. */
  get #utcOffsetMinutes(): number {
    return this.utc ? 0 : -this.date.getTimezoneOffset();
  }

  /** The wall-clock time, stored in a Date's UTC fields. */
  get #wallClock(): Date {
    return new Date(this.date.getTime() + this.#utcOffsetMinutes * 60_000);
  }

  toText(): ByteString {
    return this.format('2006-01-02 15:04:05.999999999 -0700 MST');
  }

  format(layout: ByteString): ByteString {
    const wall = this.#wallClock;
    return layout.replace(LAYOUT_ELEMENT, (element) => this.#formatElement(element, wall));
  }

  #formatElement(element: string, wall: Date): string {
    const hour = wall.getUTCHours();
    const formatters: Readonly<Record<string, () => string>> = {
      January: () => MONTHS[wall.getUTCMonth()]!,
      Jan: () => MONTHS[wall.getUTCMonth()]!.slice(0, 3),
      '1': () => String(wall.getUTCMonth() + 1),
      '01': () => padTwoDigits(wall.getUTCMonth() + 1),
      Monday: () => DAYS[wall.getUTCDay()]!,
      Mon: () => DAYS[wall.getUTCDay()]!.slice(0, 3),
      '2': () => String(wall.getUTCDate()),
      _2: () => String(wall.getUTCDate()).padStart(2),
      '02': () => padTwoDigits(wall.getUTCDate()),
      '002': () => String(this.yearDay()).padStart(3, '0'),
      __2: () => String(this.yearDay()).padStart(3),
      '15': () => padTwoDigits(hour),
      '3': () => String(hour % 12 || 12),
      '03': () => padTwoDigits(hour % 12 || 12),
      '4': () => String(wall.getUTCMinutes()),
      '04': () => padTwoDigits(wall.getUTCMinutes()),
      '5': () => String(wall.getUTCSeconds()),
      '05': () => padTwoDigits(wall.getUTCSeconds()),
      '2006': () => String(wall.getUTCFullYear()).padStart(4, '0'),
      '06': () => padTwoDigits(wall.getUTCFullYear() % 100),
      PM: () => (hour < 12 ? 'AM' : 'PM'),
      pm: () => (hour < 12 ? 'am' : 'pm'),
      MST: () => (this.utc ? 'UTC' : getZoneAbbreviation(this.date) || formatUtcOffset(this.#utcOffsetMinutes, '-07')),
    };
    const found = formatters[element];
    if (found !== undefined) return found();
    if (/^[-Z]/.test(element)) return formatUtcOffset(this.#utcOffsetMinutes, element);
    // Fractional seconds: `0` keeps trailing zeros and `9` drops them.
    const digits = `${String(wall.getUTCMilliseconds()).padStart(3, '0')}000000`.slice(0, element.length - 1);
    const fraction = element[1] === '9' ? digits.replace(/0+$/, '') : digits;
    return fraction === '' ? '' : element[0] + fraction;
  }

  yearDay(): number {
    const wall = this.#wallClock;
    return Math.floor((wall.getTime() - Date.UTC(wall.getUTCFullYear(), 0, 1)) / 86_400_000) + 1;
  }

  readWallClockField(read: (wall: Date) => number): bigint {
    return BigInt(read(this.#wallClock));
  }

  /** Adds calendar years, months and days. */
  addDate(years: number, months: number, days: number): GoTime {
    const later = new Date(this.#wallClock);
    later.setUTCFullYear(later.getUTCFullYear() + years, later.getUTCMonth() + months, later.getUTCDate() + days);
    return new GoTime(new Date(later.getTime() - this.#utcOffsetMinutes * 60_000), this.utc);
  }
}

/** The time.Time methods that templates can call. */

import type { ByteString } from '../../core/util/bytes.ts';
import type { GoMethod } from './function.ts';
import { DAYS, GoTime, MONTHS } from './time.ts';
import { GoInteger, type GoValue } from './values.ts';

function defineFieldGetter(read: (wall: Date) => number): GoMethod<GoTime> {
  return { parameters: [], run: (time) => time.readWallClockField(read) };
}

function defineUnixGetter(unitsPerMs: number): GoMethod<GoTime> {
  return {
    parameters: [],
    run: (time) => new GoInteger('int64', BigInt(Math.floor(time.date.getTime() * unitsPerMs))),
  };
}

export const timeMethods: Readonly<Record<string, GoMethod<GoTime>>> = {
  Format: { parameters: ['string'], run: (time, [layout]) => time.format(layout as ByteString) },
  String: { parameters: [], run: (time) => time.toText() },
  Unix: defineUnixGetter(0.001),
  UnixMilli: defineUnixGetter(1),
  UnixMicro: defineUnixGetter(1_000),
  UnixNano: { parameters: [], run: (time) => new GoInteger('int64', BigInt(time.date.getTime()) * 1_000_000n) },
  Year: defineFieldGetter((wall) => wall.getUTCFullYear()),
  Month: {
    parameters: [],
    run: (time) => {
      const month = time.readWallClockField((wall) => wall.getUTCMonth());
      return new GoInteger('time.Month', month + 1n, MONTHS[Number(month)]!);
    },
  },
  Day: defineFieldGetter((wall) => wall.getUTCDate()),
  Weekday: {
    parameters: [],
    run: (time) => {
      const day = time.readWallClockField((wall) => wall.getUTCDay());
      return new GoInteger('time.Weekday', day, DAYS[Number(day)]!);
    },
  },
  YearDay: { parameters: [], run: (time) => BigInt(time.yearDay()) },
  Hour: defineFieldGetter((wall) => wall.getUTCHours()),
  Minute: defineFieldGetter((wall) => wall.getUTCMinutes()),
  Second: defineFieldGetter((wall) => wall.getUTCSeconds()),
  Nanosecond: defineFieldGetter((wall) => wall.getUTCMilliseconds() * 1_000_000),
  UTC: { parameters: [], run: (time) => new GoTime(time.date, true) },
  Local: { parameters: [], run: (time) => new GoTime(time.date) },
  AddDate: {
    parameters: ['int', 'int', 'int'],
    run: (time, args) => {
      const [years = 0, months = 0, days = 0] = args.map((value: GoValue) => Number(value as bigint));
      return time.addDate(years, months, days);
    },
  },
  Add: {
    parameters: ['time.Duration'],
    run: (time, [nanoseconds]) =>
      new GoTime(new Date(time.date.getTime() + Number(nanoseconds as bigint) / 1e6), time.utc),
  },
};

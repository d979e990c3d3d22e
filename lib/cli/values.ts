/** Commander parsers for flag values. Their error messages state the expected format. */

import { InvalidArgumentError } from 'commander';
import { parseDuration } from '../flags/duration.ts';

export function createIntegerRangeParser(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || value < min || value > max) {
      throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`);
    }
    return value;
  };
}

/** Parses `50%` or `50`. */
export function parsePercentageFlag(text: string): number {
  const value = Number(text.replace(/%$/, ''));
  if (/^\d+%?$/.test(text) && value >= 1 && value <= 100) return value;
  throw new InvalidArgumentError('Expected a percentage from 1% to 100%.');
}

/** Parses a number of milliseconds or a duration string such as `2s`. Returns milliseconds. */
export function parseDurationFlag(text: string): number {
  const ms = parseDuration(text, 'ms');
  if (ms !== undefined && ms <= 3_600_000) return ms;
  throw new InvalidArgumentError('Expected milliseconds or a duration such as "500ms" or "10s", up to one hour.');
}

export function collectAttribute(text: string, previous: Record<string, string>): Record<string, string> {
  const separator = text.indexOf('=');
  if (separator < 1) throw new InvalidArgumentError('Expected key=value.');
  return { ...previous, [text.slice(0, separator).toLowerCase()]: text.slice(separator + 1) };
}

/** Wraps `read` as a flag parser that reports its errors as invalid values. */
export function toFlagParser<T>(read: (text: string) => T): (text: string) => T {
  return (text) => {
    try {
      return read(text);
    } catch (error) {
      throw new InvalidArgumentError((error as Error).message);
    }
  };
}

/** Like {@link toFlagParser}, for a repeatable flag. */
export function toRepeatableParser<T>(read: (text: string) => T): (text: string, previous: T[] | undefined) => T[] {
  const parse = toFlagParser(read);
  return (text, previous) => [...(previous ?? []), parse(text)];
}

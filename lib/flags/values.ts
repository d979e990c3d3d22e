/**
 * Flag types: bounded numbers, durations, booleans and URLs. Each parser's error message states the expected format.
 */

import { UsageError } from '../../core/util/usage-error.ts';
import { parseBoolean } from './boolean.ts';
import { parseDuration } from './duration.ts';
import type { Flag } from './table.ts';

export function text(initial: string, help: string): Flag<string> {
  return { initial, help, takes: 'STRING', parse: (value) => value };
}

/**
 * Like {@link text}, but preserves surrounding whitespace. Use it for passwords, key prefixes, and directories whose
 * names may include such whitespace.
 */
export function literal(initial: string, help: string): Flag<string> {
  return { ...text(initial, help), literal: true };
}

/** One of a fixed set of values. Case-insensitive, because etcd also accepts `--log-level DEBUG`. */
export function choice<const T extends string>(initial: T, options: readonly T[], help: string): Flag<T> {
  return {
    initial,
    help,
    takes: options.filter((option) => option !== '').join('|'),
    parse(value) {
      const found = options.find((option) => option.toLowerCase() === value.toLowerCase());
      if (found === undefined) throw new UsageError(`must be one of ${options.join(', ')}`);
      return found;
    },
  };
}

export function flag(initial: boolean, help: string): Flag<boolean> {
  return {
    initial,
    help,
    boolean: true,
    parse(value) {
      const parsed = parseBoolean(value);
      if (parsed === undefined) throw new UsageError('must be true or false');
      return parsed;
    },
  };
}

/** A comma-separated list. Defaults to empty. */
export function list(help: string): Flag<readonly string[]> {
  return {
    initial: [],
    // Insert the note before any trailing parenthetical.
    help: help.replace(/(?: \([^()]*\))?$/, ', comma-separated$&'),
    takes: 'LIST',
    parse: (value) =>
      value
        .split(',')
        .map((part) => part.trim())
        .filter((part) => part !== ''),
  };
}

/** A comma-separated list, or `*` to match anything. An empty value also matches anything. */
export function wildcardList(help: string): Flag<readonly string[]> {
  const { parse } = list('');
  return {
    initial: ['*'],
    help: `${help}, comma-separated (*: any)`,
    takes: 'LIST',
    parse(value) {
      const words = parse(value);
      return words.length === 0 || words.includes('*') ? ['*'] : words;
    },
  };
}

/** Origins as browsers send them (`https://host`, with a port only if it is not the default), or `*` for any. */
export function originList(help: string): Flag<readonly string[]> {
  const words = wildcardList(help);
  const { parse } = list('');
  const toOrigins = (sent: readonly string[]) => (sent.includes('*') ? ['*'] : sent.map(checkOrigin));
  return { ...words, initial: [], parse: (value) => toOrigins(parse(value)) };
}

/** Returns undefined if `value` is not an origin. */
export function parseOrigin(value: string): string | undefined {
  if (!/^https?:\/\/[^/?#@\s]+\/?$/.test(value) || !URL.canParse(value)) return undefined;
  return new URL(value).origin;
}

function checkOrigin(value: string): string {
  const origin = parseOrigin(value);
  if (origin === undefined) throw new UsageError(`${JSON.stringify(value)} must be http://host or https://host[:port]`);
  return origin;
}

/** An integer from `min` to `max`. */
export function integer(initial: number, min: number, max: number, help: string): Flag<number> {
  return {
    initial,
    help,
    takes: max > 2 ** 32 ? 'INTEGER' : `${min}..${max}`,
    parse(value) {
      const number = /^[+-]?\d+$/.test(value) ? Number(value) : Number.NaN;
      if (!(number >= min && number <= max)) throw new UsageError(`must be an integer from ${min} to ${max}`);
      return number;
    },
  };
}

/** Returns milliseconds. etcd's flags accept a sign. */
export function parseSignedDuration(value: string): number {
  const ms = parseDuration(value.replace(/^[+-]/, ''));
  if (ms === undefined) throw new UsageError('must be a duration such as 300ms, 5s or 1h30m');
  return value.startsWith('-') ? -ms : ms;
}

/** A duration of at least `minMs`; the value is in milliseconds. */
export function duration(initialMs: number, minMs: number, help: string): Flag<number> {
  return {
    initial: initialMs,
    help,
    takes: 'DURATION',
    duration: true,
    parse(value) {
      const ms = parseSignedDuration(value);
      if (ms < minMs) throw new UsageError(`must be at least ${minMs}ms`);
      return ms;
    },
  };
}

/** A duration where 0 or a negative value disables the feature, as in etcd. */
export function durationOrOff(initialMs: number, help: string): Flag<number> {
  const { parse, ...flag } = duration(initialMs, Number.NEGATIVE_INFINITY, help);
  return { ...flag, parse: (value) => Math.max(0, parse(value)) };
}

/** Like {@link urls}, but may be empty. */
export function optionalUrls(help: string): Flag<readonly string[]> {
  const { parse } = urls([], help);
  return { initial: [], help, takes: 'URLS', parse: (value) => (value === '' ? [] : parse(value)) };
}

/** Comma-separated URLs (see {@link checkUrl}), sorted like etcd's types.NewURLs. */
export function urls(initial: readonly string[], help: string): Flag<readonly string[]> {
  return {
    initial,
    help,
    takes: 'URLS',
    parse(value) {
      const list = value.split(',').map((part) => checkUrl(part.trim()));
      return list.sort();
    },
  };
}

/**
 * Accepts `http(s)://host:port` with no path, or `unix(s)://` followed by a socket path. Otherwise throws a UsageError.
 */
export function checkUrl(value: string): string {
  if (/^unixs?:\/\/[^\s?#]+$/.test(value)) return value;
  let url: URL;
  try {
    url = new URL(value);
  } catch {
    throw new UsageError(`${JSON.stringify(value)} is not a valid URL: use http://host:port or unix:///path`);
  }
  if (url.protocol !== 'http:' && url.protocol !== 'https:') {
    throw new UsageError(`${JSON.stringify(value)} must start with http://, https://, unix:// or unixs://`);
  }
  if (!/^https?:\/\/(?:\[[^\]]+\]|[^:/?#@]+):\d+\/?$/.test(value)) {
    throw new UsageError(`${JSON.stringify(value)} must contain only a host and port, as in http://host:port`);
  }
  return value.replace(/\/$/, '');
}

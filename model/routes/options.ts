/** The options that follow a route, apart from `:strip`. They select behavior, and never contain configuration. */
import { InvalidRecord } from '../invalid-record.ts';

export interface RouteOptions {
  readonly grpc: boolean;
  readonly https: boolean;
  readonly sticky: boolean;
  /** 0 selects the default. */
  readonly timeoutMs: number;
  /** Distinct and sorted, which is the order in which they apply. */
  readonly snippets: readonly string[];
  /** Set if an option was not understood. It may have asked for a snippet, so the route is never served. */
  readonly isInvalid: boolean;
  /** The host to which the proxy redirects, instead of forwarding. It excludes the other options. */
  readonly redirect?: string;
}

/** How long a proxy waits for an instance's response, unless the route sets `timeout`. */
export const DEFAULT_TIMEOUT_MS = 60_000;

export const NO_OPTIONS: RouteOptions = {
  grpc: false,
  https: false,
  sticky: false,
  timeoutMs: 0,
  snippets: [],
  isInvalid: false,
};

export const SNIPPET_NAME = /^[a-z\d][a-z\d_-]{0,31}$/;
export const SNIPPET_NAME_SYNTAX = '1 to 32 lowercase letters, digits, "-" and "_"';

const FLAGS = ['grpc', 'https', 'sticky'] as const;
const UNIT_MS = { h: 3_600_000, m: 60_000, s: 1_000 } as const;
const DURATION = /^(?:(\d{1,6})h)?(?:(\d{1,6})m)?(?:(\d{1,6})s)?$/;
const TIMEOUT_MS_MAX = 999_999 * UNIT_MS.s;

/** Returns undefined if there are no words. */
export function parseOptions(words: readonly string[]): RouteOptions | undefined | InvalidRecord {
  const parsed: RouteOptions[] = [];
  for (const word of words) {
    const option = parseOption(word);
    if (option instanceof InvalidRecord) return option;
    parsed.push({ ...NO_OPTIONS, ...option });
  }
  return mergeOptions(parsed);
}

function parseOption(word: string): Partial<RouteOptions> | InvalidRecord {
  if (FLAGS.some((flag) => flag === word)) return { [word]: true };
  const [, name, value = ''] = /^(use|timeout)(?:=(.*))?$/s.exec(word) ?? [];
  if (name === undefined)
    return new InvalidRecord(
      'unknown option; the options are strip, sticky, grpc, https, timeout=DURATION, use=NAME and redirect=HOST',
    );
  if (name === 'use')
    return SNIPPET_NAME.test(value)
      ? { snippets: [value] }
      : new InvalidRecord(`use= takes the name of one snippet, with ${SNIPPET_NAME_SYNTAX}`);
  const [, hours = 0, minutes = 0, seconds = 0] = DURATION.exec(value) ?? [];
  const timeoutMs = Number(hours) * UNIT_MS.h + Number(minutes) * UNIT_MS.m + Number(seconds) * UNIT_MS.s;
  return timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX
    ? { timeoutMs }
    : new InvalidRecord('timeout= takes 1s to 277h in whole hours, minutes and seconds, such as 90s or 1h30m');
}

/** The result has whatever any of the options asks for, and the longest timeout. It is undefined if that is nothing. */
export function mergeOptions(list: readonly (RouteOptions | undefined)[]): RouteOptions | undefined {
  const all = list.filter(asksForAnything);
  if (all.length === 0) return undefined;
  const isAny = (flag: (typeof FLAGS)[number] | 'isInvalid'): boolean => all.some((options) => options[flag]);
  return {
    grpc: isAny('grpc'),
    https: isAny('https'),
    sticky: isAny('sticky'),
    timeoutMs: all.reduce((longest, { timeoutMs }) => Math.max(longest, timeoutMs), 0),
    snippets: [...new Set(all.flatMap(({ snippets }) => snippets))].sort(),
    isInvalid: isAny('isInvalid'),
  };
}

function asksForAnything(options: RouteOptions | undefined): options is RouteOptions {
  return (
    options !== undefined && (FLAGS.some((flag) => options[flag]) || options.timeoutMs > 0 || isProtected(options))
  );
}

/** Each option is preceded by a colon. */
export function formatOptions(options?: RouteOptions): string {
  if (options === undefined) return '';
  const { timeoutMs, snippets, isInvalid, redirect } = options;
  if (isInvalid) return ':invalid';
  if (redirect !== undefined) return `:redirect=${redirect}`;
  const unit = (['h', 'm'] as const).find((name) => timeoutMs % UNIT_MS[name] === 0) ?? 's';
  const words = [
    ...FLAGS.filter((flag) => options[flag]),
    ...(timeoutMs > 0 ? [`timeout=${timeoutMs / UNIT_MS[unit]}${unit}`] : []),
    ...snippets.map((name) => `use=${name}`),
  ];
  return words.map((word) => `:${word}`).join('');
}

/** Whether a request must not reach the route's path through another route. */
export const isProtected = (options: RouteOptions | undefined | false): boolean =>
  options ? options.isInvalid || options.snippets.length > 0 : false;

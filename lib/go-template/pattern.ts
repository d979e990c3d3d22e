/**
 * Runs Go-syntax regular expressions on the JavaScript engine. Each match has a CPU time limit, because some patterns
 * take exponential time and the input comes from stored keys. A linear-time engine would reject the lookarounds and
 * backreferences that existing templates may use.
 */
import { runWithCpuLimit } from '../host/cpu-time.ts';
import type { Budget } from './budget.ts';

/** CPU time limit for a single match. */
export const PATTERN_TIMEOUT_MS = 100;
/** Steps charged for setting up the limit, whose real cost varies with the host's load. */
const CALL_STEPS = 100;

/** Thrown if a pattern is invalid or times out. The message includes neither the pattern nor the input. */
export class PatternError extends Error {}

/** POSIX character classes, as fragments of a JavaScript character class. */
const POSIX_CLASSES: Readonly<Record<string, string>> = {
  alnum: '0-9A-Za-z',
  alpha: 'A-Za-z',
  ascii: '\\x00-\\x7f',
  blank: '\\t ',
  cntrl: '\\x00-\\x1f\\x7f',
  digit: '0-9',
  graph: '!-~',
  lower: 'a-z',
  print: ' -~',
  punct: '!-\\/:-@\\[-`\\{-~',
  space: '\\t-\\r ',
  upper: 'A-Z',
  word: '\\w',
  xdigit: '0-9A-Fa-f',
};

function translatePattern(text: string): string {
  return text.replace(
    /\\([pP])([A-Z])|\\([\s\S])|\[:(\w+):\]|\(\?P</g,
    (whole: string, property?: string, category?: string, escaped?: string, name?: string) => {
      if (property !== undefined) return `\\${property}{${category}}`;
      if (name !== undefined) return POSIX_CLASSES[name] ?? whole;
      if (escaped === undefined) return '(?<';
      if (escaped === 'A') return '(?<![^])';
      if (escaped === 'z') return '(?![^])';
      if (escaped === '-') return '\\x2d';
      // In Unicode mode, JavaScript rejects unnecessary escapes.
      return /[A-Za-z0-9^$\\.*+?()[\]{}|/]/.test(escaped) ? whole : escaped;
    },
  );
}

function compilePattern(text: string, flags = ''): RegExp {
  const [whole = '', leading = ''] = /^\(\?([ims]+)\)/.exec(text) ?? [];
  try {
    return new RegExp(translatePattern(text.slice(whole.length)), `${leading}${flags}u`);
  } catch {
    throw new PatternError('the pattern is not a valid regular expression');
  }
}

function runWithLimit<T>(match: () => T, budget?: Budget, limitMs = PATTERN_TIMEOUT_MS): T {
  let run: { result: T; cpuMs: number } | undefined;
  try {
    run = runWithCpuLimit(match, limitMs);
  } catch (error) {
    // V8 limits its stack, the size of a compiled pattern and the length of a string.
    throw error instanceof PatternError ? error : new PatternError('the pattern or the text is too large');
  }
  if (run === undefined) throw new PatternError(`pattern matching timed out after ${limitMs} ms of CPU time`);
  budget?.spend(CALL_STEPS);
  budget?.chargeCpuTime(run.cpuMs);
  return run.result;
}

/** Returns the first match. */
export function findFirstMatch(pattern: string, text: string, budget: Budget): string | undefined {
  return runWithLimit(() => text.match(compilePattern(pattern)), budget)?.[0];
}

/** Tests the pattern, unanchored, against each string. The limit covers the whole batch. */
export function testPattern(pattern: string, texts: readonly string[], limitMs: number): readonly boolean[] {
  const compiled = compilePattern(pattern);
  return texts.length === 0 ? [] : runWithLimit(() => texts.map((text) => compiled.test(text)), undefined, limitMs);
}

/**
 * Replaces all matches. `replacement` refers to groups as in Go: `$1`, `${1}` or `${name}`. `$$` is a literal dollar
 * sign.
 */
export function replacePattern(pattern: string, text: string, replacement: string, budget: Budget): string {
  const expand = (...found: (string | undefined | object)[]): string => {
    const named = typeof found.at(-1) === 'object' ? (found.pop() as Readonly<Record<string, string | undefined>>) : {};
    // The last two arguments are the match offset and the input string.
    const groups = found.slice(0, -2) as (string | undefined)[];
    return replacement.replace(/\$(?:\{(\w+)\}|(\w+)|\$)/g, (_whole, braced?: string, plain?: string) => {
      const group = braced ?? plain;
      if (group === undefined) return '$';
      return (/^\d+$/.test(group) ? groups[Number(group)] : named[group]) ?? '';
    });
  };
  return runWithLimit(() => text.replace(compilePattern(pattern, 'g'), expand), budget);
}

/**
 * Runs Go-syntax regular expressions on the JavaScript engine. Each match has a timeout, because some patterns take
 * exponential time and the input comes from stored keys.
 */
import { createContext, Script } from 'node:vm';

/** Timeout for a single match. */
export const PATTERN_TIMEOUT_MS = 100;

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

const sandbox = createContext({});
const replaceScript = new Script('text.replace(pattern, by)');
const matchScript = new Script('text.match(pattern)');
const testScript = new Script('texts.map((text) => pattern.test(text))');

function runWithTimeout<T>(script: Script, values: object, timeout = PATTERN_TIMEOUT_MS): T {
  Object.assign(sandbox, values);
  try {
    return script.runInContext(sandbox, { timeout }) as T;
  } catch {
    throw new PatternError(`pattern matching timed out after ${timeout} ms`);
  } finally {
    Object.assign(sandbox, { text: '', texts: [], by: '' });
  }
}

/** Returns the first match. */
export function findFirstMatch(pattern: string, text: string): string | undefined {
  return runWithTimeout<string[] | null>(matchScript, { text, pattern: compilePattern(pattern) })?.[0];
}

/** Tests the pattern, unanchored, against each string. The timeout covers the whole batch. */
export function testPattern(pattern: string, texts: readonly string[], timeoutMs: number): readonly boolean[] {
  const compiled = compilePattern(pattern);
  return texts.length === 0 ? [] : runWithTimeout<boolean[]>(testScript, { texts, pattern: compiled }, timeoutMs);
}

/**
 * Replaces all matches. `replacement` refers to groups as in Go: `$1`, `${1}` or `${name}`. `$$` is a literal dollar
 * sign.
 */
export function replacePattern(pattern: string, text: string, replacement: string): string {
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
  return runWithTimeout(replaceScript, { text, pattern: compilePattern(pattern, 'g'), by: expand });
}

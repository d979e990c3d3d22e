/** Formatting helpers and argument validation shared by the service and node commands. */
import { findSimilarNames } from '../../../core/util/similar-names.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { unsupportedFormatError } from '../../output/print.ts';

/** Maximum number of names to list in a message. */
const LISTED_NAMES_MAX = 5;

export const quote = (text: string): string => sanitizeForTerminal(JSON.stringify(text));

export const formatQuantity = (number: number, noun: string): string => `${number} ${noun}${number === 1 ? '' : 's'}`;

/** Formats names as `a`, `a and b`, or `a, b, c, d, e and 7 more`. */
export function formatNameList(names: readonly string[]): string {
  const items =
    names.length > LISTED_NAMES_MAX
      ? [...names.slice(0, LISTED_NAMES_MAX), `${names.length - LISTED_NAMES_MAX} more`]
      : names;
  return sanitizeForTerminal(
    items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`,
  );
}

const UNITS = [
  ['d', 86_400],
  ['h', 3_600],
  ['m', 60],
] as const;

/** Formats an age rounded down to its largest unit, such as `12m`. */
export function formatAge(seconds: number): string {
  const [unit, size] = UNITS.find(([, size]) => seconds >= size) ?? ['s', 1];
  return `${Math.floor(Math.max(seconds, 0) / size)}${unit}`;
}

/** Whether JSON output was requested. Throws if the format is not supported by these commands. */
export function isJson({ globals: { format } }: Context): boolean {
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  return format === 'json';
}

export function checkNames(...names: readonly (string | undefined)[]): void {
  if (names.some((name) => name === '' || name?.includes('/'))) {
    throw new CommandError('the service name and ID must not be empty or contain slashes', Exit.BAD_ARGUMENTS);
  }
}

/**
 * Creates a not-found error whose hint suggests a similar name from `known`, or otherwise running `command` to list
 * them. `command` must already be shell-quoted.
 */
export function createNotFoundError(
  message: string,
  word: string,
  known: readonly string[],
  command: string,
): CommandError {
  const guess = findSimilarNames(word, known)[0] ?? known.find((name) => name.includes(word));
  const error = new CommandError(message);
  error.hint = guess === undefined ? `run: rosterctl ${command}` : `did you mean ${quote(guess)}?`;
  return error;
}

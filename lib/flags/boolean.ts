/** Parses booleans in flags, environment variables and labels. */
import { UsageError } from '../../core/util/usage-error.ts';

const TRUE_PATTERN = /^(?:1|t|true|y|yes|on)$/i;
const FALSE_PATTERN = /^(?:0|f|false|n|no|off)$/i;

/** Returns undefined for an unrecognized value. */
export function parseBoolean(text: string): boolean | undefined {
  const word = text.trim();
  if (TRUE_PATTERN.test(word)) return true;
  return FALSE_PATTERN.test(word) ? false : undefined;
}

/** @throws UsageError for an unrecognized value, which must never be treated as true or false */
export function parseBooleanVariable(name: string, text: string): boolean {
  const value = parseBoolean(text);
  if (value !== undefined) return value;
  throw new UsageError(`invalid value ${JSON.stringify(text)} for environment variable ${name}: must be true or false`);
}

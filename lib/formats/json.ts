/** Shared parser for handwritten JSON. */
import { isTooDeep, TOO_DEEP_MESSAGE } from './depth.ts';
import { FormatError } from './format-error.ts';

/** Throws {@link FormatError}. */
export function parseJson(text: string): unknown {
  try {
    const data: unknown = JSON.parse(text);
    if (isTooDeep(data)) throw new FormatError(TOO_DEEP_MESSAGE, text);
    return data;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    const reason = error.message.replace(/ at position \d.*$|, (?:\.\.\.)?".*"(?:\.\.\.)? is not valid JSON$/s, '');
    throw new FormatError(reason + buildSyntaxHint(text), text, findErrorOffset(text));
  }
}

/** Returns a hint about common mistakes that the parser's message does not explain. */
function buildSyntaxHint(text: string): string {
  if (/^\s*(?:\/\/|\/\*)/m.test(text)) return '; JSON does not allow comments: remove them or use YAML or TOML';
  return /,\s*[}\]]/.test(text) ? '; JSON does not allow a trailing comma before } or ]' : '';
}

/**
 * JSON.parse does not always report a position, so binary-search for the longest prefix that could still be completed
 * to valid JSON.
 */
function findErrorOffset(text: string): number {
  let good = 0;
  let bad = text.length + 1;
  while (bad - good > 1) {
    const middle = Math.floor((good + bad) / 2);
    if (isValidPrefix(text.slice(0, middle))) good = middle;
    else bad = middle;
  }
  return good;
}

function isValidPrefix(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch (error) {
    const { message } = error as SyntaxError;
    const position = /at position (\d+)/.exec(message)?.[1];
    return position === undefined ? message.startsWith('Unexpected end') : Number(position) >= text.length;
  }
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

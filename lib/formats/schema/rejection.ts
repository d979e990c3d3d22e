/** Validation timeouts and rejection messages. Kept separate from the validator, which few processes need to load. */
import { decodeLenient, type Latin1Bytes } from './utf8.ts';

/** Maximum length of a key or rule in a message, because gRPC sends the message in a header. */
const DISPLAY_LENGTH_MAX = 300;

/** Returns the extra time allowed for parsing values of this size. YAML parses at about 1 MB/s. */
export const computeParseBudgetMs = (bytes: number): number => Math.floor(bytes / 256);

/** Validation timeout, in addition to {@link computeParseBudgetMs}. */
export const CHECK_MS_MAX = 1_000;

export const VALIDATION_TIMEOUT_MESSAGE =
  'validation timed out; look for a pattern with nested quantifiers, such as (a+)+';

/**
 * Formats a message such as `/web/port: expected an integer (schema of /web/)`. If `prefix` is omitted, `key` is the
 * schema's own key.
 */
export function formatSchemaRejection(key: Latin1Bytes, rule: string, prefix?: Latin1Bytes): string {
  const schema = prefix === undefined ? '' : ` (schema of ${toDisplayText(decodeLenient(prefix))})`;
  return `${toDisplayText(decodeLenient(key))}: ${toDisplayText(rule)}${schema}`;
}

/** Extracts the schema's prefix from a rejection message, if present. */
export function extractSchemaPrefix(message: string): string | undefined {
  const prefix = / \(schema of (.*\/)\)$/.exec(message)?.[1];
  // Reverse `toDisplayText`, because suggested commands need the unescaped prefix.
  return prefix?.replace(/\\u(00[0189][\da-f]|007f|202[89])/g, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** Truncates and escapes text to a single line, because clients write errors to their logs. */
function toDisplayText(text: string): string {
  const truncated = text.length > DISPLAY_LENGTH_MAX ? `${text.slice(0, DISPLAY_LENGTH_MAX)}...` : text;
  return truncated.replace(
    /[\p{Cc}\p{Cs}\u2028\u2029]/gu,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** The limit on the time of a check, and the words of a refusal. Apart from the checker, which few programs load. */
import { type ByteString, decodeLenient } from './utf8.ts';

/** Limit on the characters of a key or a rule in a message: gRPC sends it in a header. */
const SHOWN_MAX = 300;

/** The time that values of this size get on top of a limit. YAML is read at about a megabyte a second. */
export const readingMs = (bytes: number): number => Math.floor(bytes / 256);

/** The time after which a check is given up, besides {@link readingMs}. */
export const CHECK_MS_MAX = 1_000;

export const TOO_SLOW = 'validation timed out; look for a pattern with nested quantifiers, such as (a+)+';

/** Such as `/web/port: expected an integer (schema of /web/)`. Without `prefix`, the key is that of a schema. */
export function refusalText(key: ByteString, rule: string, prefix?: ByteString): string {
  const schema = prefix === undefined ? '' : ` (schema of ${shown(decodeLenient(prefix))})`;
  return `${shown(decodeLenient(key))}: ${shown(rule)}${schema}`;
}

/** The prefix whose schema has caused an error with this message, if any. */
export function refusingPrefix(message: string): string | undefined {
  const prefix = / \(schema of (.*\/)\)$/.exec(message)?.[1];
  // Undoes `shown`, because suggested commands need the prefix itself.
  return prefix?.replace(/\\u(00[0189][\da-f]|007f|202[89])/g, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** One line, because clients write errors to their logs. */
function shown(text: string): string {
  const cut = text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}...` : text;
  return cut.replace(
    /[\p{Cc}\p{Cs}\u2028\u2029]/gu,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

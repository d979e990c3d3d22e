/** Trims and validates names and IDs from container settings and definition files. */

/** Maximum length of a name or ID, in characters. */
export const NAME_CHARS_MAX = 255;

/**
 * Strips surrounding whitespace and one pair of quotes. `docker run --env-file` preserves both the quotes in
 * `NAME="web"` and the carriage returns in a file with Windows line endings.
 */
export function trimAndUnquote(text: string): string {
  const inner = text.trim();
  const quoted = /^(["'])(.*)\1$/s.exec(inner);
  return quoted?.[2]?.trim() ?? inner;
}

/** Returns the reason that `text` cannot be a key segment, or undefined if it is valid. */
export function findNameError(text: string): string | undefined {
  if (text === '') return 'it is empty';
  if (text.includes('/')) return 'it contains "/", which is the key separator';
  if (/\p{Cc}/u.test(text)) return 'it contains a control character';
  if (text.length > NAME_CHARS_MAX) return `it is longer than ${NAME_CHARS_MAX} characters`;
  return undefined;
}

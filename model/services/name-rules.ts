/** Trims and validates names and ids from container settings and definition files. */

/** Limit on the length of a name or id, in characters. */
export const NAME_CHARS_MAX = 255;

/**
 * Removes surrounding spaces, line ends and one pair of quotes. `docker run --env-file` passes on the quotes of
 * `NAME="web"`, and the carriage returns of a file with Windows line ends.
 */
export function trimmed(text: string): string {
  const inner = text.trim();
  const quoted = /^(["'])(.*)\1$/s.exec(inner);
  return quoted === null ? inner : quoted[2]!.trim();
}

/** Returns why a text cannot be part of a key, or undefined if it can. */
export function nameFault(text: string): string | undefined {
  if (text === '') return 'it is empty';
  if (text.includes('/')) return 'it contains "/", which is the key separator';
  if (/\p{Cc}/u.test(text)) return 'it contains a control character';
  if (text.length > NAME_CHARS_MAX) return `it is longer than ${NAME_CHARS_MAX} characters`;
  return undefined;
}

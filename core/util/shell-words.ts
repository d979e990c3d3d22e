/** Quotes the arguments of suggested commands, so that they are safe to display and to paste into a shell. */

/** zsh expands a word that starts with `=`. */
const SAFE_UNQUOTED_PATTERN = /^(?!=)[\w@%+=:,./-]+$/;
/** Characters that a terminal interprets, hides or displays as a space, and lone surrogates. */
const UNPRINTABLE_PATTERN = /[\p{Cc}\p{Cf}\p{Cs}]|[^\P{Z} ]/u;

/** Quotes one shell argument. A lone surrogate from U+DC80 to U+DCFF represents a byte that is not valid UTF-8. */
export function quoteShellWord(text: string): string {
  if (SAFE_UNQUOTED_PATTERN.test(text)) return text;
  if (UNPRINTABLE_PATTERN.test(text)) return `$'${text.replace(/[^ -~]|['\\]/gu, escapeCharacter)}'`;
  // fish interprets a backslash even in single quotes.
  return `'${text.replace(/['\\]/g, "'\\$&'")}'`;
}

/**
 * Template tag that quotes each interpolated value in a command. An array is treated as the trailing operands, and is
 * preceded by `--` if any of them looks like a flag.
 */
export function shell(
  parts: TemplateStringsArray,
  ...values: readonly (string | number | readonly string[])[]
): string {
  const quoted = values.map((value) => {
    if (typeof value !== 'object') return quoteShellWord(String(value));
    return [...(value.some((word) => word.startsWith('-')) ? ['--'] : []), ...value.map(quoteShellWord)].join(' ');
  });
  return String.raw({ raw: parts }, ...quoted);
}

function escapeCharacter(character: string): string {
  if (character === '\n') return '\\n';
  const code = character.codePointAt(0)!;
  if (code < 0x80 || /\p{Cs}/u.test(character)) return `\\x${(code & 0xff).toString(16).padStart(2, '0')}`;
  return encodeURIComponent(character).replaceAll('%', '\\x').toLowerCase();
}

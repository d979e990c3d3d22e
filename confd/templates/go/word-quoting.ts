/**
 * Quotes arbitrary strings as a single token for a shell command or configuration file. Strings that need no quoting
 * are left as is, to avoid unnecessary file changes.
 */
import { createHash } from 'node:crypto';
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';

/** Quoting rules for one file format. All formats use double quotes. */
interface QuotingSyntax {
  /** Matches strings that need no quoting. */
  readonly plain: RegExp;
  /** Escape sequences to use inside the quotes. */
  readonly escapes: Readonly<Record<string, string>>;
  /** The error message for a dollar sign, if the format does not allow one. */
  readonly dollarFault?: string;
}

const BACKSLASH_AND_QUOTE = { '\\': '\\\\', '"': '\\"' };
const NEWLINE_ESCAPES = { '\n': '\\n', '\r': '\\r' };

const syntaxes: Readonly<Record<string, QuotingSyntax>> = {
  // systemd parses EnvironmentFile= lines this way too, but does not support the concatenated quotes that other tools
  // emit.
  shellQuote: {
    plain: /^[\w@%+=:,./-]+$/,
    escapes: { ...BACKSLASH_AND_QUOTE, $: '\\$', '`': '\\`' },
  },
  haproxyQuote: {
    plain: /^[^\0-\x20\x7f"'\\#$]+$/,
    escapes: { ...BACKSLASH_AND_QUOTE, ...NEWLINE_ESCAPES, $: '\\$' },
  },
  nginxQuote: {
    plain: /^[^\0-\x20\x7f"'\\#$;{}]+$/,
    escapes: { ...BACKSLASH_AND_QUOTE, ...NEWLINE_ESCAPES },
    dollarFault: 'the string contains a dollar sign, which nginx treats as a variable and cannot escape',
  },
  systemdQuote: {
    plain: /^[\w@+=:,./-]+$/,
    escapes: { ...BACKSLASH_AND_QUOTE, ...NEWLINE_ESCAPES, '%': '%%' },
    dollarFault:
      'the string contains a dollar sign, whose meaning varies between systemd directives; use shellQuote and an EnvironmentFile= instead',
  },
};

function quoteWord(text: ByteString, { plain, escapes, dollarFault }: QuotingSyntax): ByteString {
  if (text.includes('\0')) throw new GoCallError('the string contains a NUL byte, which cannot be quoted');
  if (dollarFault !== undefined && text.includes('$')) throw new GoCallError(dollarFault);
  if (plain.test(text)) return text;
  return `"${text.replace(/[\\"$`%\n\r]/g, (char) => escapes[char] ?? char)}"`;
}

/**
 * Converts a string to a valid HAProxy server or backend name. A hash suffix distinguishes names that differ only in
 * disallowed characters.
 */
function toHaproxyName(text: ByteString): ByteString {
  if (text === '') throw new GoCallError('the name is empty');
  if (/^[\w:.-]+$/.test(text)) return text;
  const hash = createHash('sha256').update(Buffer.from(text, 'latin1')).digest('hex').slice(0, 8);
  return `${text.replace(/[^\w:.-]+/g, '_')}-${hash}`;
}

/** The quoting functions, keyed by name. They throw {@link GoCallError} if the format cannot represent the string. */
export const quotingFunctions: Readonly<Record<string, (text: ByteString) => ByteString>> = {
  ...Object.fromEntries(
    Object.entries(syntaxes).map(([name, syntax]) => [name, (text: ByteString) => quoteWord(text, syntax)]),
  ),
  haproxyName: toHaproxyName,
};

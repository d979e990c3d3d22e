/**
 * Functions that write any text as one word of a shell command or configuration file. A text that means itself there stays
 * unchanged, so that files do not change without need.
 */
import { createHash } from 'node:crypto';
import type { ByteString } from '../../core/util/bytes.ts';
import { GoCallError } from './errors.ts';

/** How one kind of file writes a word. All of them have double quotes. */
interface Syntax {
  /** Texts that need no quotes. */
  readonly plain: RegExp;
  /** What characters become inside the quotes. */
  readonly escapes: Readonly<Record<string, string>>;
  /** Why a word cannot contain a dollar sign. */
  readonly dollarFault?: string;
}

const BACKSLASH_AND_QUOTE = { '\\': '\\\\', '"': '\\"' };
const LINE_ENDS = { '\n': '\\n', '\r': '\\r' };

const syntaxes: Readonly<Record<string, Syntax>> = {
  // systemd reads the lines of an EnvironmentFile= like this too, but not the quotes that other tools combine.
  shellQuote: {
    plain: /^[\w@%+=:,./-]+$/,
    escapes: { ...BACKSLASH_AND_QUOTE, $: '\\$', '`': '\\`' },
  },
  haproxyQuote: {
    plain: /^[^\0-\x20\x7f"'\\#$]+$/,
    escapes: { ...BACKSLASH_AND_QUOTE, ...LINE_ENDS, $: '\\$' },
  },
  nginxQuote: {
    plain: /^[^\0-\x20\x7f"'\\#$;{}]+$/,
    escapes: { ...BACKSLASH_AND_QUOTE, ...LINE_ENDS },
    dollarFault: 'the string contains a dollar sign, which nginx treats as a variable and cannot escape',
  },
  systemdQuote: {
    plain: /^[\w@+=:,./-]+$/,
    escapes: { ...BACKSLASH_AND_QUOTE, ...LINE_ENDS, '%': '%%' },
    dollarFault:
      'the string contains a dollar sign, whose meaning varies between systemd directives; use shellQuote and an EnvironmentFile= instead',
  },
};

function quoted(text: ByteString, { plain, escapes, dollarFault }: Syntax): ByteString {
  if (text.includes('\0')) throw new GoCallError('the string contains a NUL byte, which cannot be quoted');
  if (dollarFault !== undefined && text.includes('$')) throw new GoCallError(dollarFault);
  if (plain.test(text)) return text;
  return `"${text.replace(/[\\"$`%\n\r]/g, (char) => escapes[char] ?? char)}"`;
}

/**
 * A name for a server or backend of HAProxy, which allows only some characters in them. The hash keeps names apart that
 * differ only in the others.
 */
function haproxyName(text: ByteString): ByteString {
  if (text === '') throw new GoCallError('the name is empty');
  if (/^[\w:.-]+$/.test(text)) return text;
  const hash = createHash('sha256').update(Buffer.from(text, 'latin1')).digest('hex').slice(0, 8);
  return `${text.replace(/[^\w:.-]+/g, '_')}-${hash}`;
}

/** Functions by name. They throw {@link GoCallError} if the format cannot hold the text. */
export const wordFormats: Readonly<Record<string, (text: ByteString) => ByteString>> = {
  ...Object.fromEntries(
    Object.entries(syntaxes).map(([name, syntax]) => [name, (text: ByteString) => quoted(text, syntax)]),
  ),
  haproxyName,
};

/** The `html`, `js` and `urlquery` escaping functions. */
import type { ByteString } from '../../core/util/bytes.ts';
import { isPrintable, runeAt } from '../text/runes.ts';
import type { GoFunction } from './function.ts';
import { print } from './printf.ts';

const HTML_ESCAPES: Readonly<Record<string, string>> = {
  '\0': '\xef\xbf\xbd',
  '"': '&#34;',
  "'": '&#39;',
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
};

function escapeHtml(text: ByteString): ByteString {
  return text.replace(/[\0"'&<>]/g, (char) => HTML_ESCAPES[char]!);
}

function unicodeEscape(code: number): string {
  return `\\u${code.toString(16).toUpperCase().padStart(4, '0')}`;
}

function escapeJs(text: ByteString): ByteString {
  const ascii = text.replace(/[\\'"<>&=]|[^ -\xff]/g, (char) =>
    '\\\'"'.includes(char) ? `\\${char}` : unicodeEscape(char.charCodeAt(0)),
  );
  if (!/[\x80-\xff]/.test(ascii)) return ascii;
  let out = '';
  for (let offset = 0; offset < ascii.length;) {
    const { code, width } = runeAt(ascii, offset);
    out += isPrintable(code) || code < 0x80 ? ascii.slice(offset, offset + width) : unicodeEscape(code);
    offset += width;
  }
  return out;
}

function escapeQuery(text: ByteString): ByteString {
  return text.replace(/[^\w.~-]/g, (char) =>
    char === ' ' ? '+' : `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
  );
}

/** Maximum length of one escaped byte, for the budget. */
const ESCAPED_BYTE_LENGTH_MAX = 6;

function defineEscaper(rewrite: (text: ByteString) => ByteString): GoFunction {
  return {
    parameters: [],
    variadic: 'value',
    run: (args, { budget }) => {
      const text = print(
        args.map((value) => (value === undefined || value === null ? '<no value>' : value)),
        budget,
      );
      budget.chargeString(text.length * ESCAPED_BYTE_LENGTH_MAX);
      budget.chargeRunes(text);
      return rewrite(text);
    },
  };
}

export const escapeFunctions: Readonly<Record<string, GoFunction>> = {
  html: defineEscaper(escapeHtml),
  js: defineEscaper(escapeJs),
  urlquery: defineEscaper(escapeQuery),
};

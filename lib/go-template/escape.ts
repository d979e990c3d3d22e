/** The `html`, `js` and `urlquery` escaping functions. */
import type { ByteString } from '../../core/util/bytes.ts';
import { isPrintable, runeAt } from '../text/runes.ts';
import type { GoFunction } from './function.ts';
import { print } from './printf.ts';

const HTML: Readonly<Record<string, string>> = {
  '\0': '\xef\xbf\xbd',
  '"': '&#34;',
  "'": '&#39;',
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
};

function escapeHtml(text: ByteString): ByteString {
  return text.replace(/[\0"'&<>]/g, (char) => HTML[char]!);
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
  for (let at = 0; at < ascii.length; ) {
    const { code, width } = runeAt(ascii, at);
    out += isPrintable(code) || code < 0x80 ? ascii.slice(at, at + width) : unicodeEscape(code);
    at += width;
  }
  return out;
}

function escapeQuery(text: ByteString): ByteString {
  return text.replace(/[^\w.~-]/g, (char) =>
    char === ' ' ? '+' : `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
  );
}

/** Maximum length of one escaped byte, for the budget. */
const GROWTH_MAX = 6;

function escaper(rewrite: (text: ByteString) => ByteString): GoFunction {
  return {
    parameters: [],
    variadic: 'value',
    run: (args, { budget }) => {
      const text = print(
        args.map((value) => (value === undefined || value === null ? '<no value>' : value)),
        budget,
      );
      budget.make(text.length * GROWTH_MAX);
      budget.letters(text);
      return rewrite(text);
    },
  };
}

export const escapeFunctions: Readonly<Record<string, GoFunction>> = {
  html: escaper(escapeHtml),
  js: escaper(escapeJs),
  urlquery: escaper(escapeQuery),
};

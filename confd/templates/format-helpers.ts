/** `printf` and `datetime` for Handlebars templates, built on the Go template implementations. */

import { GoCallError } from '../../lib/go-template/errors.ts';
import { printFormat } from '../../lib/go-template/printf.ts';
import { GoTime } from '../../lib/go-template/time.ts';
import { GoList, GoMap, type GoValue } from '../../lib/go-template/values.ts';
import { byteStringToText, textToByteString } from '../../lib/text/byte-text.ts';
import { getRenderBudget } from './render-budget.ts';
import { expectString, HelperError } from './text-helpers.ts';

/** Budget cost of converting one value. */
const CONVERSION_STEPS = 4;

function toGo(value: unknown): GoValue {
  getRenderBudget().spend(CONVERSION_STEPS);
  if (typeof value === 'string') return textToByteString(value);
  if (typeof value === 'number') return Number.isSafeInteger(value) ? BigInt(value) : value;
  if (Array.isArray(value)) return new GoList('[]interface {}', value.map(toGo));
  if (typeof value === 'object' && value !== null) {
    return new GoMap(new Map(Object.entries(value).map(([name, item]) => [textToByteString(name), toGo(item)])));
  }
  return typeof value === 'boolean' ? value : null;
}

/**
 * Coerces a value for a format verb. Stored values are strings, so numeric verbs accept numeric strings, and string
 * verbs accept numbers.
 */
function coerceForVerb(value: unknown, verb: string): GoValue {
  if (/[dboOcxXU]/.test(verb) && typeof value === 'string' && /^[+-]?\d{1,15}$/.test(value)) return BigInt(value);
  if (/[eEfFgG]/.test(verb) && value !== '' && Number.isFinite(Number(value))) return Number(value);
  if (/[sq]/.test(verb) && typeof value === 'number') return String(value);
  return toGo(value);
}

/** Like Go's fmt.Sprintf, but throws on errors that Go reports inline in the output. */
export function printf(format: unknown, ...values: unknown[]): string {
  const text = expectString('printf', format);
  const verbs: string[] = [];
  for (const [, width, precision, verb = ''] of text.matchAll(/%[-+# 0]*(\*|\d*)(?:\.(\*|\d*))?(.?)/gsu)) {
    if (verb === '%') continue;
    if (!/^[vTtbcdoOqxXUeEfFgGs]$/.test(verb)) throw new HelperError(`printf: unknown verb %${verb}`);
    for (const size of [width, precision]) if (size === '*') verbs.push('d');
    verbs.push(verb);
  }
  if (verbs.length > values.length) throw new HelperError('printf: too few arguments for the format string');
  if (verbs.length < values.length) throw new HelperError('printf: too many arguments for the format string');
  const args = values.map((value, index) => coerceForVerb(value, verbs[index]!));
  try {
    const printed = printFormat(textToByteString(text), args, getRenderBudget());
    const badVerb = /%!(.)\((?!BAD)/.exec(printed);
    if (badVerb !== null && !text.includes('%!') && !values.some((value) => String(value).includes('%!'))) {
      throw new HelperError(`printf: an argument cannot be formatted with %${badVerb[1]}`);
    }
    return byteStringToText(printed);
  } catch (error) {
    throw error instanceof GoCallError ? new HelperError(`printf: ${error.message}`) : error;
  }
}

/** Formats a time as Go prints it, or with one of Go's layouts: `2006-01-02 15:04:05`. */
export function formatTime(now: Date, layout?: unknown): string {
  const time = new GoTime(now);
  return byteStringToText(
    layout === undefined ? time.toText() : time.format(textToByteString(expectString('datetime', layout))),
  );
}

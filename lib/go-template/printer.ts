/**
 * Prints values like Go's fmt package: `%v` and its variants for all types, and `%!d(string=x)` for a verb that a type
 * does not support. The budget limits the output length.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import type { Budget } from './budget.ts';
import {
  createDefaultFlags,
  formatCharacter,
  formatHexText,
  formatInteger,
  formatNumber,
  formatQuoted,
  formatQuotedCharacter,
  formatText,
  formatUnicode,
  pad,
  type VerbFlags,
} from './format.ts';
import { GoTime } from './time.ts';
import { GoComplex, GoInteger, GoList, GoMap, GoStruct, type GoValue, getTypeName } from './values.ts';

const BASES: Readonly<Record<string, 2 | 8 | 10 | 16>> = { b: 2, o: 8, O: 8, d: 10, v: 10, x: 16, X: 16 };

export class Printer {
  text: ByteString = '';
  flags: VerbFlags = createDefaultFlags();
  readonly #budget: Budget;

  constructor(budget: Budget) {
    this.#budget = budget;
  }

  write(text: ByteString): void {
    this.#budget.chargeString(this.text.length + text.length, text.length);
    this.text += text;
  }

  /** Prints one printf argument with the given verb. */
  printArgument(value: GoValue, verb: string): void {
    if (value === undefined || value === null) {
      if (verb === 'v' || verb === 'T') this.write(pad('<nil>', this.flags));
      else this.write(`%!${verb}(<nil>)`);
    } else if (verb === 'T') this.write(formatText(getTypeName(value), this.flags));
    else this.#printValue(value, verb);
  }

  #printValue(value: GoValue, verb: string): void {
    this.#budget.spend(1);
    if (value === undefined || value === null) this.write(this.flags.sharpV ? 'interface {}(nil)' : '<nil>');
    else if (typeof value === 'string') this.#printString(value, value, verb);
    else if (typeof value === 'bigint') this.#printInteger(value, value, verb);
    else if (typeof value === 'number') this.#printFloat(value, verb);
    else if (typeof value === 'boolean') {
      if (verb === 't' || verb === 'v') this.write(pad(String(value), this.flags));
      else this.#printBadVerb(value, verb);
    } else if (value instanceof GoList) this.#printList(value, verb);
    else if (value instanceof GoMap) this.#printMap(value, verb);
    else if (value instanceof GoStruct && value.text !== undefined) this.#printString(value.text, value.text, verb);
    else if (value instanceof GoStruct) this.#printStruct(value, verb);
    else if (value instanceof GoComplex) this.#printComplex(value, verb);
    else if (value instanceof GoTime) this.#printString(value.toText(), value, verb);
    else if (value.text !== undefined && 'vsxXq'.includes(verb) && !this.flags.sharpV)
      this.#printString(value.text, value, verb);
    else this.#printInteger(value.value, value, verb);
  }

  /**
   * Prints `%!d(string=x)`: the verb, the type, and the value formatted as `%v` with the same flags. A time.Month is
   * printed as a number.
   */
  #printBadVerb(value: GoValue, verb: string): void {
    this.write(`%!${verb}(${getTypeName(value)}=`);
    if (value instanceof GoInteger) this.#printInteger(value.value, value, 'v');
    else this.#printValue(value, 'v');
    this.write(')');
  }

  /** `original` is the value to print if the verb is unsupported. `text` may be its string form. */
  #printString(text: ByteString, original: GoValue, verb: string): void {
    const { flags } = this;
    if (verb === 'q' || flags.sharpV) this.#budget.spend(text.length);
    else if (flags.width !== undefined || flags.precision !== undefined) this.#budget.chargeRunes(text);
    else this.#budget.read(text.length);
    if (verb === 's' || (verb === 'v' && !flags.sharpV)) this.write(formatText(text, flags));
    else if (verb === 'q' || verb === 'v') this.write(formatQuoted(text, flags));
    else if (verb === 'x' || verb === 'X') this.write(formatHexText(text, flags, verb === 'X'));
    else this.#printBadVerb(original, verb);
  }

  #printInteger(value: bigint, original: GoValue, verb: string): void {
    const { flags } = this;
    const base = BASES[verb];
    if (verb === 'v' && flags.sharpV && original instanceof GoInteger && original.isUnsigned) {
      this.write(formatInteger(value, 16, verb, { ...flags, sharp: true }));
    } else if (base !== undefined) this.write(formatInteger(value, base, verb, flags));
    else if (verb === 'c') this.write(formatCharacter(value, flags));
    else if (verb === 'q') this.write(formatQuotedCharacter(value, flags));
    else if (verb === 'U') this.write(formatUnicode(value, flags));
    else this.#printBadVerb(original, verb);
  }

  #printFloat(value: number, verb: string): void {
    if ('vbgGxX'.includes(verb)) this.write(formatNumber(value, verb, this.flags));
    else if ('feEF'.includes(verb)) this.write(formatNumber(value, verb === 'F' ? 'f' : verb, this.flags, 6));
    else this.#printBadVerb(value, verb);
  }

  #printComplex(value: GoComplex, verb: string): void {
    if (!'vbgGxXfFeE'.includes(verb)) {
      this.#printBadVerb(value, verb);
      return;
    }
    const { flags } = this;
    this.write('(');
    this.#printFloat(value.real, verb);
    this.flags = { ...flags, plus: true };
    this.#printFloat(value.imaginary, verb);
    this.flags = flags;
    this.write('i)');
  }

  #printList(list: GoList, verb: string): void {
    const { sharpV } = this.flags;
    if (sharpV) this.write(list.isNil ? `${list.type}(nil)` : `${list.type}{`);
    else this.write('[');
    if (sharpV && list.isNil) return;
    for (let i = 0; i < list.length; i++) {
      if (i > 0) this.write(sharpV ? ', ' : ' ');
      this.#printValue(list.at(i), verb);
    }
    this.write(sharpV ? '}' : ']');
  }

  #printMap(map: GoMap, verb: string): void {
    const { sharpV } = this.flags;
    if (sharpV) this.write(map.isNil ? `${getTypeName(map)}(nil)` : `${getTypeName(map)}{`);
    else this.write('map[');
    if (sharpV && map.isNil) return;
    map.sortedKeys().forEach((key, index) => {
      if (index > 0) this.write(sharpV ? ', ' : ' ');
      this.#printValue(key, verb);
      this.write(':');
      this.#printValue(map.entries.get(key), verb);
    });
    this.write(sharpV ? '}' : ']');
  }

  #printStruct(struct: GoStruct, verb: string): void {
    const { sharpV, plusV } = this.flags;
    const pointer = struct.type.startsWith('*');
    this.write(`${pointer ? '&' : ''}${sharpV ? struct.type.replace('*', '') : ''}{`);
    let first = true;
    for (const [name, value] of struct.fields) {
      if (!first) this.write(sharpV ? ', ' : ' ');
      if (sharpV || plusV) this.write(`${name}:`);
      this.#printValue(value, verb);
      first = false;
    }
    this.write('}');
  }
}

/** Go's Sprint, Sprintln and Sprintf. As in Go, format string errors appear in the output. */
import type { ByteString } from '../../core/util/bytes.ts';
import { encodeRune, runeAt } from '../text/runes.ts';
import type { Budget } from './budget.ts';
import { createDefaultFlags } from './format.ts';
import { Printer } from './printer.ts';
import { GoInteger, type GoValue, getTypeName } from './values.ts';

/** Maximum width and precision, as in Go. */
const SIZE_MAX = 1_000_000;

/** Sprint: adds a space between two values if neither is a string. */
export function print(values: readonly GoValue[], budget: Budget): ByteString {
  const [only] = values;
  if (values.length === 1 && typeof only === 'string') return only;
  const printer = new Printer(budget);
  values.forEach((value, index) => {
    if (index > 0 && typeof value !== 'string' && typeof values[index - 1] !== 'string') printer.write(' ');
    printer.printArgument(value, 'v');
  });
  return printer.text;
}

/** Sprintln: adds a space between all values and a newline at the end. */
export function printLine(values: readonly GoValue[], budget: Budget): ByteString {
  const printer = new Printer(budget);
  values.forEach((value, index) => {
    if (index > 0) printer.write(' ');
    printer.printArgument(value, 'v');
  });
  printer.write('\n');
  return printer.text;
}

const FLAGS = { '#': 'sharp', '0': 'zero', '+': 'plus', '-': 'minus', ' ': 'space' } as const;

class Formatter {
  readonly #format: ByteString;
  readonly #values: readonly GoValue[];
  readonly #printer: Printer;
  #offset = 0;
  #argIndex = 0;
  /** Whether an explicit index such as [2] was used. If so, unused arguments are not an error. */
  #hasExplicitIndex = false;
  #isIndexValid = true;
  #isAfterIndex = false;

  constructor(format: ByteString, values: readonly GoValue[], budget: Budget) {
    this.#format = format;
    this.#values = values;
    this.#printer = new Printer(budget);
  }

  run(): ByteString {
    const format = this.#format;
    while (this.#offset < format.length) {
      const percent = format.indexOf('%', this.#offset);
      this.#printer.write(format.slice(this.#offset, percent < 0 ? undefined : percent));
      if (percent < 0) break;
      this.#offset = percent + 1;
      this.#processDirective();
    }
    this.#printer.flags = createDefaultFlags();
    if (!this.#hasExplicitIndex && this.#argIndex < this.#values.length) this.#printExtraArgs();
    return this.#printer.text;
  }

  #processDirective(): void {
    const flags = createDefaultFlags();
    this.#printer.flags = flags;
    this.#isIndexValid = true;
    this.#isAfterIndex = false;
    for (let flag = this.#readFlag(); flag !== undefined; flag = this.#readFlag()) flags[flag] = true;
    this.#readArgIndex();
    if (this.#format[this.#offset] === '*') {
      flags.width = this.#readSizeArgument('%!(BADWIDTH)');
      if (flags.width !== undefined && flags.width < 0) {
        flags.width = -flags.width;
        flags.minus = true;
        flags.zero = false;
      }
    } else {
      flags.width = this.#readSize();
      if (this.#isAfterIndex && flags.width !== undefined) this.#isIndexValid = false;
    }
    if (this.#format[this.#offset] === '.' && this.#offset + 1 < this.#format.length) {
      this.#offset++;
      if (this.#isAfterIndex) this.#isIndexValid = false;
      this.#readArgIndex();
      if (this.#format[this.#offset] === '*') {
        const precision = this.#readSizeArgument('%!(BADPREC)', 0);
        flags.precision = precision;
      } else flags.precision = this.#readSize() ?? 0;
    }
    if (!this.#isAfterIndex) this.#readArgIndex();
    this.#processVerb();
  }

  #readFlag(): (typeof FLAGS)[keyof typeof FLAGS] | undefined {
    const flag = FLAGS[this.#format[this.#offset] as keyof typeof FLAGS];
    if (flag !== undefined) this.#offset++;
    return flag;
  }

  #processVerb(): void {
    const printer = this.#printer;
    if (this.#offset >= this.#format.length) {
      printer.write('%!(NOVERB)');
      return;
    }
    const { code, width } = runeAt(this.#format, this.#offset);
    this.#offset += width;
    const verb = encodeRune(code);
    if (verb === '%') printer.write('%');
    else if (!this.#isIndexValid) printer.write(`%!${verb}(BADINDEX)`);
    else if (this.#argIndex >= this.#values.length) printer.write(`%!${verb}(MISSING)`);
    else {
      if (verb === 'v') {
        const { flags } = printer;
        [flags.sharpV, flags.sharp] = [flags.sharp, false];
        [flags.plusV, flags.plus] = [flags.plus, false];
      }
      printer.printArgument(this.#values[this.#argIndex++], verb);
    }
  }

  /** Reads a width or precision from the format string. Returns undefined if it is missing or far too large. */
  #readSize(): number | undefined {
    const digits = /^[0-9]*/.exec(this.#format.slice(this.#offset, this.#offset + 32))![0];
    if (Number(digits) > SIZE_MAX * 10) {
      this.#offset = this.#format.length;
      return undefined;
    }
    this.#offset += digits.length;
    return digits === '' ? undefined : Number(digits);
  }

  /** Reads the width or precision argument that `*` refers to. */
  #readSizeArgument(errorMarker: string, min = Number.NEGATIVE_INFINITY): number | undefined {
    this.#offset++;
    this.#isAfterIndex = false;
    const value = this.#values[this.#argIndex];
    if (this.#argIndex < this.#values.length) this.#argIndex++;
    const integer = value instanceof GoInteger ? value.value : value;
    const size = typeof integer === 'bigint' ? Number(integer) : Number.NaN;
    if (Math.abs(size) <= SIZE_MAX && size >= min) return size;
    this.#printer.write(errorMarker);
    return undefined;
  }

  /** Reads an explicit `[n]` argument index. */
  #readArgIndex(): void {
    this.#isAfterIndex = false;
    if (this.#format[this.#offset] !== '[') return;
    this.#hasExplicitIndex = true;
    const end = this.#format.indexOf(']', this.#offset);
    if (end < 0) {
      this.#isIndexValid = false;
      this.#offset++;
      return;
    }
    const inside = this.#format.slice(this.#offset + 1, end);
    this.#offset = end + 1;
    const index = /^[0-9]{1,7}$/.test(inside) ? Number(inside) - 1 : -1;
    this.#isAfterIndex = /^[0-9]{1,7}$/.test(inside);
    if (index >= 0 && index < this.#values.length) this.#argIndex = index;
    else this.#isIndexValid = false;
  }

  #printExtraArgs(): void {
    this.#printer.write('%!(EXTRA ');
    this.#values.slice(this.#argIndex).forEach((value, index) => {
      if (index > 0) this.#printer.write(', ');
      if (value === undefined || value === null) this.#printer.write('<nil>');
      else {
        this.#printer.write(`${getTypeName(value)}=`);
        this.#printer.printArgument(value, 'v');
      }
    });
    this.#printer.write(')');
  }
}

/** Equivalent to Go's Sprintf. */
export function printFormat(format: ByteString, values: readonly GoValue[], budget: Budget): ByteString {
  return new Formatter(format, values, budget).run();
}

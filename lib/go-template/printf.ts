/** Go's Sprint, Sprintln and Sprintf. As in Go, format string errors appear in the output. */
import type { ByteString } from '../../core/util/bytes.ts';
import { encodeRune, runeAt } from '../text/runes.ts';
import type { Budget } from './budget.ts';
import { noFlags } from './format.ts';
import { Printer } from './printer.ts';
import { GoInteger, type GoValue, typeName } from './values.ts';

/** Maximum width and precision, as in Go. */
const SIZE_MAX = 1_000_000;

/** Sprint: adds a space between two values if neither is a string. */
export function print(values: readonly GoValue[], budget: Budget): ByteString {
  const [only] = values;
  if (values.length === 1 && typeof only === 'string') return only;
  const printer = new Printer(budget);
  values.forEach((value, index) => {
    if (index > 0 && typeof value !== 'string' && typeof values[index - 1] !== 'string') printer.write(' ');
    printer.argument(value, 'v');
  });
  return printer.text;
}

/** Sprintln: adds a space between all values and a newline at the end. */
export function printLine(values: readonly GoValue[], budget: Budget): ByteString {
  const printer = new Printer(budget);
  values.forEach((value, index) => {
    if (index > 0) printer.write(' ');
    printer.argument(value, 'v');
  });
  printer.write('\n');
  return printer.text;
}

const FLAGS = { '#': 'sharp', '0': 'zero', '+': 'plus', '-': 'minus', ' ': 'space' } as const;

class FormatString {
  readonly #format: ByteString;
  readonly #values: readonly GoValue[];
  readonly #printer: Printer;
  #at = 0;
  #next = 0;
  /** Whether an explicit index such as [2] was used. If so, unused arguments are not an error. */
  #reordered = false;
  #indexOk = true;
  #afterIndex = false;

  constructor(format: ByteString, values: readonly GoValue[], budget: Budget) {
    this.#format = format;
    this.#values = values;
    this.#printer = new Printer(budget);
  }

  run(): ByteString {
    const format = this.#format;
    while (this.#at < format.length) {
      const percent = format.indexOf('%', this.#at);
      this.#printer.write(format.slice(this.#at, percent < 0 ? undefined : percent));
      if (percent < 0) break;
      this.#at = percent + 1;
      this.#directive();
    }
    this.#printer.flags = noFlags();
    if (!this.#reordered && this.#next < this.#values.length) this.#extra();
    return this.#printer.text;
  }

  #directive(): void {
    const flags = noFlags();
    this.#printer.flags = flags;
    this.#indexOk = true;
    this.#afterIndex = false;
    for (let flag = this.#flag(); flag !== undefined; flag = this.#flag()) flags[flag] = true;
    this.#index();
    if (this.#format[this.#at] === '*') {
      flags.width = this.#sizeArgument('%!(BADWIDTH)');
      if (flags.width !== undefined && flags.width < 0) {
        flags.width = -flags.width;
        flags.minus = true;
        flags.zero = false;
      }
    } else {
      flags.width = this.#size();
      if (this.#afterIndex && flags.width !== undefined) this.#indexOk = false;
    }
    if (this.#format[this.#at] === '.' && this.#at + 1 < this.#format.length) {
      this.#at++;
      if (this.#afterIndex) this.#indexOk = false;
      this.#index();
      if (this.#format[this.#at] === '*') {
        const precision = this.#sizeArgument('%!(BADPREC)', 0);
        flags.precision = precision;
      } else flags.precision = this.#size() ?? 0;
    }
    if (!this.#afterIndex) this.#index();
    this.#verb();
  }

  #flag(): (typeof FLAGS)[keyof typeof FLAGS] | undefined {
    const flag = FLAGS[this.#format[this.#at] as keyof typeof FLAGS];
    if (flag !== undefined) this.#at++;
    return flag;
  }

  #verb(): void {
    const printer = this.#printer;
    if (this.#at >= this.#format.length) {
      printer.write('%!(NOVERB)');
      return;
    }
    const { code, width } = runeAt(this.#format, this.#at);
    this.#at += width;
    const verb = encodeRune(code);
    if (verb === '%') printer.write('%');
    else if (!this.#indexOk) printer.write(`%!${verb}(BADINDEX)`);
    else if (this.#next >= this.#values.length) printer.write(`%!${verb}(MISSING)`);
    else {
      if (verb === 'v') {
        const { flags } = printer;
        [flags.sharpV, flags.sharp] = [flags.sharp, false];
        [flags.plusV, flags.plus] = [flags.plus, false];
      }
      printer.argument(this.#values[this.#next++], verb);
    }
  }

  /** Reads a width or precision from the format string. Returns undefined if it is missing or far too large. */
  #size(): number | undefined {
    const digits = /^[0-9]*/.exec(this.#format.slice(this.#at, this.#at + 32))![0];
    if (Number(digits) > SIZE_MAX * 10) {
      this.#at = this.#format.length;
      return undefined;
    }
    this.#at += digits.length;
    return digits === '' ? undefined : Number(digits);
  }

  /** Reads the width or precision argument that `*` refers to. */
  #sizeArgument(complaint: string, least = Number.NEGATIVE_INFINITY): number | undefined {
    this.#at++;
    this.#afterIndex = false;
    const value = this.#values[this.#next];
    if (this.#next < this.#values.length) this.#next++;
    const integer = value instanceof GoInteger ? value.value : value;
    const size = typeof integer === 'bigint' ? Number(integer) : Number.NaN;
    if (Math.abs(size) <= SIZE_MAX && size >= least) return size;
    this.#printer.write(complaint);
    return undefined;
  }

  /** Reads an explicit `[n]` argument index. */
  #index(): void {
    this.#afterIndex = false;
    if (this.#format[this.#at] !== '[') return;
    this.#reordered = true;
    const end = this.#format.indexOf(']', this.#at);
    if (end < 0) {
      this.#indexOk = false;
      this.#at++;
      return;
    }
    const inside = this.#format.slice(this.#at + 1, end);
    this.#at = end + 1;
    const index = /^[0-9]{1,7}$/.test(inside) ? Number(inside) - 1 : -1;
    this.#afterIndex = /^[0-9]{1,7}$/.test(inside);
    if (index >= 0 && index < this.#values.length) this.#next = index;
    else this.#indexOk = false;
  }

  #extra(): void {
    this.#printer.write('%!(EXTRA ');
    this.#values.slice(this.#next).forEach((value, index) => {
      if (index > 0) this.#printer.write(', ');
      if (value === undefined || value === null) this.#printer.write('<nil>');
      else {
        this.#printer.write(`${typeName(value)}=`);
        this.#printer.argument(value, 'v');
      }
    });
    this.#printer.write(')');
  }
}

/** Equivalent to Go's Sprintf. */
export function printFormat(format: ByteString, values: readonly GoValue[], budget: Budget): ByteString {
  return new FormatString(format, values, budget).run();
}

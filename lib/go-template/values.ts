/**
 * Go values as represented in templates. A string is a byte string, an `int` is a 64-bit bigint, and a `float64` is a
 * number. `undefined` means no value (a missing map entry), and `null` means a nil interface value (JSON null).
 */
import type { ByteString } from '../../core/util/bytes.ts';
import type { GoTime } from './time.ts';

export type GoValue =
  | undefined
  | null
  | boolean
  | bigint
  | number
  | ByteString
  | GoInteger
  | GoComplex
  | GoList
  | GoMap
  | GoStruct
  | GoTime;

/** An integer of a type other than `int`. */
export class GoInteger {
  readonly type: string;
  readonly value: bigint;
  /** The string form, for types with a String method, such as time.Month. */
  readonly text: string | undefined;
  constructor(type: string, value: bigint, text?: string) {
    this.type = type;
    this.value = value;
    this.text = text;
  }
  get isUnsigned(): boolean {
    return this.type.startsWith('uint');
  }
}

/** A complex128. */
export class GoComplex {
  readonly real: number;
  readonly imaginary: number;
  constructor(real: number, imaginary: number) {
    this.real = real;
    this.imaginary = imaginary;
  }
}

export type ListType = '[]string' | '[]int' | '[]interface {}' | '[]memkv.KVPair' | 'memkv.KVPairs' | '[]*net.SRV';

/** A Go slice. Slices can share a backing array, so a change through one is visible through the others. */
export class GoList {
  readonly type: ListType;
  readonly length: number;
  readonly #items: GoValue[];
  readonly #start: number;
  /** The list takes ownership of `items` and may mutate it. */
  constructor(type: ListType, items: GoValue[], start = 0, length = items.length) {
    this.type = type;
    this.#items = items;
    this.#start = start;
    this.length = length;
  }
  /** Whether this is a nil slice. Other empty slices do not equal nil. */
  get isNil(): boolean {
    return this.#items === NIL_ITEMS;
  }
  /** The maximum upper bound for reslicing, like Go's `cap`. */
  get capacity(): number {
    return this.#items.length - this.#start;
  }
  at(index: number): GoValue {
    return this.#items[this.#start + index];
  }
  set(index: number, value: GoValue): void {
    this.#items[this.#start + index] = value;
  }
  slice(from: number, to: number): GoList {
    return new GoList(this.type, this.#items, this.#start + from, to - from);
  }
  toArray(): GoValue[] {
    return this.#items.slice(this.#start, this.#start + this.length);
  }
  /** Returns a list that shares the same items but has a different type. */
  withType(type: ListType): GoList {
    return new GoList(type, this.#items, this.#start, this.length);
  }
}

const NIL_ITEMS: GoValue[] = [];

export function nilList(type: ListType): GoList {
  return new GoList(type, NIL_ITEMS);
}

/** A map[string]interface {}. */
export class GoMap {
  readonly entries: ReadonlyMap<ByteString, GoValue>;
  readonly isNil: boolean;
  /** The value that `index` returns for a missing key. */
  readonly zero: GoValue;
  constructor(entries: ReadonlyMap<ByteString, GoValue>, isNil = false, zero: GoValue = null) {
    this.zero = zero;
    this.entries = entries;
    this.isNil = isNil;
  }
  /** Returns the keys in byte order, like `print` and `range` in Go. */
  sortedKeys(): ByteString[] {
    return [...this.entries.keys()].sort();
  }
}

/** A struct's fields, in the order in which they are printed. */
export interface GoFields extends Iterable<[string, GoValue]> {
  has(name: string): boolean;
  get(name: string): GoValue;
  keys(): Iterable<string>;
}

/** A struct, or a pointer to one. */
export class GoStruct {
  readonly type: string;
  readonly fields: GoFields;
  /** The string form, for types with a String method. */
  readonly text: ByteString | undefined;
  constructor(type: string, fields: GoFields, text?: ByteString) {
    this.text = text;
    this.type = type;
    this.fields = fields;
  }
}

export function createKvPair(key: ByteString, value: ByteString): GoStruct {
  return new GoStruct(
    'memkv.KVPair',
    new Map([
      ['Key', key],
      ['Value', value],
    ]),
  );
}

/** Returns Go's name for the type of a value. */
export function getTypeName(value: GoValue): string {
  if (value === undefined || value === null) return 'interface {}';
  if (typeof value === 'string') return 'string';
  if (typeof value === 'bigint') return 'int';
  if (typeof value === 'number') return 'float64';
  if (typeof value === 'boolean') return 'bool';
  if (value instanceof GoComplex) return 'complex128';
  if (value instanceof GoMap) return 'map[string]interface {}';
  return value.type;
}

/**
 * Returns whether `if`, `with`, `and`, `or` and `not` treat a value as true. Missing values, false, 0 and empty values
 * are false.
 */
export function isTrue(value: GoValue): boolean {
  if (value === undefined || value === null) return false;
  if (value instanceof GoInteger) return value.value !== 0n;
  if (value instanceof GoComplex) return value.real !== 0 || value.imaginary !== 0;
  if (value instanceof GoList) return value.length > 0;
  if (value instanceof GoMap) return value.entries.size > 0;
  // NaN is not zero, so it is true.
  return typeof value === 'number' ? value !== 0 : Boolean(value);
}

/** Wraps a number to 64 bits, like Go's `int`. */
export function wrapInt(value: bigint): bigint {
  return BigInt.asIntN(64, value);
}

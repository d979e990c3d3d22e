/** Struct fields that are computed on first use, so that a template depends only on the data that it reads. */
import type { GoFields, GoValue } from '../../../lib/go-template/values.ts';

export type FieldReaders<T> = Readonly<Record<string, (subject: T) => GoValue>>;

export class LazyFields<T> implements GoFields {
  readonly #subject: T;
  readonly #readers: FieldReaders<T>;
  readonly #listed: readonly string[];
  /** Lists and maps keep their identity, because a template can modify them. Most renders read none. */
  #objects: Map<string, GoValue> | undefined;

  /** Printing or encoding the struct shows the `listed` fields. The others can only be read by name. */
  constructor(subject: T, readers: FieldReaders<T>, listed: readonly string[] = Object.keys(readers)) {
    this.#subject = subject;
    this.#readers = readers;
    this.#listed = listed;
  }

  has(name: string): boolean {
    return Object.hasOwn(this.#readers, name);
  }

  get(name: string): GoValue {
    if (!this.has(name)) return undefined;
    const value = this.#objects?.get(name) ?? this.#readers[name]!(this.#subject);
    if (typeof value === 'object') this.#objects = (this.#objects ?? new Map()).set(name, value);
    return value;
  }

  keys(): Iterable<string> {
    return this.#listed;
  }

  *[Symbol.iterator](): Iterator<[string, GoValue]> {
    for (const name of this.#listed) yield [name, this.get(name)];
  }
}

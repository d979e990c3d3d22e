/** Immutable records that are kept both in memory and under one key prefix of the `auth` bucket. */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { Backend } from '../mvcc/backend.ts';
import { type ByteString, prefixEnd } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import type { MessageType } from '../wire/schema.ts';

export interface RecordFormat<T extends object> {
  readonly prefix: ByteString;
  readonly type: MessageType<T>;
  getKey(record: T): ByteString;
  /** Whether replacing `old` is mere bookkeeping, which {@link RecordTable.changeCount} omits. */
  isBookkeeping?(old: T, record: T): boolean;
}

export class RecordTable<T extends object> {
  /** Increases with every change. Not replicated. */
  changeCount = 0;
  readonly #format: RecordFormat<T>;
  readonly #records = new Map<ByteString, T>();
  #backend: Backend;

  constructor(backend: Backend, format: RecordFormat<T>) {
    this.#backend = backend;
    this.#format = format;
  }

  /** Loads the records from `backend` and uses it from then on. Throws a DATA_LOSS RosterError if a row is corrupt. */
  restore(backend: Backend): void {
    const { prefix } = this.#format;
    this.#backend = backend;
    this.changeCount++;
    this.#records.clear();
    backend.scan('auth', prefix, prefixEnd(prefix), (row, value) => {
      const key = row.slice(prefix.length);
      this.#records.set(key, this.#decode(key, value));
      return true;
    });
  }

  get size(): number {
    return this.#records.size;
  }

  get(key: ByteString): T | undefined {
    return this.#records.get(key);
  }

  /** The order differs between members, so replicated state must not depend on it. */
  values(): Iterable<T> {
    return this.#records.values();
  }

  /** Returns up to `limit` records in key order, starting at key `from`. */
  list(from: ByteString = '', limit: number = this.size): T[] {
    const { prefix } = this.#format;
    const records: T[] = [];
    this.#backend.scan('auth', prefix + from, prefixEnd(prefix), (row) => {
      records.push(this.#records.get(row.slice(prefix.length))!);
      return records.length < limit;
    });
    return records;
  }

  put(record: T): void {
    const { prefix, type } = this.#format;
    const key = this.#format.getKey(record);
    const old = this.#records.get(key);
    if (old === undefined || this.#format.isBookkeeping?.(old, record) !== true) this.changeCount++;
    this.#records.set(key, record);
    this.#backend.put('auth', prefix + key, encode(type, record));
  }

  delete(key: ByteString): void {
    if (!this.#records.delete(key)) return;
    this.changeCount++;
    this.#backend.delete('auth', this.#format.prefix + key);
  }

  clear(): void {
    for (const key of [...this.#records.keys()]) this.delete(key);
  }

  #decode(key: ByteString, value: Uint8Array): T {
    try {
      const record = decode(this.#format.type, value);
      if (this.#format.getKey(record) === key) return record;
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
    }
    throw otherError(GrpcStatus.DATA_LOSS, `the store is damaged: corrupt ${this.#format.type.name} record`);
  }
}

/** In-memory cache of the schemas in this member's store, so that a write finds its schema with a single lookup. */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { MvccStore } from '../../../core/mvcc/store.ts';
import { assert } from '../../../core/util/assert.ts';
import { type ByteString, prefixEnd, toByteString } from '../../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../../core/wire/messages.ts';
import { parseSchemaKey, SCHEMAS_PREFIX } from '../../../model/schemas/schema.ts';

export class StoredSchemas {
  readonly #machine: StateMachine;
  readonly #sources = new Map<ByteString, ByteString>();
  /** The store that the cache was loaded from. Restoring a snapshot replaces the store. */
  #store: MvccStore | undefined;

  constructor(machine: StateMachine) {
    this.#machine = machine;
    machine.onRevision = ({ events }) => {
      for (const { type, kv } of events) {
        if (!kv!.key.startsWith(SCHEMAS_PREFIX)) continue;
        if (type === EventType.values.PUT) this.#add(kv!);
        else this.#sources.delete(kv!.key.slice(SCHEMAS_PREFIX.length));
      }
    };
  }

  /** The source of each schema, keyed by prefix. */
  get sources(): ReadonlyMap<ByteString, ByteString> {
    const { store } = this.#machine;
    if (store !== this.#store) {
      const stored = store.range(SCHEMAS_PREFIX, prefixEnd(SCHEMAS_PREFIX));
      assert(typeof stored !== 'string', 'the latest revision can always be read');
      this.#store = store;
      this.#sources.clear();
      for (const pair of stored.kvs) this.#add(pair);
    }
    return this.#sources;
  }

  #add({ key, value }: KeyValue): void {
    const prefix = parseSchemaKey(key);
    if (prefix !== undefined) this.#sources.set(prefix, toByteString(value));
  }
}

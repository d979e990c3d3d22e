/**
 * A write transaction. Changes are applied to the index and the backend immediately, at the store's next revision.
 * There is no rollback, so callers must validate everything before writing.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import { type Event, EventType, type KeyValue } from '../wire/messages.ts';
import type { KeyIndex } from './key-index.ts';
import type { KeyLeases, KeyMeta, KvWriter, RangeOptions, RangeResult, ReadErrorCode } from './kv-store.ts';
import { createTombstonePair, measureRow } from './pairs.ts';
import { type ReadView, readMeta, readRange } from './reader.ts';

/** The interface between the store and its writer. */
export interface WriterContext {
  /** The writer increments `current` with its first change. */
  view: ReadView;
  leases: KeyLeases;
  /** Whether to collect events. */
  wantEvents: boolean;
  /** Called once, when the transaction is closed. */
  ended(puts: number, deletes: number, putBytes: number, events: Event[]): void;
}

export class RevisionWriter implements KvWriter {
  readonly #context: WriterContext;
  /** The main revision of all changes. */
  readonly #mainRevision: number;
  /** The sub-revision of the next change. */
  #subRevision = 0;
  #deletes = 0;
  #putBytes = 0;
  readonly #events: Event[] = [];
  #open = true;

  constructor(context: WriterContext) {
    this.#context = context;
    this.#mainRevision = context.view.current + 1;
  }

  get changed(): boolean {
    return this.#subRevision > 0;
  }

  range(key: ByteString, rangeEnd: ByteString, options: RangeOptions = {}): RangeResult | ReadErrorCode {
    assert(this.#open, 'the transaction is closed');
    return readRange(this.#context.view, key, rangeEnd, options);
  }

  meta(key: ByteString): KeyMeta | undefined {
    assert(this.#open, 'the transaction is closed');
    return readMeta(this.#context.view.space, key);
  }

  put(key: ByteString, value: Uint8Array, lease: bigint): KeyValue {
    assert(key.length > 0, 'a key is not empty');
    const sub = this.#nextSub();
    const { view, leases, wantEvents } = this.#context;
    const entry = view.space.put(key, this.#mainRevision, sub);
    const pair = view.pairs.write(entry, this.#mainRevision, sub, value, lease);
    const bytes = measureRow(pair);
    this.#putBytes += bytes;
    view.space.recordWrite(entry, bytes);
    if (lease !== 0n) leases.attach(lease, key);
    else if (entry.leased) leases.detach(key);
    entry.leased = lease !== 0n;
    if (wantEvents) this.#events.push({ type: EventType.values.PUT, kv: pair, prev_kv: undefined });
    return pair;
  }

  deleteRange(key: ByteString, rangeEnd: ByteString): number {
    assert(this.#open, 'the transaction is closed');
    const { space } = this.#context.view;
    const toDelete: KeyIndex[] = [];
    if (rangeEnd === '') {
      const entry = space.findLive(key);
      if (entry !== undefined) toDelete.push(entry);
    } else {
      space.scanLive(key, rangeEnd === '\0' ? undefined : rangeEnd, (_key, entry) => {
        toDelete.push(entry);
        return true;
      });
    }
    for (const entry of toDelete) this.#delete(entry);
    return toDelete.length;
  }

  end(): number {
    assert(this.#open, 'the transaction is closed');
    this.#open = false;
    this.#context.ended(this.#subRevision - this.#deletes, this.#deletes, this.#putBytes, this.#events);
    return this.#context.view.current;
  }

  #delete(entry: KeyIndex): void {
    const sub = this.#nextSub();
    this.#deletes++;
    const { view, leases, wantEvents } = this.#context;
    const { key } = entry;
    view.space.tombstone(entry, this.#mainRevision, sub);
    view.space.recordWrite(entry, view.pairs.writeTombstone(entry, this.#mainRevision, sub));
    if (entry.leased) leases.detach(key);
    entry.leased = false;
    if (wantEvents) {
      this.#events.push({
        type: EventType.values.DELETE,
        kv: createTombstonePair(key, this.#mainRevision),
        prev_kv: undefined,
      });
    }
  }

  #nextSub(): number {
    assert(this.#open, 'the transaction is closed');
    this.#context.view.current = this.#mainRevision;
    return this.#subRevision++;
  }
}

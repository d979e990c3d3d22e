import type { KeyLeases, KeyMeta, RangeOptions, RangeResult, ReadErrorCode } from '../../../core/mvcc/kv-store.ts';
import { revisionKey, tombstoneKey } from '../../../core/mvcc/revision.ts';
import { type ByteString, EMPTY_BYTES, fromByteString, toByteString } from '../../../core/util/bytes.ts';
import { type Event, EventType, type KeyValue } from '../../../core/wire/messages.ts';

/** A single change, as stored by the model. */
interface Change {
  main: number;
  sub: number;
  key: ByteString;
  /** Undefined if the change deleted the key. */
  pair: KeyValue | undefined;
}

/** Tracks key leases in a plain map, for comparison in tests. */
export class LeaseMap implements KeyLeases {
  readonly leasesByKey = new Map<ByteString, bigint>();
  /** Leases that do not exist. */
  readonly missingLeases = new Set<bigint>();
  has(lease: bigint): boolean {
    return !this.missingLeases.has(lease);
  }
  attach(lease: bigint, key: ByteString): void {
    if (lease === 0n) throw new Error('lease 0 cannot be attached');
    this.leasesByKey.set(key, lease);
  }
  detach(key: ByteString): void {
    this.leasesByKey.delete(key);
  }
}

/** Models the store as a list of all changes. Slow, but simple enough to be obviously correct. */
export class Model {
  changes: Change[] = [];
  currentRevision = 1;
  compactRevision = -1;

  clone(): Model {
    const copy = new Model();
    copy.changes = [...this.changes];
    copy.currentRevision = this.currentRevision;
    copy.compactRevision = this.compactRevision;
    return copy;
  }

  /** Returns the key-value pairs as of `revision`, in key order. */
  stateAt(revision: number): Map<ByteString, KeyValue> {
    const state = new Map<ByteString, KeyValue>();
    for (const { main, key, pair } of this.changes) {
      if (main > revision) break;
      if (pair === undefined) state.delete(key);
      else state.set(key, pair);
    }
    return new Map([...state].sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  /** Applies one put in transaction `main`. Returns the same result as the store's writer. */
  put(main: number, key: ByteString, value: ByteString, lease: bigint): KeyValue {
    const old = this.stateAt(main).get(key);
    const pair: KeyValue = {
      key,
      create_revision: old?.create_revision ?? main,
      mod_revision: main,
      version: (old?.version ?? 0) + 1,
      value: value === '' ? EMPTY_BYTES : fromByteString(value),
      lease,
    };
    this.#add(main, key, pair);
    return pair;
  }

  deleteRange(main: number, key: ByteString, rangeEnd: ByteString): number {
    const matchingKeys = [...this.stateAt(main).keys()].filter((k) => inRange(k, key, rangeEnd));
    for (const k of matchingKeys) this.#add(main, k, undefined);
    return matchingKeys.length;
  }

  range(key: ByteString, rangeEnd: ByteString, options: RangeOptions = {}): RangeResult | ReadErrorCode {
    const revision = (options.revision ?? 0) <= 0 ? this.currentRevision : options.revision!;
    if (revision > this.currentRevision) return 'FutureRev';
    if (revision < this.compactRevision) return 'Compacted';
    const all = [...this.stateAt(revision).values()].filter((pair) => inRange(pair.key, key, rangeEnd));
    const limit = (options.limit ?? 0) > 0 ? options.limit! : all.length;
    return { kvs: options.countOnly ? [] : all.slice(0, limit), count: all.length, revision: this.currentRevision };
  }

  meta(key: ByteString): KeyMeta | undefined {
    const pair = this.stateAt(this.currentRevision).get(key);
    if (pair === undefined) return undefined;
    return { create_revision: pair.create_revision, mod_revision: pair.mod_revision, version: pair.version };
  }

  at(key: ByteString, revision: number): KeyValue | undefined {
    return revision < this.compactRevision ? undefined : this.stateAt(revision).get(key);
  }

  compact(revision: number): ReadErrorCode | undefined {
    if (revision <= this.compactRevision) return 'Compacted';
    if (revision > this.currentRevision) return 'FutureRev';
    this.compactRevision = revision;
    return undefined;
  }

  /** Returns events starting at revision `from`, which must not be older than the compacted revision. */
  events(from: number, matches: (key: ByteString) => boolean): Map<number, Event[]> {
    const events = new Map<number, Event[]>();
    for (const { main, key, pair } of this.changes) {
      if (main < from || !matches(key)) continue;
      const list = events.get(main) ?? [];
      events.set(main, list);
      list.push(
        pair === undefined
          ? { type: EventType.values.DELETE, kv: tombstone(key, main), prev_kv: undefined }
          : { type: EventType.values.PUT, kv: pair, prev_kv: undefined },
      );
    }
    return events;
  }

  leases(): Map<ByteString, bigint> {
    const pairs = [...this.stateAt(this.currentRevision).values()].filter((pair) => pair.lease !== 0n);
    return new Map(pairs.map((pair) => [pair.key, pair.lease]));
  }

  /**
   * Returns the rows that must remain in the backend after a compaction: rows at or after the compacted revision, plus
   * the key-value pairs that were live at that revision.
   */
  listRetainedRows(): ByteString[] {
    const newest = new Map<ByteString, Change>();
    for (const change of this.changes) if (change.main <= this.compactRevision) newest.set(change.key, change);
    const kept = this.changes.filter((change) => {
      return change.main >= this.compactRevision || (newest.get(change.key) === change && change.pair !== undefined);
    });
    return kept.map(({ main, sub, pair }) => (pair === undefined ? tombstoneKey(main, sub) : revisionKey(main, sub)));
  }

  #add(main: number, key: ByteString, pair: KeyValue | undefined): void {
    const sub = this.changes.filter((change) => change.main === main).length;
    this.changes.push({ main, sub, key, pair });
    this.currentRevision = main;
  }
}

export function inRange(key: ByteString, from: ByteString, rangeEnd: ByteString): boolean {
  if (rangeEnd === '') return key === from;
  return key >= from && (rangeEnd === '\0' || key < rangeEnd);
}

function tombstone(key: ByteString, main: number): KeyValue {
  return { key, create_revision: 0, mod_revision: main, version: 0, value: EMPTY_BYTES, lease: 0n };
}

/** Normalizes a result for comparison: drops cached encodings and converts bytes to strings. */
export function normalize(value: unknown): unknown {
  if (value instanceof Uint8Array) return toByteString(value);
  if (Array.isArray(value)) return value.map(normalize);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, normalize(field)]));
}

/**
 * The MVCC store. Implements kv-store.ts with an in-memory index and key-value pairs in a backend. Only the store
 * assigns revisions. It never commits the backend; the state machine does.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { AuthorRecord } from '../wire/history.ts';
import type { Event, KeyValue } from '../wire/messages.ts';
import { Authors } from './authors.ts';
import type { Backend } from './backend.ts';
import { readChildren } from './children.ts';
import { Compaction } from './compaction.ts';
import { readEvents, readSparseEvents } from './history.ts';
import { KeySpace } from './key-space.ts';
import { type HashRule, KvHash } from './kv-hash.ts';
import type {
  ChildrenLimits,
  ChildrenQuery,
  ChildrenSlice,
  EncodedSlice,
  KeyLeases,
  KeyMeta,
  KvStore,
  KvWriter,
  MeasuredSlice,
  RangeOptions,
  RangeResult,
  RangeSlice,
  ReadErrorCode,
  RevisionEvents,
  SliceLimits,
  SparseQuery,
  StoreBytes,
} from './kv-store.ts';
import { type ChangesQuery, NewestChanges } from './newest-changes.ts';
import { decodePair, Pairs } from './pairs.ts';
import { measureSlice, type ReadView, readEncodedSlice, readMeta, readRange, readSlice } from './reader.ts';
import { restoreIndex } from './restore.ts';
import { RevisionWriter } from './writer.ts';

/** The revision of an empty store. */
export const FIRST_REVISION = 1;

export interface MvccStoreOptions {
  backend: Backend;
  leases: KeyLeases;
  /** Called after every transaction that made changes, once the store is readable again. */
  onRevision?: (batch: RevisionEvents) => void;
  /** See PAIR_CACHE_BYTES_MAX. */
  pairCacheBytesMax?: number;
}

/** Counts of the changes made in this process, for metrics. */
export interface ChangeCounts {
  puts: number;
  deletes: number;
  /** Transactions with more than one change, as etcd counts them. */
  txns: number;
  /** Stored bytes of all pairs that were put. */
  putBytes: number;
}

export class MvccStore implements KvStore {
  readonly #backend: Backend;
  readonly #leases: KeyLeases;
  readonly #onRevision: ((batch: RevisionEvents) => void) | undefined;
  readonly #view: ReadView;
  readonly #compaction: Compaction;
  readonly #changes: ChangeCounts = { puts: 0, deletes: 0, txns: 0, putBytes: 0 };
  /** The author of each revision. */
  readonly authors: Authors;
  /** The number of changes in the newest revision. */
  #lastChangeCount = 0;
  #revision: number;
  #restored: boolean;
  #writing = false;

  /** With an empty backend, the store is ready immediately. Otherwise, run {@link restore} to completion first. */
  constructor({ backend, leases, onRevision, pairCacheBytesMax }: MvccStoreOptions) {
    this.#backend = backend;
    this.#leases = leases;
    this.#onRevision = onRevision;
    const space = new KeySpace();
    this.authors = new Authors(backend);
    this.#compaction = new Compaction(backend, space, (revision) => this.authors.onRowRemoved(revision));
    this.#view = {
      space,
      pairs: new Pairs(backend, pairCacheBytesMax),
      current: Math.max(FIRST_REVISION, this.#compaction.revision),
      compacted: this.#compaction.revision,
    };
    this.#revision = this.#view.current;
    this.#restored = this.#isEmpty();
  }

  /**
   * Loads the backend in steps of a few milliseconds. Must run to completion before any other call. Yields the number
   * of rows read so far. An interrupted compaction resumes with the next compactSlice. Throws a RosterError if the rows
   * are inconsistent.
   */
  *restore(): Generator<number, void> {
    if (this.#restored) return;
    const newest = yield* restoreIndex(this.#backend, this.#view.space, this.#leases);
    // Compaction may have removed even the newest rows, but the revision must never decrease (etcd #17780).
    this.#view.current = Math.max(this.#view.current, newest);
    this.#view.space.finishRestore(newest);
    this.#revision = this.#view.current;
    yield* this.authors.restore();
    this.#restored = true;
  }

  get revision(): number {
    return this.#revision;
  }

  get compactRevision(): number {
    return this.#view.compacted;
  }

  get keyCount(): number {
    return this.#view.space.liveCount;
  }

  get changes(): Readonly<ChangeCounts> {
    return this.#changes;
  }

  get bytes(): StoreBytes {
    const { liveBytes, historyBytes } = this.#view.space;
    return { live: liveBytes, history: historyBytes };
  }

  /** Estimates what a compaction of all history would free: its rows, and their share of the author records. */
  get reclaimableBytes(): number {
    const { historyBytes, historyRows, liveCount } = this.#view.space;
    return historyRows === 0 ? 0 : historyBytes + (this.authors.bytes * historyRows) / (historyRows + liveCount);
  }

  /** Returns the oldest revision at which a compaction frees about `bytes`, or undefined if everything is compacted. */
  findCompactionRevision(bytes: number): number | undefined {
    const { space, compacted, current } = this.#view;
    if (compacted >= current || space.historyRows === 0) return undefined;
    const revision = space.growth.findRevision((bytes * space.historyBytes) / this.reclaimableBytes) ?? current;
    // The tombstones of a revision outlast the compaction at that revision.
    return Math.max(revision, compacted + 1);
  }

  range(key: ByteString, rangeEnd: ByteString, options: RangeOptions = {}): RangeResult | ReadErrorCode {
    this.#assertIdle();
    return readRange(this.#view, key, rangeEnd, options);
  }

  meta(key: ByteString): KeyMeta | undefined {
    this.#assertIdle();
    return readMeta(this.#view.space, key);
  }

  write(): KvWriter {
    this.#assertIdle();
    this.#writing = true;
    return new RevisionWriter({
      view: this.#view,
      leases: this.#leases,
      wantEvents: this.#onRevision !== undefined,
      ended: (puts, deletes, putBytes, events) => this.#onTxnEnd(puts, deletes, putBytes, events),
    });
  }

  /** Records the author of the newest revision. Call once, right after the revision is written. */
  recordAuthor(author: AuthorRecord): void {
    this.#assertIdle();
    this.authors.add(this.#revision, author, this.#lastChangeCount > 1);
  }

  compact(revision: number): ReadErrorCode | undefined {
    this.#assertIdle();
    if (revision <= this.#view.compacted) return 'Compacted';
    if (revision > this.#view.current) return 'FutureRev';
    this.#compaction.schedule(revision);
    this.#view.compacted = revision;
    return undefined;
  }

  get compactedRows(): number {
    return this.#compaction.removedRows;
  }

  compactSlice(budget: number): boolean {
    this.#assertIdle();
    return this.#compaction.slice(budget);
  }

  /** See KvStore.events. `fromRevision` must not be below compactRevision. */
  events(
    fromRevision: number,
    revisionsMax: number,
    matchesKey: (key: ByteString) => boolean,
  ): { batches: RevisionEvents[]; next: number } {
    this.#assertIdle();
    assert(fromRevision >= this.#view.compacted, 'the events asked for are compacted');
    return readEvents(this.#backend, this.#view.current, fromRevision, revisionsMax, matchesKey);
  }

  sparseEvents(query: SparseQuery): Event[] | undefined {
    this.#assertIdle();
    assert(query.since >= this.#view.compacted, 'the events asked for are compacted');
    return readSparseEvents(this.#view, query);
  }

  at(key: ByteString, revision: number): KeyValue | undefined {
    this.#assertIdle();
    if (revision < this.#view.compacted) return undefined;
    const entry = this.#view.space.find(key);
    const at = entry?.find(revision);
    return entry === undefined || at === undefined
      ? undefined
      : decodePair(this.#view.pairs.at(entry, at.main, at.sub));
  }

  /**
   * Returns `revision` if `key` changed at that revision, or the key's latest revision if `revision` is 0. Returns
   * undefined if there is no such change.
   */
  findChangeRevision(key: ByteString, revision: number): number | undefined {
    this.#assertIdle();
    const entry = this.#view.space.find(key);
    if (revision <= 0) return entry?.last.lastMain;
    return entry?.changedAt(revision) === true ? revision : undefined;
  }

  searchNewestChanges(query: ChangesQuery): NewestChanges {
    return new NewestChanges(this.#view.space, this.#view.compacted, query);
  }

  slice(from: ByteString, to: ByteString | undefined, revision: number, limits: SliceLimits): RangeSlice {
    this.#assertIdle();
    return readSlice(this.#view, from, to, revision, limits);
  }

  encodedSlice(
    from: ByteString,
    to: ByteString | undefined,
    revision: number,
    limits: SliceLimits,
    onPair: (pair: Uint8Array) => void,
  ): EncodedSlice {
    this.#assertIdle();
    return readEncodedSlice(this.#view, from, to, revision, limits, onPair);
  }

  measure(from: ByteString, to: ByteString | undefined, revision: number, limits: SliceLimits): MeasuredSlice {
    this.#assertIdle();
    return measureSlice(this.#view, from, to, revision, limits);
  }

  /**
   * Lists the live keys in a range without reading their values. Examines at most `keysMax` keys; `next` is the key to
   * resume from.
   */
  keys(from: ByteString, to: ByteString, keysMax: number): { keys: ByteString[]; next: ByteString | undefined } {
    this.#assertIdle();
    const keys: ByteString[] = [];
    const next = this.#view.space.scanSlice(from, to, keysMax, ({ key, last }) => {
      if (!last.ended) keys.push(key);
      return true;
    });
    return { keys, next };
  }

  children(query: ChildrenQuery, limits: ChildrenLimits): ChildrenSlice {
    this.#assertIdle();
    return readChildren(this.#view, query, limits);
  }

  knownCount(from: ByteString, to: ByteString | undefined, revision: number): number | undefined {
    this.#assertIdle();
    return this.#view.space.knownCount(from, to, revision);
  }

  /**
   * Starts hashing the store at `revision` (0 or less for the current revision). The hash is computed in slices while
   * the store keeps serving requests.
   */
  hash(revision: number, rule: HashRule = 'etcd'): KvHash | ReadErrorCode {
    this.#assertIdle();
    const at = revision <= 0 ? this.#view.current : revision;
    if (at > this.#view.current) return 'FutureRev';
    return at < this.#view.compacted ? 'Compacted' : new KvHash(this.#backend, this.#view, at, rule);
  }

  #onTxnEnd(puts: number, deletes: number, putBytes: number, events: Event[]): void {
    this.#writing = false;
    this.#revision = this.#view.current;
    this.#changes.puts += puts;
    this.#changes.deletes += deletes;
    this.#changes.putBytes += putBytes;
    if (puts + deletes > 1) this.#changes.txns++;
    this.#lastChangeCount = puts + deletes;
    if (puts + deletes > 0) this.#onRevision?.({ revision: this.#view.current, events });
  }

  #isEmpty(): boolean {
    let empty = true;
    this.#backend.scan('key', '', undefined, () => {
      empty = false;
      return false;
    });
    return empty;
  }

  #assertIdle(): void {
    assert(this.#restored, 'the store must be restored first');
    assert(!this.#writing, 'a write transaction is open: ask the writer');
  }
}

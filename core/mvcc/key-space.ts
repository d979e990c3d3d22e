/**
 * The index of all keys: live keys, ordered and counted, and deleted keys that have not been compacted yet. Tracks each
 * key's revisions but never reads key-value pairs. A put to a live key does not modify either tree.
 */
import { assert } from '../util/assert.ts';
import { BTree } from '../util/btree.ts';
import type { ByteString } from '../util/bytes.ts';
import { HistoryGrowth } from './history-growth.ts';
import { KeyCountLog } from './key-count-log.ts';
import { type Generation, KeyIndex } from './key-index.ts';
import { KeyLookup } from './key-lookup.ts';
import type { Revision } from './revision.ts';

/** Up to this many changes are scanned directly, without weighing the cost against the size of the range. */
const DIRECT_SCAN_CHANGES_MAX = 16;
/** Examining a key takes about as long as examining this many changes. */
const CHANGES_PER_KEY = 4;

export class KeySpace {
  readonly #liveKeys = new BTree<KeyIndex>();
  readonly #deletedKeys = new BTree<KeyIndex>();
  /** Cache of recently used tree entries. */
  readonly #lookup: KeyLookup;
  readonly #keyCountLog = new KeyCountLog();
  #liveBytes = 0;
  #historyBytes = 0;
  #historyRows = 0;
  readonly growth = new HistoryGrowth();
  /** Compaction candidates: keys with more than one revision or a tombstone. */
  readonly history = new Set<KeyIndex>();

  constructor(lookup: KeyLookup = new KeyLookup()) {
    this.#lookup = lookup;
  }

  get liveCount(): number {
    return this.#liveKeys.size;
  }

  /** Total row size of the newest key-value pair of each live key. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** Total size of all other rows, which compaction can free. */
  get historyBytes(): number {
    return this.#historyBytes;
  }

  get historyRows(): number {
    return this.#historyRows;
  }

  /** Records the row size of the last revision of `entry`. Must be called once for each put and tombstone. */
  recordWrite(entry: KeyIndex, bytes: number): void {
    const generation = entry.last;
    generation.lastBytes = bytes;
    if (generation.ended) {
      this.#historyBytes += bytes;
      this.#historyRows++;
    } else this.#liveBytes += bytes;
    this.growth.recordSize(generation.lastMain, this.#historyBytes);
  }

  /** Records the removal of a superseded row of size `bytes`. */
  recordRowRemoval(bytes: number): void {
    this.#historyBytes -= bytes;
    this.#historyRows--;
    this.growth.recordRemoval(bytes);
  }

  /** Returns the index entry for `key` if the key is live. */
  findLive(key: ByteString): KeyIndex | undefined {
    const entry = this.find(key);
    return entry?.live ? entry : undefined;
  }

  /** Returns the index entry for `key`, whether live or deleted. */
  find(key: ByteString): KeyIndex | undefined {
    let entry = this.#lookup.get(key);
    if (entry === undefined) {
      entry = this.#search(key);
      if (entry !== undefined) this.#lookup.add(entry);
    }
    return entry;
  }

  put(key: ByteString, main: number, sub: number): KeyIndex {
    const entry = this.find(key);
    if (entry?.live) {
      const generation = entry.last;
      this.#supersede(generation);
      generation.append(main, sub);
      generation.version++;
      if (!entry.isCompactionCandidate) this.#addToHistory(entry);
      return entry;
    }
    this.#keyCountLog.recordCreate(main, key);
    const created = this.#beginGeneration(key, entry, main, 1, false, main, sub);
    if (entry === undefined) this.#lookup.add(created);
    return created;
  }

  tombstone(entry: KeyIndex, main: number, sub: number): void {
    this.#keyCountLog.recordDelete(main, entry.key);
    this.#endGeneration(entry, main, sub);
  }

  /**
   * Adds a put found in the backend at startup. Rows must arrive in revision order. Returns undefined if the put
   * contradicts earlier rows.
   */
  restorePut(key: ByteString, at: Revision, created: number, version: number, bytes: number): KeyIndex | undefined {
    // Bypass the lookup cache: filling it with every key would take longer than the rest of startup.
    let entry = this.#search(key);
    if (entry?.live) {
      if (entry.last.created !== created) return undefined;
      this.#supersede(entry.last);
      entry.last.append(at.main, at.sub);
      entry.last.version = version;
      this.#addToHistory(entry);
    } else entry = this.#beginGeneration(key, entry, created, version, false, at.main, at.sub);
    this.recordWrite(entry, bytes);
    return entry;
  }

  /** Adds a tombstone found in the backend at startup. The puts before it may have been compacted. */
  restoreTombstone(key: ByteString, at: Revision, bytes: number): KeyIndex {
    let entry = this.#search(key);
    if (entry?.live) this.#endGeneration(entry, at.main, at.sub);
    else entry = this.#beginGeneration(key, entry, at.main, 0, true, at.main, at.sub);
    this.recordWrite(entry, bytes);
    return entry;
  }

  /** Call once all rows up to main revision `newest` have been restored. */
  finishRestore(newest: number): void {
    this.#keyCountLog.restart(newest);
  }

  /** Removes a key that has no revisions left after a compaction at `revision`. */
  remove(entry: KeyIndex, revision: number): void {
    assert(entry.ended && entry.lastMain <= revision, 'a key with revisions to keep stays in the index');
    this.#lookup.delete(entry.key);
    this.#deletedKeys.delete(entry.key);
    this.removeFromHistory(entry);
  }

  /** Removes a key from {@link history}. */
  removeFromHistory(entry: KeyIndex): void {
    entry.isCompactionCandidate = false;
    this.history.delete(entry);
  }

  /** Counts the live keys in [from, to). */
  countLive(from: ByteString, to: ByteString | undefined): number {
    return this.#liveKeys.countRange(from, to);
  }

  /** Counts the live and deleted keys in [from, to). */
  countAll(from: ByteString, to: ByteString | undefined): number {
    return this.#liveKeys.countRange(from, to) + this.#deletedKeys.countRange(from, to);
  }

  /** Visits the live keys in [from, to) in order until `visit` returns false. */
  scanLive(from: ByteString, to: ByteString | undefined, visit: (key: ByteString, entry: KeyIndex) => boolean): void {
    this.#liveKeys.scan(from, to, visit);
  }

  /**
   * Counts the keys in [from, to) that were live at `main`. Returns `undefined` if the revision is too old to count
   * without examining every key.
   */
  knownCount(from: ByteString, to: ByteString | undefined, main: number): number | undefined {
    const liveness = this.#keyCountLog;
    // After an outage, each client reads a small range at a revision that precedes the changes of the whole fleet.
    if (
      liveness.hasMoreSince(main, DIRECT_SCAN_CHANGES_MAX) &&
      liveness.hasMoreSince(main, CHANGES_PER_KEY * this.countAll(from, to))
    ) {
      return this.#countExisting(from, to, main);
    }
    const growth = liveness.growthSince(main, from, to);
    return growth === undefined ? undefined : this.countLive(from, to) - growth;
  }

  /**
   * Counts the keys in [from, to) that were live at `main`. Fast for recent revisions; otherwise examines every key.
   */
  countAt(from: ByteString, to: ByteString | undefined, main: number): number {
    return this.knownCount(from, to, main) ?? this.#countExisting(from, to, main);
  }

  #countExisting(from: ByteString, to: ByteString | undefined, main: number): number {
    let count = 0;
    this.#scanAll(from, to, (entry) => {
      if (entry.existedAt(main)) count++;
      return true;
    });
    return count;
  }

  /**
   * Visits the keys in [from, to) that were live at `main`, in order, along with their revision at that point. Stops
   * when `visit` returns false.
   */
  scanAt(
    from: ByteString,
    to: ByteString | undefined,
    main: number,
    visit: (entry: KeyIndex, at: Revision) => boolean,
  ): void {
    this.#scanAll(from, to, (entry) => {
      const at = entry.find(main);
      return at === undefined || visit(entry, at);
    });
  }

  /** Visits the live and deleted keys in [from, to) in order until `visit` returns false. */
  scanLiveAndDeleted(from: ByteString, to: ByteString | undefined, visit: (entry: KeyIndex) => boolean): void {
    this.#scanAll(from, to, visit);
  }

  /**
   * Visits at most `keysMax` live and deleted keys in [from, to), in order, until `visit` returns false. Returns the
   * key to resume from, or `undefined` at the end of the range.
   */
  scanSlice(
    from: ByteString,
    to: ByteString | undefined,
    keysMax: number,
    visit: (entry: KeyIndex) => boolean,
  ): ByteString | undefined {
    let left = keysMax;
    let next: ByteString | undefined;
    this.#scanAll(from, to, (entry) => {
      const shouldContinue = visit(entry) && --left > 0;
      if (!shouldContinue) next = `${entry.key}\0`;
      return shouldContinue;
    });
    return next;
  }

  #search(key: ByteString): KeyIndex | undefined {
    return this.#liveKeys.get(key) ?? (this.#deletedKeys.size === 0 ? undefined : this.#deletedKeys.get(key));
  }

  /** Visits live and deleted keys in key order. */
  #scanAll(from: ByteString, to: ByteString | undefined, visit: (entry: KeyIndex) => boolean): void {
    const live = this.#liveKeys.cursor(from);
    const dead = this.#deletedKeys.cursor(from);
    for (;;) {
      const liveKey = live.key;
      const deadKey = dead.key;
      const cursor = deadKey === undefined || (liveKey !== undefined && liveKey < deadKey) ? live : dead;
      const key = cursor.key;
      if (key === undefined || (to !== undefined && key >= to) || !visit(cursor.value)) return;
      cursor.advance();
    }
  }

  #beginGeneration(
    key: ByteString,
    existing: KeyIndex | undefined,
    created: number,
    version: number,
    ended: boolean,
    main: number,
    sub: number,
  ): KeyIndex {
    const entry = existing ?? new KeyIndex(key, created, version, ended, main, sub);
    if (existing !== undefined) existing.beginGeneration(created, version, ended, main, sub);
    if (ended) this.#deletedKeys.set(key, entry);
    else {
      if (existing !== undefined) this.#deletedKeys.delete(key);
      this.#liveKeys.set(key, entry);
    }
    if (entry.hasHistory) this.#addToHistory(entry);
    return entry;
  }

  #endGeneration(entry: KeyIndex, main: number, sub: number): void {
    const generation = entry.last;
    this.#supersede(generation);
    generation.append(main, sub);
    generation.ended = true;
    this.#liveKeys.delete(entry.key);
    this.#deletedKeys.set(entry.key, entry);
    this.#addToHistory(entry);
  }

  /** Moves the size of a live generation's last row from live bytes to history bytes. */
  #supersede({ lastBytes }: Generation): void {
    this.#liveBytes -= lastBytes;
    this.#historyBytes += lastBytes;
    this.#historyRows++;
  }

  #addToHistory(entry: KeyIndex): void {
    if (entry.isCompactionCandidate) return;
    entry.isCompactionCandidate = true;
    this.history.add(entry);
  }
}

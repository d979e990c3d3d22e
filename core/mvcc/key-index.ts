/**
 * The revisions of one key. A generation spans a key's lifetime, from its first put to its deletion. All revisions are
 * kept until they are compacted. The key-value pairs themselves live in the backend.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type { Revision } from './revision.ts';

/** Array elements per older revision. */
const STRIDE = 3;

/** Bit flags for a generation or key. Separate fields would make each object a third larger. */
const Flag = { ENDED: 1, LEASED: 2, LISTED: 4, QUEUED: 8, HOT: 16 } as const;

export class Generation {
  /** create_revision: the main revision of the first put, compacted or not. */
  created: number;
  /** The number of puts so far, compacted or not. */
  version: number;
  /** See {@link Flag}. */
  protected flags: number;
  #lastMain: number;
  #lastSub: number;
  /** Size of the last revision's row in bytes; 0 until it is known. */
  lastBytes: number;
  /** Flattened (main, sub, row size) triples for every revision but the last, in ascending order. */
  #olderRevisions: number[] | undefined;

  constructor(created: number, version: number, ended: boolean, main: number, sub: number, bytes = 0) {
    this.created = created;
    this.version = version;
    this.flags = ended ? Flag.ENDED : 0;
    this.#lastMain = main;
    this.#lastSub = sub;
    this.lastBytes = bytes;
    this.#olderRevisions = undefined;
  }

  /** Whether the last revision is a tombstone. */
  get ended(): boolean {
    return (this.flags & Flag.ENDED) !== 0;
  }

  set ended(value: boolean) {
    this.setFlag(Flag.ENDED, value);
  }

  protected setFlag(mark: number, value: boolean): void {
    this.flags = value ? this.flags | mark : this.flags & ~mark;
  }

  get length(): number {
    return this.#olderRevisions === undefined ? 1 : 1 + this.#olderRevisions.length / STRIDE;
  }

  get lastMain(): number {
    return this.#lastMain;
  }

  get lastSub(): number {
    return this.#lastSub;
  }

  append(main: number, sub: number, bytes = 0): void {
    assert(!this.ended, 'a generation ends with its tombstone');
    assert(main > this.#lastMain || (main === this.#lastMain && sub > this.#lastSub), 'revisions increase');
    if (this.#olderRevisions === undefined) this.#olderRevisions = [this.#lastMain, this.#lastSub, this.lastBytes];
    else this.#olderRevisions.push(this.#lastMain, this.#lastSub, this.lastBytes);
    this.#lastMain = main;
    this.#lastSub = sub;
    this.lastBytes = bytes;
  }

  at(index: number): Revision {
    const older = this.#olderRevisions;
    if (older === undefined || STRIDE * index === older.length) return { main: this.#lastMain, sub: this.#lastSub };
    return { main: older[STRIDE * index]!, sub: older[STRIDE * index + 1]! };
  }

  /** Row size of the revision at `index`. */
  bytesAt(index: number): number {
    return index === this.length - 1 ? this.lastBytes : this.#olderRevisions![STRIDE * index + 2]!;
  }

  isTombstone(index: number): boolean {
    return this.ended && index === this.length - 1;
  }

  /** Index of the newest revision whose main is at most `main`; -1 if all are newer. */
  findNewestIndex(main: number): number {
    let high = this.length - 1;
    if (this.#lastMain <= main) return high;
    let low = 0;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#olderRevisions![STRIDE * middle]! <= main) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /**
   * Counts the leading revisions that are invisible to reads at `main` or later. Everything exactly at `main` is kept,
   * including tombstones, because a watch may still start there and must see the whole revision.
   */
  countSuperseded(main: number): number {
    if (this.ended && this.lastMain < main) return this.length;
    const before = this.findNewestIndex(main - 1);
    return this.findNewestIndex(main) > before ? before + 1 : Math.max(0, before);
  }

  /** Reuses this object for the next generation and returns a copy of the previous generation. */
  rollOver(created: number, version: number, ended: boolean, main: number, sub: number): Generation {
    const previous = new Generation(
      this.created,
      this.version,
      this.ended,
      this.#lastMain,
      this.#lastSub,
      this.lastBytes,
    );
    previous.#olderRevisions = this.#olderRevisions;
    this.created = created;
    this.version = version;
    this.ended = ended;
    this.#lastMain = main;
    this.#lastSub = sub;
    this.lastBytes = 0;
    this.#olderRevisions = undefined;
    return previous;
  }

  /** Drops the `count` oldest revisions. The last revision is always kept. */
  dropFirst(count: number): void {
    assert(count < this.length, 'the last revision of a generation is removed with the generation');
    if (count > 0)
      this.#olderRevisions = count === this.length - 1 ? undefined : this.#olderRevisions!.slice(STRIDE * count);
  }
}

/**
 * The index entry for one key: its newest generation plus any earlier history. Most keys have one generation with one
 * revision, which fits in this single object. This matters at startup, when a million entries are allocated and
 * garbage-collected.
 */
export class KeyIndex extends Generation {
  readonly key: ByteString;
  /** Earlier generations, oldest first. */
  #earlierGenerations: Generation[] | undefined;
  /** The newest key-value pair in encoded form, if cached. Used only by PairCache and Pairs. */
  cachedPair: Uint8Array | undefined;
  /** Bytes that the cached pair counts against the cache limit. */
  cachedBytes: number;

  constructor(key: ByteString, created: number, version: number, ended: boolean, main: number, sub: number) {
    super(created, version, ended, main, sub);
    this.key = key;
    this.#earlierGenerations = undefined;
    this.cachedPair = undefined;
    this.cachedBytes = 0;
  }

  /** Whether the newest put had a lease, in which case the lessor must be notified when the key changes. */
  get leased(): boolean {
    return (this.flags & Flag.LEASED) !== 0;
  }

  set leased(value: boolean) {
    this.setFlag(Flag.LEASED, value);
  }

  /** Whether the key is in the set of compaction candidates. */
  get isCompactionCandidate(): boolean {
    return (this.flags & Flag.LISTED) !== 0;
  }

  set isCompactionCandidate(value: boolean) {
    this.setFlag(Flag.LISTED, value);
  }

  /** Used by PairCache only: whether the key is in its queue. */
  get queued(): boolean {
    return (this.flags & Flag.QUEUED) !== 0;
  }

  set queued(value: boolean) {
    this.setFlag(Flag.QUEUED, value);
  }

  /** Used by PairCache only: whether the key was read since it was queued. */
  get hot(): boolean {
    return (this.flags & Flag.HOT) !== 0;
  }

  set hot(value: boolean) {
    this.setFlag(Flag.HOT, value);
  }

  /** The newest generation. */
  get last(): Generation {
    return this;
  }

  /** The number of generations: at least one. */
  get generationCount(): number {
    return this.#earlierGenerations === undefined ? 1 : this.#earlierGenerations.length + 1;
  }

  /** Returns the generation at `index`, where 0 is the oldest. */
  generation(index: number): Generation {
    return this.#earlierGenerations?.[index] ?? this;
  }

  /** Begins a new generation, either because the key is recreated or because only its tombstone is known. */
  beginGeneration(created: number, version: number, ended: boolean, main: number, sub: number): void {
    const previous = this.rollOver(created, version, ended, main, sub);
    if (this.#earlierGenerations === undefined) this.#earlierGenerations = [previous];
    else this.#earlierGenerations.push(previous);
  }

  /** Drops the `count` oldest generations. The newest is always kept. */
  dropGenerations(count: number): void {
    assert(count < this.generationCount, 'the newest generation is removed with the key');
    if (count > 0)
      this.#earlierGenerations =
        count === this.generationCount - 1 ? undefined : this.#earlierGenerations!.slice(count);
  }

  get live(): boolean {
    return !this.ended;
  }

  /** Whether a later compaction can remove any of its revisions. */
  get hasHistory(): boolean {
    return this.#earlierGenerations !== undefined || this.length > 1 || this.ended;
  }

  /** The revision that a read at `main` sees; `undefined` if the key did not exist then. */
  find(main: number): Revision | undefined {
    const generation = this.#generationAt(main);
    if (generation === undefined) return undefined;
    const index = generation.findNewestIndex(main);
    return index < 0 || generation.isTombstone(index) ? undefined : generation.at(index);
  }

  /** Whether the key existed at `main`. */
  existedAt(main: number): boolean {
    const generation = this.#generationAt(main);
    if (generation === undefined) return false;
    const index = generation.findNewestIndex(main);
    return index >= 0 && !generation.isTombstone(index);
  }

  /** Whether the key was put or deleted at `main`. */
  changedAt(main: number): boolean {
    const generation = this.#generationAt(main);
    const index = generation?.findNewestIndex(main) ?? -1;
    return index >= 0 && generation!.at(index).main === main;
  }

  /** Returns the last generation that began at or before `main`. */
  #generationAt(main: number): Generation | undefined {
    if (this.created <= main) return this;
    const earlier = this.#earlierGenerations ?? [];
    let low = 0;
    let high = earlier.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (earlier[middle]!.created <= main) low = middle + 1;
      else high = middle;
    }
    return earlier[low - 1];
  }
}

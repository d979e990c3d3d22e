/**
 * Cache for serializable reads. A response is reused for a short time, only for callers with the same token, and only
 * until a write that passes through the proxy changes one of its keys. Bounded in bytes and entries; the least recently
 * used entry is dropped first.
 */

import type { ByteString } from '../../../core/util/bytes.ts';
import { toByteString } from '../../../core/util/bytes.ts';
import { IntervalTree, OPEN_END } from '../../../core/watch/interval-tree.ts';
import { encode } from '../../../core/wire/binary.ts';
import { RangeRequest, RangeResponse } from '../../../core/wire/messages.ts';

export interface ReadCacheLimits {
  /** 0 disables the cache. */
  readonly ageMaxMs: number;
  readonly bytesMax: number;
  readonly entriesMax: number;
}

/** The largest fraction of the cache that one response may occupy. */
const ENTRY_FRACTION_MAX = 1 / 16;
/** Fixed overhead per entry, on top of its payload. */
const ENTRY_OVERHEAD_BYTES = 512;

interface Entry {
  readonly id: string;
  readonly start: ByteString;
  readonly end: ByteString;
  readonly atRevision: number;
  /** Undefined until the response has arrived. */
  response: RangeResponse | undefined;
  bytes: number;
  /** When the read was sent, from `performance.now()`. */
  readonly readAtMs: number;
}

/** An in-flight read. Its response is cached unless a write invalidates it first. */
export interface PendingRead {
  /** Caches the response. */
  keep(response: RangeResponse): void;
  /** Discards the read after a failure. */
  drop(): void;
}

export class ReadCache {
  readonly #limits: ReadCacheLimits;
  /** Least recently used first. */
  readonly #entries = new Map<string, Entry>();
  /** Entries and in-flight reads, indexed by key range. */
  readonly #ranges = new IntervalTree<Entry>();
  /** In-flight reads whose responses must not be cached. */
  readonly #invalidatedReads = new WeakSet<Entry>();
  #bytes = 0;
  hits = 0;
  misses = 0;

  constructor(limits: ReadCacheLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#entries.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns this caller's cached response to a serializable read, if it is fresh enough. */
  find(callerId: string, request: RangeRequest, nowMs: number): RangeResponse | undefined {
    const id = computeCacheKey(callerId, request);
    const entry = this.#entries.get(id);
    if (entry?.response === undefined || nowMs - entry.readAtMs >= this.#limits.ageMaxMs) {
      if (entry !== undefined) this.#evict(entry);
      this.misses++;
      return undefined;
    }
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    this.hits++;
    return entry.response;
  }

  /** Must be called before the read is sent. */
  beginRead(callerId: string, request: RangeRequest, nowMs: number): PendingRead {
    const { key, range_end: end, revision } = request;
    const [start, to] = end === '' ? [key, `${key}\0`] : [key, end];
    if (this.#limits.ageMaxMs === 0 || (to !== OPEN_END && start >= to)) return { keep() {}, drop() {} };
    const entry: Entry = {
      id: computeCacheKey(callerId, request),
      start,
      end: to,
      atRevision: revision,
      response: undefined,
      bytes: 0,
      readAtMs: nowMs,
    };
    this.#ranges.add(entry.start, entry.end, entry);
    let isSettled = false;
    const pendingRead = {
      keep: (response: RangeResponse) => {
        if (isSettled || this.#invalidatedReads.delete(entry)) return;
        isSettled = true;
        this.#insert(entry, response);
      },
      drop: () => {
        if (isSettled || this.#invalidatedReads.delete(entry)) return;
        isSettled = true;
        this.#ranges.delete(entry.start, entry.end, entry);
      },
    };
    return pendingRead;
  }

  /** Invalidates `key`, or the range from `key` to `rangeEnd`, after a write that may have changed it. */
  invalidate(key: ByteString, rangeEnd: ByteString = ''): void {
    const found: Entry[] = [];
    if (rangeEnd === '') this.#ranges.match(key, found);
    else {
      this.#ranges.collectAll(found);
    }
    for (const entry of found) {
      if (rangeEnd !== '' && !overlaps(entry, key, rangeEnd)) continue;
      // A read at a fixed revision always returns the same result.
      if (entry.atRevision === 0) this.#evict(entry);
    }
  }

  /** Evicts reads at revisions before `revision`, which the store now rejects. */
  evictCompacted(revision: number): void {
    const found: Entry[] = [];
    this.#ranges.collectAll(found);
    for (const entry of found) if (entry.atRevision > 0 && entry.atRevision < revision) this.#evict(entry);
  }

  /** Evicts everything. Used when permissions change, or when it is unknown which keys changed. */
  clear(): void {
    const found: Entry[] = [];
    this.#ranges.collectAll(found);
    for (const entry of found) this.#evict(entry);
  }

  #insert(entry: Entry, response: RangeResponse): void {
    const bytes = encode(RangeResponse, response).length + 2 * entry.id.length + ENTRY_OVERHEAD_BYTES;
    const older = this.#entries.get(entry.id);
    if (older !== undefined) this.#evict(older);
    if (bytes > this.#limits.bytesMax * ENTRY_FRACTION_MAX) {
      this.#ranges.delete(entry.start, entry.end, entry);
      return;
    }
    entry.response = response;
    entry.bytes = bytes;
    this.#bytes += bytes;
    this.#entries.set(entry.id, entry);
    for (const oldest of this.#entries.values()) {
      if (this.#bytes <= this.#limits.bytesMax && this.#entries.size <= this.#limits.entriesMax) break;
      this.#evict(oldest);
    }
  }

  #evict(entry: Entry): void {
    this.#ranges.delete(entry.start, entry.end, entry);
    if (entry.response === undefined) {
      this.#invalidatedReads.add(entry);
      return;
    }
    this.#entries.delete(entry.id);
    this.#bytes -= entry.bytes;
  }
}

function overlaps({ start, end }: Entry, key: ByteString, rangeEnd: ByteString): boolean {
  return (end === OPEN_END || key < end) && (rangeEnd === OPEN_END || start < rangeEnd);
}

/** Ignores the `serializable` flag, because the response to a linearizable read can also serve serializable reads. */
function computeCacheKey(callerId: string, request: RangeRequest): string {
  return `${callerId}${toByteString(encode(RangeRequest, { ...request, serializable: true }))}`;
}

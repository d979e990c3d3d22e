/**
 * Incrementally reads the direct children of a prefix at a single revision. Compaction does not remove data that an
 * open reader needs. The search itself is in core/mvcc/children.ts.
 */
import { RosterError } from '../errors.ts';
import type { Child } from '../mvcc/kv-store.ts';
import { PinnedStore, type StoreSource } from '../mvcc/pinned-store.ts';
import { type ByteString, prefixEnd } from '../util/bytes.ts';

/** Maximum number of keys examined per step. This takes well under a millisecond, including one seek per group. */
export const CHILDREN_SCAN_KEYS_MAX = 1000;

export interface ChildrenRequest {
  /** '' for all keys. */
  readonly prefix: ByteString;
  /** Must not be empty. */
  readonly delimiter: ByteString;
  /** The first key or group to return. Must start with the prefix, or be '' to start from the beginning. */
  readonly from: ByteString;
  /** 0 for the current revision. */
  readonly revision: number;
  /** Maximum number of children; 0 for no limit. */
  readonly limit: number;
}

export class ChildrenReader {
  /** The caller must release this when done. */
  readonly pinned: PinnedStore;
  readonly #request: ChildrenRequest;
  readonly #to: ByteString | undefined;
  #from: ByteString | undefined;
  #remaining: number;

  private constructor(pinned: PinnedStore, request: ChildrenRequest) {
    this.pinned = pinned;
    this.#request = request;
    const end = prefixEnd(request.prefix);
    this.#to = end === '\0' ? undefined : end;
    this.#from = request.from === '' ? request.prefix : request.from;
    this.#remaining = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  }

  /** Returns Compacted or FutureRev when the revision cannot be read. */
  static open(source: StoreSource, request: ChildrenRequest): ChildrenReader | RosterError {
    const pinned = PinnedStore.at(source, request.revision);
    return pinned instanceof RosterError ? pinned : new ChildrenReader(pinned, request);
  }

  /** Whether the reader has returned all requested children. */
  get done(): boolean {
    return this.#from === undefined || this.#remaining === 0;
  }

  /**
   * The key at which a subsequent reader would resume, or undefined if nothing is left. The remaining range might
   * contain no live keys.
   */
  get next(): ByteString | undefined {
    return this.#from;
  }

  /**
   * Returns up to `maxChildren` more children, possibly none. Fails if a snapshot has replaced the state being read.
   */
  step(maxChildren: number): Child[] | RosterError {
    const replaced = this.pinned.checkReplaced();
    if (replaced !== undefined) return replaced;
    if (this.done) return [];
    const { prefix, delimiter, revision } = this.#request;
    const slice = this.pinned.store.children(
      // At an old revision, counting would have to look up every key.
      { prefix, delimiter, from: this.#from!, to: this.#to, revision: this.pinned.revision, count: revision <= 0 },
      { children: Math.min(maxChildren, this.#remaining), looks: CHILDREN_SCAN_KEYS_MAX },
    );
    this.#from = slice.next;
    this.#remaining -= slice.children.length;
    return slice.children;
  }
}

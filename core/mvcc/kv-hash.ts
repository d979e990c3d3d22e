/**
 * HashKV: a checksum of the keys at a revision and the changes since the last compaction, used to compare stores. It
 * depends only on the revision and the compact revision, because the index is used to exclude rows that a running
 * compaction has yet to remove. Computed in slices.
 */
import { type ByteString, fromByteString } from '../util/bytes.ts';
import { crc32c } from '../util/crc32.ts';
import type { Backend } from './backend.ts';
import type { ReadErrorCode } from './kv-store.ts';
import { decodePairKey } from './pairs.ts';
import type { ReadView } from './reader.ts';
import { isTombstoneKey, parseRevision, revisionKey } from './revision.ts';

/** Rows per slice. A slice takes well under a millisecond unless the values are very large. */
export const HASH_SLICE_ROWS = 200;
export const HASH_SLICE_BYTES = 128 * 1024;

export interface KvHashResult {
  hash: number;
  /** The hashed revision. */
  revision: number;
  /** The compact revision at the time of hashing. Results are only comparable if their compact revisions match. */
  compactRevision: number;
}

/**
 * Selects which rows at or below the compact revision are hashed.
 * - etcd: rows still visible at the requested revision, or all of them if no key is visible. Matches etcd's HashKV.
 * - members: rows visible at any revision since the compaction. Members use this hash to compare their stores. A
 *   change to this rule would look like corruption during a rolling upgrade.
 */
export type HashRule = 'etcd' | 'members';

export class KvHash {
  readonly #backend: Backend;
  readonly #view: ReadView;
  readonly #revision: number;
  readonly #rule: HashRule;
  #compactRevision = 0;
  #crc = 0;
  /** For the etcd rule: the hash to return if no key is live at the revision. Undefined once a live key is found. */
  #crcIfNoLiveKeys: number | undefined;
  #from: ByteString = '';

  /** `revision` must be readable now. */
  constructor(backend: Backend, view: ReadView, revision: number, rule: HashRule) {
    this.#backend = backend;
    this.#view = view;
    this.#revision = revision;
    this.#rule = rule;
    this.#begin();
  }

  /**
   * Hashes one slice. Returns `undefined` until the result is complete. If a compaction has removed rows since the last
   * step, restarts with the new compact revision or fails with Compacted.
   */
  step(): KvHashResult | ReadErrorCode | undefined {
    if (this.#view.compacted !== this.#compactRevision) {
      if (this.#revision < this.#view.compacted) return 'Compacted';
      this.#begin();
    }
    let rows = HASH_SLICE_ROWS;
    let bytes = HASH_SLICE_BYTES;
    let more = false;
    this.#backend.scan('key', this.#from, revisionKey(this.#revision + 1, 0), (rowKey, value) => {
      if (rows-- === 0 || bytes <= 0) {
        this.#from = rowKey;
        more = true;
        return false;
      }
      this.#add(rowKey, value);
      bytes -= rowKey.length + value.length;
      return true;
    });
    if (more) return undefined;
    return {
      hash: this.#crcIfNoLiveKeys ?? this.#crc,
      revision: this.#revision,
      compactRevision: this.#compactRevision,
    };
  }

  #begin(): void {
    this.#compactRevision = this.#view.compacted;
    // etcd seeds the hash with the bucket name.
    this.#crc = crc32c(fromByteString('key'));
    this.#crcIfNoLiveKeys = this.#rule === 'etcd' ? this.#crc : undefined;
    this.#from = '';
  }

  #add(rowKey: ByteString, value: Uint8Array): void {
    const { main, sub } = parseRevision(rowKey);
    const isNew = main > this.#compactRevision;
    const isTombstone = isTombstoneKey(rowKey);
    // Whether a completed compaction leaves a tombstone at exactly its revision depends on the etcd version.
    if (isTombstone && !isNew) return;
    const crcIfNoLiveKeys = this.#crcIfNoLiveKeys;
    if (isNew && crcIfNoLiveKeys === undefined) {
      this.#crc = hashRow(rowKey, value, this.#crc);
      return;
    }
    const entry = this.#view.space.find(decodePairKey(value));
    const isVisibleAt = (revision: number): boolean => {
      const newest = entry?.find(revision);
      return newest !== undefined && newest.main === main && newest.sub === sub;
    };
    const isLive = !isTombstone && isVisibleAt(this.#rule === 'etcd' ? this.#revision : this.#compactRevision);
    if (isNew || isLive) this.#crc = hashRow(rowKey, value, this.#crc);
    if (isLive) this.#crcIfNoLiveKeys = undefined;
    else if (crcIfNoLiveKeys !== undefined && (isNew || isVisibleAt(this.#compactRevision))) {
      this.#crcIfNoLiveKeys = hashRow(rowKey, value, crcIfNoLiveKeys);
    }
  }
}

function hashRow(rowKey: ByteString, value: Uint8Array, crc: number): number {
  return crc32c(value, crc32c(fromByteString(rowKey), crc));
}

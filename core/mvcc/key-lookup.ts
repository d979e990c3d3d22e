/**
 * Non-authoritative cache of recently used index entries, which avoids a tree search. Sharded by key hash so that
 * resizing any one shard is fast.
 */
import type { ByteString } from '../util/bytes.ts';
import type { KeyIndex } from './key-index.ts';

/**
 * Must be a power of two. With a million keys, each shard holds 16,000; a Map of that size doubles in about a
 * millisecond.
 */
const SHARD_COUNT = 64;
/**
 * A shard is cleared when it reaches this size: a Map with 2^18 entries takes 10 ms to double, and a Map is limited to
 * 2^24 entries.
 */
export const SHARD_ENTRIES_MAX = 1 << 18;
/** Maximum number of key characters to hash. */
const HASHED_CHARACTERS_MAX = 64;

export class KeyLookup {
  readonly #shardEntriesMax: number;
  readonly #shards: Map<ByteString, KeyIndex>[];

  constructor(shardEntriesMax: number = SHARD_ENTRIES_MAX) {
    this.#shardEntriesMax = shardEntriesMax;
    this.#shards = Array.from({ length: SHARD_COUNT }, () => new Map());
  }

  get size(): number {
    let size = 0;
    for (const shard of this.#shards) size += shard.size;
    return size;
  }

  /** Returns `undefined` if the key is not cached. */
  get(key: ByteString): KeyIndex | undefined {
    return this.#shards[computeShard(key)]!.get(key);
  }

  add(entry: KeyIndex): void {
    const at = computeShard(entry.key);
    let shard = this.#shards[at]!;
    if (shard.size >= this.#shardEntriesMax) {
      shard = new Map();
      this.#shards[at] = shard;
    }
    shard.set(entry.key, entry);
  }

  /** Call when `key` is removed from the index. */
  delete(key: ByteString): void {
    this.#shards[computeShard(key)]!.delete(key);
  }
}

/** Keys may differ at any position, so long keys are sampled at evenly spaced characters. */
function computeShard(key: ByteString): number {
  const { length } = key;
  const step = length <= HASHED_CHARACTERS_MAX ? 1 : Math.ceil(length / HASHED_CHARACTERS_MAX);
  let hash = length;
  for (let at = length - 1; at >= 0; at -= step) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  return (hash ^ (hash >>> 15)) & (SHARD_COUNT - 1);
}

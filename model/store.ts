/**
 * The store interface that the model depends on. Implemented by client/kv/model-store.ts and
 * console/store/model-store.ts.
 */
import type { ByteText } from './byte-text.ts';

export interface StoreEntry {
  readonly key: ByteText;
  readonly value: ByteText;
  readonly createRevision: number;
  readonly modRevision: number;
  /** Some implementations omit `leaseId` and `version`. */
  readonly leaseId?: bigint;
  readonly version?: number;
}

export interface LookupResult {
  /** In the order of the requested keys; undefined for a missing key. */
  readonly entries: readonly (StoreEntry | undefined)[];
  /** The store's current revision. */
  readonly revision: number;
}

export interface StoreListOptions {
  /** Defaults to the current revision. */
  readonly revision?: number;
  readonly keysOnly?: boolean;
}

/** Compares the revision at which a key was last modified, which is 0 for a missing key. */
export interface RevisionCondition {
  readonly key: ByteText;
  /** Applies to every key that starts with `key`. */
  readonly isPrefix?: boolean;
  readonly operator: 'equals' | 'less';
  readonly modRevision: number;
}

export interface Write {
  readonly key: ByteText;
  /** Undefined deletes the key. */
  readonly value: ByteText | undefined;
  /** `keep` also requires the key to exist. */
  readonly lease?: bigint | 'keep';
}

export interface StoreTransaction {
  readonly conditions: readonly RevisionCondition[];
  readonly writes: readonly Write[];
}

export interface Store {
  /** Reads keys at one revision, by default the current one. */
  get(keys: readonly ByteText[], revision?: number): Promise<LookupResult>;
  /** Reads a prefix in pages, all at one revision. */
  list(prefix: ByteText, options?: StoreListOptions): AsyncIterable<readonly StoreEntry[]>;
  /** Returns false, and writes nothing, if a condition does not hold. Limited to 4,096 writes; see nested-writes.ts. */
  commit(transaction: StoreTransaction): Promise<boolean>;
  /** Rejects if permissions, a schema or a limit forbid the writes. Writes nothing. */
  validate(writes: readonly Write[]): Promise<void>;
  isPermissionDenied(error: unknown): error is Error;
}

/** Resolves to undefined if the read fails with a permission error. */
export async function readIfPermitted<T>(store: Store, read: Promise<T>): Promise<T | undefined> {
  try {
    return await read;
  } catch (error) {
    if (store.isPermissionDenied(error)) return undefined;
    throw error;
  }
}

export async function listEntries(store: Store, prefix: ByteText, options?: StoreListOptions): Promise<StoreEntry[]> {
  const entries: StoreEntry[] = [];
  for await (const page of store.list(prefix, options)) for (const entry of page) entries.push(entry);
  return entries;
}

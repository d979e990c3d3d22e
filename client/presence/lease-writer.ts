/** Reconciles keys with the store, using a dedicated lease. Each `reconcile` call writes only the keys that differ. */
import { hasCode } from '../../core/errors.ts';
import type { Compare, KeyValue, RequestOp } from '../../core/wire/messages.ts';
import type { EtcdClient, KeptLease } from '../kv/api.ts';
import { splitIntoBatches } from '../kv/batches.ts';
import { isDenial } from '../kv/denial.ts';
import { del, get, getKeyValueAt, put, unchanged } from '../kv/txn.ts';

const BATCH_KEYS_MAX = 64;
/** Number of past leases to remember. A key attached to one of them does not belong to another writer. */
const OWN_LEASES_MAX = 16;

/** The value of each key; `undefined` if the key should not exist. */
export type DesiredKeys = ReadonlyMap<string, Uint8Array | undefined>;
type Batch = (readonly [key: string, value: Uint8Array | undefined])[];
type StoredMetadata = Pick<KeyValue, 'lease' | 'mod_revision'>;

interface MetadataRead {
  readonly revision: number | undefined;
  readonly stored: ReadonlyMap<string, StoredMetadata | undefined>;
}

export interface LeaseWriterOptions {
  readonly ttlSeconds: number;
  /** Write the keys even if the user lacks read permission. Changes by other writers then go unnoticed. */
  readonly allowWriteOnly: boolean;
  /** Called when the lease is lost, or when its renewals have failed for a whole TTL. */
  readonly onLeaseInDoubt: () => void;
}

export interface ReconcileResult {
  /** Changes after this revision have not been seen. Undefined if no key could be read. */
  revision: number | undefined;
  hasWritten: boolean;
  /** A desired key that another writer has taken over. */
  conflict: string | undefined;
}

export class LeaseWriter {
  readonly #client: Pick<EtcdClient, 'txn' | 'keepLease'>;
  readonly #options: LeaseWriterOptions;
  readonly #ownLeases: bigint[] = [];
  /**
   * Keys that have been reconciled at least once. The first write takes over a key; after that, a newer writer wins.
   */
  readonly #claimedKeys = new Set<string>();
  /** The last write of each key, so that values never have to be read back. Undefined while its outcome is unknown. */
  readonly #writes = new Map<string, (StoredMetadata & { value: Uint8Array }) | undefined>();
  #lease: KeptLease | undefined;

  constructor(client: Pick<EtcdClient, 'txn' | 'keepLease'>, options: LeaseWriterOptions) {
    this.#client = client;
    this.#options = options;
  }

  get lease(): KeptLease | undefined {
    return this.#lease;
  }

  /** Writes the desired keys and deletes keys that are no longer desired. */
  async reconcile(getDesired: () => DesiredKeys, signal: AbortSignal): Promise<ReconcileResult> {
    const lease = await this.#ensureLease(signal);
    const desired = getDesired();
    const dropped = [...this.#writes.keys()].filter((key) => !desired.has(key));
    for (const key of this.#claimedKeys) if (!desired.has(key)) this.#claimedKeys.delete(key);
    const result: ReconcileResult = { revision: undefined, hasWritten: false, conflict: undefined };
    try {
      const pairs = [...desired, ...dropped.map((key) => [key, undefined] as const)];
      for (const batch of splitIntoBatches(pairs, BATCH_KEYS_MAX, ([, value]) => value?.length ?? 0)) {
        let outcome: ReconcileResult | undefined;
        while (outcome === undefined) outcome = await this.#reconcileBatch(batch, lease.id, signal);
        for (const [key] of batch) if (desired.has(key)) this.#claimedKeys.add(key);
        result.revision ??= outcome.revision;
        result.conflict ??= outcome.conflict;
        result.hasWritten ||= outcome.hasWritten;
      }
    } catch (error) {
      if (hasCode(error, 'LeaseNotFound')) {
        // The lease expired or the store was restored, and no renewal has detected it yet.
        lease.close();
        this.#lease = undefined;
      }
      throw error;
    }
    return result;
  }

  /** Resolves with undefined if a key has changed between the read and the write. */
  async #reconcileBatch(batch: Batch, lease: bigint, signal: AbortSignal): Promise<ReconcileResult | undefined> {
    const keys = batch.map(([key]) => key);
    const read = await this.#readMetadata(keys, signal).catch((error: unknown) => {
      if (this.#options.allowWriteOnly && isDenial(error)) return undefined;
      throw error;
    });
    const compare: Compare[] = [];
    const changes: Batch = [];
    let conflict: string | undefined;
    for (const [key, value] of batch) {
      const stored = (read?.stored ?? this.#writes).get(key);
      if (read !== undefined) compare.push(unchanged(key, stored?.mod_revision ?? 0));
      if (this.#claimedKeys.has(key) && this.#isOwnedByOtherWriter(stored)) conflict = key;
      else if (value !== undefined) {
        if (stored?.lease !== lease || !this.#isLastWrite(key, value, stored)) changes.push([key, value]);
      } else if (stored !== undefined && this.#ownLeases.includes(stored.lease)) changes.push([key, undefined]);
      else this.#writes.delete(key);
    }
    if (changes.length === 0) return { revision: read?.revision, hasWritten: false, conflict };

    for (const [key, value] of changes) if (value !== undefined) this.#writes.set(key, undefined);
    const success = changes.map(([key, value]): RequestOp => (value === undefined ? del(key) : put(key, value, lease)));
    const { succeeded, header } = await this.#client.txn({ compare, success }, { signal });
    if (!succeeded) return undefined;
    const { revision } = header!;
    for (const [key, value] of changes) {
      if (value === undefined) this.#writes.delete(key);
      // Copied, because the caller may reuse its buffer.
      else this.#writes.set(key, { value: Uint8Array.from(value), lease, mod_revision: revision });
    }
    return { revision: read && revision, hasWritten: true, conflict };
  }

  /** etcd 3.7 omits leases from keys-only reads, so a key that has changed since the last write is read in full. */
  async #readMetadata(keys: readonly string[], signal: AbortSignal): Promise<MetadataRead> {
    const listed = await this.#client.txn({ success: keys.map((key) => get(key, { keys_only: true })) }, { signal });
    const stored = new Map<string, StoredMetadata | undefined>();
    const changed: string[] = [];
    for (const [index, key] of keys.entries()) {
      const found = getKeyValueAt(listed, index);
      const last = this.#writes.get(key);
      if (found?.lease !== 0n) stored.set(key, found);
      else if (found.mod_revision === last?.mod_revision) stored.set(key, last);
      else changed.push(key);
    }
    if (changed.length > 0) {
      const full = await this.#client.txn({ success: changed.map((key) => get(key)) }, { signal });
      for (const [index, key] of changed.entries()) stored.set(key, getKeyValueAt(full, index));
    }
    return { revision: listed.header?.revision, stored };
  }

  #isLastWrite(key: string, value: Uint8Array, stored: StoredMetadata): boolean {
    const last = this.#writes.get(key);
    return last?.mod_revision === stored.mod_revision && Buffer.compare(last.value, value) === 0;
  }

  #isOwnedByOtherWriter(stored: StoredMetadata | undefined): boolean {
    return stored !== undefined && stored.lease !== 0n && !this.#ownLeases.includes(stored.lease);
  }

  async #ensureLease(signal: AbortSignal): Promise<KeptLease> {
    if (this.#lease !== undefined && !this.#lease.lost.aborted) return this.#lease;
    const { ttlSeconds, onLeaseInDoubt } = this.#options;
    // Keep the lease through a store outage: it stays valid, and a full store would not grant a new one.
    const lease = await this.#client.keepLease(ttlSeconds, { signal, onOverdue: onLeaseInDoubt });
    lease.lost.addEventListener('abort', onLeaseInDoubt, { once: true });
    this.#lease = lease;
    this.#ownLeases.push(lease.id);
    if (this.#ownLeases.length > OWN_LEASES_MAX) this.#ownLeases.shift();
    return lease;
  }
}

/** Registers services in Roster or any other etcd v3 store. */

import type { Client } from '../../../client/etcd/client.ts';
import type { CallOptions, EtcdClient, KeepLeaseOptions, KeptLease, WatchHistory } from '../../../client/kv/api.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { del, get, guarded, hasLease, put, unchanged } from '../../../client/kv/txn.ts';
import { RosterError } from '../../../core/errors.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { EventType, type KeyValue, type RequestOp } from '../../../core/wire/messages.ts';
import type { Registry, RegistryWrite, StoredKey, WatchEnd } from './registry.ts';

export type StoreClient = Pick<EtcdClient, 'getPrefix' | 'range' | 'txn' | 'watch' | 'keepLease'> &
  Pick<Client, 'leaseTimeToLive' | 'resumeLease'>;

/**
 * Terminates a watch on every reconnect, because rereading all keys in one batch is cheaper than verifying each watch's
 * history.
 */
const ALWAYS_RESET: WatchHistory = { record() {}, findReset: async () => 0 };

export class EtcdRegistry implements Registry {
  readonly #client: StoreClient;

  /** The caller closes the client. */
  constructor(client: StoreClient) {
    this.#client = client;
  }

  async list(prefix: string, options: CallOptions, limit?: number): Promise<StoredKey[]> {
    const { kvs } = await (limit === undefined
      ? this.#client.getPrefix(prefix, options)
      : this.#client.range({ ...prefixRange(prefix), limit }, options));
    return kvs.map(toStoredKey);
  }

  async read(keys: readonly string[], options: CallOptions): Promise<(StoredKey | undefined)[]> {
    const success = keys.map((key) => get(key));
    const { responses } = await this.#client.txn({ compare: [], success, failure: [] }, options);
    return keys.map((_, at) => {
      const kv = responses[at]?.response_range?.kvs[0];
      return kv === undefined ? undefined : toStoredKey(kv);
    });
  }

  async write(writes: readonly RegistryWrite[], options: CallOptions): Promise<boolean> {
    const compare = writes.flatMap((write) => (write.kind === 'put' ? [hasLease(write.key, write.holder)] : []));
    return (await this.#client.txn({ compare, success: writes.map(toRequestOp), failure: [] }, options)).succeeded;
  }

  async watch(key: string, signal: AbortSignal, listener: (found: StoredKey | undefined) => void): Promise<WatchEnd> {
    try {
      for await (const item of this.#client.watch(key, { signal, history: ALWAYS_RESET })) {
        if (item.kind !== 'events') continue;
        for (const { type, kv } of item.events)
          listener(type === EventType.values.DELETE ? undefined : toStoredKey(kv));
      }
      return 'interrupted';
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      return 'rejected';
    }
  }

  keepLease(ttlSeconds: number, options: KeepLeaseOptions): Promise<KeptLease> {
    return this.#client.keepLease(ttlSeconds, options);
  }

  resumeLease(id: bigint, options: KeepLeaseOptions): Promise<KeptLease | undefined> {
    return this.#client.resumeLease(id, options);
  }

  async listLeaseKeys(id: bigint, options: CallOptions): Promise<string[]> {
    return (await this.#client.leaseTimeToLive(id, { ...options, keys: true })).keys.map(byteStringToUtf8);
  }

  async readLeaseTtlMs(id: bigint, options: CallOptions): Promise<number | undefined> {
    const { TTL: seconds } = await this.#client.leaseTimeToLive(id, options);
    return seconds < 0 ? undefined : seconds * 1_000;
  }
}

function toStoredKey(kv: KeyValue): StoredKey {
  const value = Buffer.from(kv.value).toString('utf8');
  return { key: byteStringToUtf8(kv.key), value, lease: kv.lease, revision: kv.mod_revision };
}

function toRequestOp(write: RegistryWrite): RequestOp {
  const { key } = write;
  if (write.kind === 'put') return put(key, new TextEncoder().encode(write.value), write.lease);
  const guard = write.kind === 'delete' ? hasLease(key, write.lease) : unchanged(key, write.seen.revision);
  return guarded(guard, del(key));
}

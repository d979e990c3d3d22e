/** What the store knows about shared addresses: who has registered each instance, and who has been admitted. */
import { readAuthStatus } from '../../client/etcd/auth-status.ts';
import type { Client } from '../../client/etcd/client.ts';
import { fetchAuthors } from '../../client/history/authors.ts';
import { decodeText } from '../../client/kv/key.ts';
import { put, unchanged } from '../../client/kv/txn.ts';
import { byteStringToUtf8, utf8ToByteString } from '../../core/util/bytes.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { DEFAULT_PREFIXES, formatInstanceKey } from '../../model/services/layout.ts';
import { ADDRESS_USERS_PREFIX, parseAddressUsers, serializeAddressUsers } from '../../model/traffic/address-record.ts';

/** A render waits for these calls, and must go ahead during an outage. */
const CALL_OPTIONS = { timeoutMs: 1_000 };

export interface AddressRecord {
  /** Undefined if the record is invalid. */
  readonly users: readonly string[] | undefined;
  readonly revision: number;
}

/** Every call rejects with a RosterError. */
export interface AddressStore {
  /** Returns the last writer of each instance, if it is known. Only the store's record of it is unforgeable. */
  lookUpUsers(instances: readonly CatalogInstance[]): Promise<(string | undefined)[]>;
  /** Keyed by address. */
  list(): Promise<Map<string, AddressRecord>>;
  /** Resolves to false if the record is no longer at `revision`, which is 0 for a new record. */
  write(address: string, users: readonly string[], revision: number): Promise<boolean>;
  delete(address: string): Promise<unknown>;
}

export function createAddressStore(client: Client): AddressStore {
  const lookUp = (prefix: string, instances: readonly CatalogInstance[]) => {
    const toKey = (instance: CatalogInstance) => utf8ToByteString(formatInstanceKey(prefix, instance));
    const changes = instances.map((each) => ({ key: toKey(each), mod_revision: each.modified }));
    return fetchAuthors(client, changes, CALL_OPTIONS);
  };
  return {
    async lookUpUsers(instances) {
      const [{ enabled }, ...layouts] = await Promise.all([
        readAuthStatus(client, CALL_OPTIONS),
        lookUp(DEFAULT_PREFIXES.json, instances),
        lookUp(DEFAULT_PREFIXES.address, instances),
      ]);
      // Without authentication, the store records the names in client certificates, but they all have the same rights.
      if (!enabled) return [];
      return instances.map((_, at) => layouts.map((authors) => authors[at]!).find(({ kind }) => kind === 'user')?.name);
    },
    async list() {
      const { kvs } = await client.getPrefix(ADDRESS_USERS_PREFIX, CALL_OPTIONS);
      return new Map(
        kvs.map(({ key, value, mod_revision }) => [
          byteStringToUtf8(key).slice(ADDRESS_USERS_PREFIX.length),
          { users: parseAddressUsers(decodeText(value)), revision: mod_revision },
        ]),
      );
    },
    async write(address, users, revision) {
      const key = utf8ToByteString(ADDRESS_USERS_PREFIX + address);
      const success = [put(key, Buffer.from(serializeAddressUsers(users)))];
      return (await client.txn({ compare: [unchanged(key, revision)], success }, CALL_OPTIONS)).succeeded;
    },
    delete: (address) => client.delete(ADDRESS_USERS_PREFIX + address, CALL_OPTIONS),
  };
}

/** Asks the store who has registered the instances at a shared address. */
import { readAuthStatus } from '../../client/etcd/auth-status.ts';
import type { Client } from '../../client/etcd/client.ts';
import { fetchAuthors } from '../../client/history/authors.ts';
import { utf8ToByteString } from '../../core/util/bytes.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { DEFAULT_PREFIXES, formatInstanceKey } from '../../model/services/layout.ts';
import { CALL_OPTIONS } from './decision-store.ts';

/** Returns the last writer of each instance, if it is known. Only the store's record of it is unforgeable. */
export async function lookUpUsers(
  client: Client,
  instances: readonly CatalogInstance[],
): Promise<(string | undefined)[]> {
  const lookUp = (prefix: string) => {
    const toKey = (instance: CatalogInstance) => utf8ToByteString(formatInstanceKey(prefix, instance));
    const changes = instances.map((each) => ({ key: toKey(each), mod_revision: each.modified }));
    return fetchAuthors(client, changes, CALL_OPTIONS);
  };
  const [{ enabled }, ...layouts] = await Promise.all([
    readAuthStatus(client, CALL_OPTIONS),
    lookUp(DEFAULT_PREFIXES.json),
    lookUp(DEFAULT_PREFIXES.address),
  ]);
  // Without authentication, the store records the names in client certificates, but they all have the same rights.
  if (!enabled) return [];
  return instances.map((_, at) => layouts.map((authors) => authors[at]!).find(({ kind }) => kind === 'user')?.name);
}

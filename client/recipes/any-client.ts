/** Validates the arguments common to all recipes: a client of either kind, and a name. */
import type { AnyClient, EtcdClient } from '../kv/api.ts';
import { invalidOption } from '../kv/call-options.ts';

/** Returns the underlying byte-level client. */
export function toEtcdClient(client: AnyClient): EtcdClient {
  const etcd = typeof client === 'object' && client !== null && 'etcd' in client ? client.etcd : client;
  if (typeof etcd?.txn !== 'function') throw invalidOption('client', 'a client returned by connect()', client);
  return etcd;
}

/** Converts the name of a lock, queue or other recipe to a string for use in its keys. Numbers are accepted too. */
export function toRecipeName(name: unknown): string {
  if (typeof name === 'string' || typeof name === 'number' || typeof name === 'bigint') return String(name);
  throw invalidOption('name', 'a string', name);
}

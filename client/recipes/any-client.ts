/** What all recipes are given: a client of either kind, and a name. */
import type { AnyClient, EtcdClient } from '../kv/api.ts';
import { wrong } from '../kv/call-options.ts';

/** The byte-level client. */
export function etcdOf(client: AnyClient): EtcdClient {
  const etcd = typeof client === 'object' && client !== null && 'etcd' in client ? client.etcd : client;
  if (typeof etcd?.txn !== 'function') throw wrong('client', 'a client returned by connect()', client);
  return etcd;
}

/** The name of a lock, queue or the like, as part of its keys. Numbers are names, too. */
export function nameOf(name: unknown): string {
  if (typeof name === 'string' || typeof name === 'number' || typeof name === 'bigint') return String(name);
  throw wrong('name', 'a string', name);
}

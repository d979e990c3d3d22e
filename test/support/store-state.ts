/** Reads all client-visible state from a store so that two stores can be compared. */
import type { Client } from '../../client/etcd/client.ts';

export interface StoreState {
  readonly revision: number;
  /** Each change since the last compaction, formatted as `revision type key=value lease`. */
  readonly changes: readonly string[];
  /** Each key-value pair with its revisions, version and lease. */
  readonly keyValues: readonly string[];
  readonly leases: Readonly<Record<string, unknown>>;
  readonly users: Readonly<Record<string, unknown>>;
  readonly roles: Readonly<Record<string, unknown>>;
}

/** If authentication is enabled, `credentials` is the root user as `name:password`. */
export async function readStoreState(client: Client, endpoint: string, credentials?: string): Promise<StoreState> {
  const { kvs, revision } = await client.getPrefix('');
  const decode = (bytes: Uint8Array) => Buffer.from(bytes).toString('latin1');
  const pairs = kvs.map(
    ({ key, value, create_revision, mod_revision, version, lease }) =>
      `${key}=${decode(value)} ${create_revision} ${mod_revision} ${version} ${lease}`,
  );
  const leases: Record<string, unknown> = {};
  for (const { ID } of (await client.leases()).leases) {
    const { grantedTTL, keys } = await client.leaseTimeToLive(ID, { keys: true });
    leases[ID.toString(16)] = { grantedTTL, keys: [...keys].sort() };
  }
  const callAuth = await createAuthCaller(endpoint, credentials);
  return {
    revision,
    changes: await readChangesUpTo(client, revision),
    keyValues: pairs,
    leases,
    users: await readAuthEntities(callAuth, 'user', 'name'),
    roles: await readAuthEntities(callAuth, 'role', 'role'),
  };
}

async function readChangesUpTo(client: Client, last: number): Promise<string[]> {
  const changes: string[] = [];
  if (last === 1) return changes;
  let from = 1;
  for (;;) {
    for await (const item of client.watch('', { prefix: true, start_revision: from, progress_notify: true })) {
      if (item.kind === 'compacted') from = item.compactRevision;
      if (item.kind === 'compacted') break;
      if (item.kind !== 'events') continue;
      for (const { type, kv } of item.events) {
        changes.push(`${item.revision} ${type} ${kv.key}=${Buffer.from(kv.value).toString('latin1')} ${kv.lease}`);
      }
      if (item.revision >= last) return changes;
    }
  }
}

export type AuthCaller = (path: string, body: object) => Promise<Record<string, unknown>>;

/**
 * Returns a function that calls `/v3/auth/...`, authenticated with `credentials` if given. The function rejects on an
 * error response.
 */
export async function createAuthCaller(endpoint: string, credentials?: string): Promise<AuthCaller> {
  let token = '';
  const callAuth: AuthCaller = async (path, body) => {
    const headers: Record<string, string> = token === '' ? {} : { Authorization: token };
    const response = await fetch(`http://${endpoint}/v3/auth/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
      headers,
    });
    const result = (await response.json()) as Record<string, unknown>;
    if (!response.ok) throw new Error(`${path}: ${JSON.stringify(result)}`);
    return result;
  };
  if (credentials === undefined) return callAuth;
  const [name, password] = credentials.split(':');
  token = String((await callAuth('authenticate', { name, password })).token);
  return callAuth;
}

async function readAuthEntities(
  callAuth: AuthCaller,
  kind: 'user' | 'role',
  field: string,
): Promise<Record<string, unknown>> {
  const found: Record<string, unknown> = {};
  const list = ((await callAuth(`${kind}/list`, {}))[`${kind}s`] ?? []) as string[];
  for (const name of list) {
    const { header: _, ...rest } = await callAuth(`${kind}/get`, { [field]: name });
    found[name] = rest;
  }
  return found;
}

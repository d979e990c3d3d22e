/** Reads all client-visible state from a store so that two stores can be compared. */
import type { Client } from '../../client/etcd/client.ts';

export interface StoreState {
  readonly revision: number;
  /** Each change since the last compaction, formatted as `revision type key=value lease`. */
  readonly changes: readonly string[];
  /** Each key-value pair with its revisions, version and lease. */
  readonly pairs: readonly string[];
  readonly leases: Readonly<Record<string, unknown>>;
  readonly users: Readonly<Record<string, unknown>>;
  readonly roles: Readonly<Record<string, unknown>>;
}

/** If authentication is enabled, `credentials` is the root user as `name:password`. */
export async function stateOf(client: Client, endpoint: string, login?: string): Promise<StoreState> {
  const { kvs, revision } = await client.getPrefix('');
  const text = (bytes: Uint8Array) => Buffer.from(bytes).toString('latin1');
  const pairs = kvs.map(
    ({ key, value, create_revision, mod_revision, version, lease }) =>
      `${key}=${text(value)} ${create_revision} ${mod_revision} ${version} ${lease}`,
  );
  const leases: Record<string, unknown> = {};
  for (const { ID } of (await client.leases()).leases) {
    const { grantedTTL, keys } = await client.leaseTimeToLive(ID, { keys: true });
    leases[ID.toString(16)] = { grantedTTL, keys: [...keys].sort() };
  }
  const ask = await authCalls(endpoint, login);
  return {
    revision,
    changes: await changesUpTo(client, revision),
    pairs,
    leases,
    users: await each(ask, 'user', 'name'),
    roles: await each(ask, 'role', 'role'),
  };
}

async function changesUpTo(client: Client, last: number): Promise<string[]> {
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

export type AuthCalls = (path: string, body: object) => Promise<Record<string, unknown>>;

/**
 * Returns a function that calls `/v3/auth/...`, authenticated with `credentials` if given. The function rejects on an
 * error response.
 */
export async function authCalls(endpoint: string, login?: string): Promise<AuthCalls> {
  let token = '';
  const ask: AuthCalls = async (path, body) => {
    const headers: Record<string, string> = token === '' ? {} : { Authorization: token };
    const response = await fetch(`http://${endpoint}/v3/auth/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
      headers,
    });
    const answer = (await response.json()) as Record<string, unknown>;
    if (!response.ok) throw new Error(`${path}: ${JSON.stringify(answer)}`);
    return answer;
  };
  if (login === undefined) return ask;
  const [name, password] = login.split(':');
  token = String((await ask('authenticate', { name, password })).token);
  return ask;
}

async function each(ask: AuthCalls, kind: 'user' | 'role', field: string): Promise<Record<string, unknown>> {
  const found: Record<string, unknown> = {};
  const list = ((await ask(`${kind}/list`, {}))[`${kind}s`] ?? []) as string[];
  for (const name of list) {
    const { header: _, ...rest } = await ask(`${kind}/get`, { [field]: name });
    found[name] = rest;
  }
  return found;
}

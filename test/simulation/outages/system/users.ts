/**
 * Each client authenticates as its own user, with a role of the same name. The credentials have no effect if
 * authentication is disabled.
 */
import { Client } from '../../../../client/etcd/client.ts';
import { prefixRange } from '../../../../client/kv/key.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { PermissionType } from '../../../../core/wire/messages.ts';
import type { Grant } from '../../../../model/access/presets.ts';
import { ENDPOINTS } from './store.ts';

const PASSWORD = 'simulated';
const { READ, WRITE, READWRITE } = PermissionType.values;
const PERMISSION_TYPES = { read: READ, write: WRITE, readwrite: READWRITE };

export const connect = (user: string): Client =>
  new Client({ endpoints: ENDPOINTS, author: '', user, password: PASSWORD });

export async function enableAuth(client: Client, users: ReadonlyMap<string, readonly Grant[]>): Promise<void> {
  for (const [name, grants] of [['root', []] as const, ...users]) {
    await client.call(rpcs.userAdd, { name, password: PASSWORD });
    await client.call(rpcs.roleAdd, { name });
    await client.call(rpcs.userGrantRole, { user: name, role: name });
    await grant(client, name, grants);
  }
  await client.call(rpcs.authEnable, {});
}

export async function grant(client: Client, name: string, grants: readonly Grant[]): Promise<void> {
  for (const { prefix, access } of grants) {
    await client.call(rpcs.roleGrantPermission, {
      name,
      perm: { permType: PERMISSION_TYPES[access], ...prefixRange(prefix) },
    });
  }
}

export async function revoke(client: Client, role: string, grants: readonly Grant[]): Promise<void> {
  for (const prefix of new Set(grants.map(({ prefix }) => prefix)))
    await client.call(rpcs.roleRevokePermission, { role, ...prefixRange(prefix) });
}

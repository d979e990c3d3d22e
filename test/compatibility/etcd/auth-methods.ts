/** Maps operations to RPCs, and lists every JSON gateway path shared by etcd 3.4 and 3.7. */
import type { ClientRpc } from '../../../core/rpc/rpc.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { UnaryOperation } from './operations.ts';

/** Returns the RPC that an operation calls. */
export function lookupMethod(op: UnaryOperation['op']): ClientRpc<object, object> {
  return rpcs[op] as unknown as ClientRpc<object, object>;
}

/** JSON gateway paths, keyed by RPC path. */
export const JSON_PATHS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    range: '/v3/kv/range',
    put: '/v3/kv/put',
    deleteRange: '/v3/kv/deleterange',
    txn: '/v3/kv/txn',
    compact: '/v3/kv/compaction',
    leaseGrant: '/v3/lease/grant',
    leaseRevoke: '/v3/kv/lease/revoke',
    leaseTimeToLive: '/v3/kv/lease/timetolive',
    leaseLeases: '/v3/kv/lease/leases',
    authEnable: '/v3/auth/enable',
    authDisable: '/v3/auth/disable',
    authenticate: '/v3/auth/authenticate',
    userAdd: '/v3/auth/user/add',
    userGet: '/v3/auth/user/get',
    userList: '/v3/auth/user/list',
    userDelete: '/v3/auth/user/delete',
    userChangePassword: '/v3/auth/user/changepw',
    userGrantRole: '/v3/auth/user/grant',
    userRevokeRole: '/v3/auth/user/revoke',
    roleAdd: '/v3/auth/role/add',
    roleGet: '/v3/auth/role/get',
    roleList: '/v3/auth/role/list',
    roleDelete: '/v3/auth/role/delete',
    roleGrantPermission: '/v3/auth/role/grant',
    roleRevokePermission: '/v3/auth/role/revoke',
  }).map(([op, path]) => [lookupMethod(op as UnaryOperation['op']).path, path]),
);

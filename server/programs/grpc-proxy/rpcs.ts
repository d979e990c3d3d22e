/** RPCs that the proxy forwards unchanged, because their messages contain no keys or addresses to rewrite. */
import type { Rpc } from '../../../core/rpc/rpc.ts';
import { rpcs } from '../../../core/rpc/table.ts';

// biome-ignore lint/suspicious/noExplicitAny: a list holds RPCs of every type
type AnyRpc = Rpc<any, any>;

export const passthroughRpcs: readonly AnyRpc[] = [
  rpcs.leaseGrant,
  rpcs.leaseLeases,
  rpcs.memberAdd,
  rpcs.memberRemove,
  rpcs.memberUpdate,
  rpcs.memberPromote,
  rpcs.alarm,
  rpcs.status,
  rpcs.defragment,
  rpcs.hash,
  rpcs.hashKv,
  rpcs.moveLeader,
  rpcs.downgrade,
  rpcs.authStatus,
  rpcs.authenticate,
  rpcs.userGet,
  rpcs.userList,
  rpcs.roleGet,
  rpcs.roleList,
  rpcs.tokenCreate,
  rpcs.tokenExchange,
  rpcs.identity,
  rpcs.credentialList,
  rpcs.caBundle,
  rpcs.hostEnroll,
  rpcs.hostCheckIn,
  rpcs.hostForget,
  rpcs.rejectedHosts,
  rpcs.certificateRevoke,
  rpcs.revocationList,
  rpcs.accessExport,
];

/** These RPCs change permissions, or keys that the request does not name, so they invalidate the whole cache. */
export const invalidatingRpcs: readonly AnyRpc[] = [
  rpcs.leaseRevoke,
  rpcs.authEnable,
  rpcs.authDisable,
  rpcs.userAdd,
  rpcs.userDelete,
  rpcs.userChangePassword,
  rpcs.userGrantRole,
  rpcs.userRevokeRole,
  rpcs.roleAdd,
  rpcs.roleDelete,
  rpcs.roleGrantPermission,
  rpcs.roleRevokePermission,
  rpcs.tokenRevoke,
  rpcs.tokenLogout,
  rpcs.hostRevoke,
];

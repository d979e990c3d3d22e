/**
 * Differential test operations as plain data that fast-check can shrink and print. Revisions and lease IDs are symbolic
 * because their values are only known at send time, and server-assigned IDs differ between the two servers.
 */
import type * as m from '../../../core/wire/messages.ts';

/** A revision expressed as an offset from a base that is known at send time. */
export interface RevisionRef {
  revisionOf: 'zero' | 'start' | 'compacted' | 'current';
  plus: number;
}

/** The ID of the lease in this slot, or an unknown ID if none was granted. */
export interface LeaseRef {
  leaseIn: number;
}

/** A value of this many identical bytes. Printing large values in full would make a sequence unreadable. */
export interface Fill {
  fill: number;
}

/** A request with symbolic values. Missing fields take their defaults. */
export type Symbolic<T> = T extends number
  ? number | RevisionRef
  : T extends bigint
    ? bigint | LeaseRef
    : T extends Uint8Array
      ? Uint8Array | Fill
      : T extends string | boolean | undefined
        ? T
        : T extends (infer E)[]
          ? Symbolic<E>[]
          : { [K in keyof T]?: Symbolic<T[K]> };

export type UnaryOperation =
  | { op: 'range'; request: Symbolic<m.RangeRequest> }
  | { op: 'put'; request: Symbolic<m.PutRequest> }
  | { op: 'deleteRange'; request: Symbolic<m.DeleteRangeRequest> }
  | { op: 'txn'; request: Symbolic<m.TxnRequest> }
  | { op: 'compact'; request: Symbolic<m.CompactionRequest> }
  /** The slot determines the lease ID. See LEASE_IDS. */
  | { op: 'leaseGrant'; slot: number; ttlSeconds: bigint }
  | { op: 'leaseRevoke'; request: Symbolic<m.LeaseRevokeRequest> }
  | { op: 'leaseTimeToLive'; request: Symbolic<m.LeaseTimeToLiveRequest> }
  | { op: 'leaseLeases' }
  | AuthOperation;

/** User and role operations. The password equals the username unless it is intentionally wrong. */
export type AuthOperation =
  | { op: 'authEnable'; request: object }
  | { op: 'authDisable'; request: object }
  /** The returned token becomes the user's latest token. */
  | { op: 'authenticate'; request: Partial<m.AuthenticateRequest> }
  | { op: 'userAdd'; request: Partial<m.AuthUserAddRequest> }
  | { op: 'userGet'; request: Partial<m.AuthUserGetRequest> }
  | { op: 'userList'; request: object }
  | { op: 'userDelete'; request: Partial<m.AuthUserDeleteRequest> }
  | { op: 'userChangePassword'; request: Partial<m.AuthUserChangePasswordRequest> }
  | { op: 'userGrantRole'; request: Partial<m.AuthUserGrantRoleRequest> }
  | { op: 'userRevokeRole'; request: Partial<m.AuthUserRevokeRoleRequest> }
  | { op: 'roleAdd'; request: Partial<m.AuthRoleAddRequest> }
  | { op: 'roleGet'; request: Partial<m.AuthRoleGetRequest> }
  | { op: 'roleList'; request: object }
  | { op: 'roleDelete'; request: Partial<m.AuthRoleDeleteRequest> }
  | { op: 'roleGrantPermission'; request: Partial<m.AuthRoleGrantPermissionRequest> }
  | { op: 'roleRevokePermission'; request: Partial<m.AuthRoleRevokePermissionRequest> };

export type StreamOperation =
  | { op: 'leaseKeepAlive'; request: Symbolic<m.LeaseKeepAliveRequest> }
  | { op: 'watch'; stream: number; request: Symbolic<m.WatchCreateRequest> }
  /** Cancels the stream's nth active watch (modulo the watch count), or an unknown ID if there is none. */
  | { op: 'cancelWatch'; stream: number; nth: number }
  | { op: 'cancelUnknown'; stream: number; id: bigint }
  | { op: 'progress'; stream: number }
  /** Sends an empty message. */
  | { op: 'watchNothing'; stream: number }
  /** Attaches these keys to a lease with the minimum TTL and waits for it to expire. */
  | { op: 'leaseExpire'; keys: readonly string[] }
  /** The client closes its side of the stream, and the slot gets a new stream. */
  | { op: 'halfClose'; stream: number }
  | { op: 'closeStream'; stream: number };

/**
 * The caller is a user with its latest or previous token, or a client that sends `raw` as its token. Operations without
 * a caller run as the administrator, who has full access (root while auth is enabled).
 */
export type Caller = { user: string; token: 'last' | 'before' } | { raw: string } | 'nobody';

export type Operation = (UnaryOperation | StreamOperation) & { by?: Caller };

/**
 * Lease IDs by slot, where 0 lets the server assign the ID. The fixed IDs compare the same way against an assigned
 * 63-bit ID on both servers.
 */
export const LEASE_IDS: readonly bigint[] = [1n, 2n, -7n, 2n ** 63n - 1n, 0n, 0n];
/** The ID used for a slot with no lease. */
export const NO_LEASE = 424_242n;

/** The lease ID used by `leaseExpire`. */
export const SHORT_LEASE_ID = 777n;

export const WATCH_STREAMS = 3;
/** Both servers run with this --max-txn-ops so that short transactions can hit the limit. */
export const TXN_OPS_MAX = 8;

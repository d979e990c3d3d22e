/**
 * The operations of the differential test as plain data, which fast-check can shrink and print. Revisions and lease ids
 * are symbolic, because their values are known only when an operation is sent, and ids chosen by a server differ
 * between the two.
 */
import type * as m from '../../../core/wire/messages.ts';

/** A revision as a distance from one that is known when the operation is sent. */
export interface RevisionRef {
  revisionOf: 'zero' | 'start' | 'compacted' | 'current';
  plus: number;
}

/** The id of the lease in this slot; an unknown id if none was granted. */
export interface LeaseRef {
  leaseIn: number;
}

/** This many equal bytes. Written out, large values would make a sequence unreadable. */
export interface Fill {
  fill: number;
}

/** A request with symbolic values. Missing fields have their defaults. */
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
  /** The slot determines the id: see LEASE_IDS. */
  | { op: 'leaseGrant'; slot: number; ttlSeconds: bigint }
  | { op: 'leaseRevoke'; request: Symbolic<m.LeaseRevokeRequest> }
  | { op: 'leaseTimeToLive'; request: Symbolic<m.LeaseTimeToLiveRequest> }
  | { op: 'leaseLeases' }
  | AuthOperation;

/** Users and roles. The password is the name of the user, except where it is meant to be wrong. */
export type AuthOperation =
  | { op: 'authEnable'; request: object }
  | { op: 'authDisable'; request: object }
  /** The returned token becomes the last one of the user. */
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
  /** Cancels the nth active watch of the stream, modulo their number; an unknown id if there is none. */
  | { op: 'cancelWatch'; stream: number; nth: number }
  | { op: 'cancelUnknown'; stream: number; id: bigint }
  | { op: 'progress'; stream: number }
  /** An empty message. */
  | { op: 'watchNothing'; stream: number }
  /** A lease with the shortest TTL and these keys expires. */
  | { op: 'leaseExpire'; keys: readonly string[] }
  /** The client closes its side of the stream. The slot gets a new one. */
  | { op: 'halfClose'; stream: number }
  | { op: 'closeStream'; stream: number };

/**
 * The caller: a user with its last token or the one before it, or a client that sends `raw` as its token. Operations
 * without a caller come from the administrator, who may do everything: root while auth is enabled.
 */
export type Caller = { user: string; token: 'last' | 'before' } | { raw: string } | 'nobody';

export type Operation = (UnaryOperation | StreamOperation) & { by?: Caller };

/**
 * Ids of the lease slots; with 0, the server chooses. The others compare with a chosen id (63 bits) alike on both
 * servers.
 */
export const LEASE_IDS: readonly bigint[] = [1n, 2n, -7n, 2n ** 63n - 1n, 0n, 0n];
/** The id for a slot without a lease. */
export const NO_LEASE = 424_242n;

/** The lease of `leaseExpire`. */
export const SHORT_LEASE_ID = 777n;

export const WATCH_STREAMS = 3;
/** Both servers run with this --max-txn-ops, so that short transactions reach it. */
export const TXN_OPS_MAX = 8;

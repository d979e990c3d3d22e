/**
 * The permissions that each request type requires while auth is enabled. They are checked when an entry is applied, and
 * also when the same requests and reads are served. Access is denied by default: a type that is missing from the table
 * is a compile error, and a request without a requester is rejected.
 */
import { RosterError, rosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import type {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  WatchCreateRequest,
} from '../wire/messages.ts';
import type { InternalRequest, V2Request } from '../wire/stored.ts';
import { V2Op } from '../wire/stored.ts';
import type { AuthStore, MaybeError } from './auth-store.ts';
import { verifyCredential } from './credential-rules.ts';
import { BACKUP_ROLE, type Permit } from './permit.ts';

/** The keys attached to each lease. */
export interface LeaseKeys {
  /** Empty if the lease does not exist. */
  getKeys(lease: bigint): Iterable<ByteString>;
}

const { UPDATE: V2_UPDATE, POST: V2_POST } = V2Op.values;

export function denyUnless(permitted: boolean): MaybeError {
  return permitted ? undefined : rosterError('PermissionDenied');
}

export function requireRoot(permit: Permit): MaybeError {
  return denyUnless(permit.isRoot);
}

/** A snapshot also contains password hashes, so permission to read all keys is not enough. */
export function authorizeSnapshot(permit: Permit): MaybeError {
  return denyUnless(permit.isRoot || (permit.hasRole(BACKUP_ROLE) && permit.mayRead('\0', '\0')));
}

/** Allows any user. The caller has already checked that the request is authenticated. */
export function allowAnyUser(): MaybeError {
  return undefined;
}

export function authorizeRange(
  permit: Permit,
  { key, range_end }: Pick<RangeRequest, 'key' | 'range_end'>,
): MaybeError {
  return denyUnless(permit.mayRead(key, range_end));
}

/** Checks the full requested range: an open-ended watch covers more than its start key (GHSA-xg4h-6gfc-h4m8). */
export function authorizeWatch(permit: Permit, { key, range_end }: WatchCreateRequest): MaybeError {
  return denyUnless(permit.mayRead(key === '' ? '\0' : key, range_end));
}

/**
 * Attaching a key to a lease affects when the lease's other keys are deleted, so the user needs write access to all of
 * them.
 */
export function authorizePut(permit: Permit, request: PutRequest, leases: LeaseKeys): MaybeError {
  const { key, prev_kv, lease } = request;
  if (!permit.mayWrite(key, '')) return rosterError('PermissionDenied');
  if (prev_kv && !permit.mayRead(key, '')) return rosterError('PermissionDenied');
  return lease === 0n ? undefined : authorizeLeaseWrite(permit, lease, leases);
}

export function authorizeDeleteRange(permit: Permit, { key, range_end, prev_kv }: DeleteRangeRequest): MaybeError {
  if (!permit.mayWrite(key, range_end)) return rosterError('PermissionDenied');
  return denyUnless(!prev_kv || permit.mayRead(key, range_end));
}

/** Checks all compares and both branches at any depth, because even the branch taken leaks information. */
export function authorizeTxn(permit: Permit, { compare, success, failure }: TxnRequest, leases: LeaseKeys): MaybeError {
  if (permit.isRoot) return undefined;
  for (const { key, range_end } of compare) {
    if (!permit.mayRead(key, range_end)) return rosterError('PermissionDenied');
  }
  return authorizeOps(permit, success, leases) ?? authorizeOps(permit, failure, leases);
}

function authorizeOps(permit: Permit, ops: readonly RequestOp[], leases: LeaseKeys): MaybeError {
  for (const op of ops) {
    const error = authorizeOp(permit, op, leases);
    if (error !== undefined) return error;
  }
  return undefined;
}

function authorizeOp(permit: Permit, op: RequestOp, leases: LeaseKeys): MaybeError {
  if (op.request_range !== undefined) return authorizeRange(permit, op.request_range);
  if (op.request_put !== undefined) return authorizePut(permit, op.request_put, leases);
  if (op.request_delete_range !== undefined) return authorizeDeleteRange(permit, op.request_delete_range);
  if (op.request_txn !== undefined) return authorizeTxn(permit, op.request_txn, leases);
  return rosterError('PermissionDenied');
}

/** Revoking or renewing a lease requires write access to all of its keys. */
export function authorizeLeaseWrite(permit: Permit, lease: bigint, leases: LeaseKeys): MaybeError {
  if (permit.isRoot) return undefined;
  for (const key of leases.getKeys(lease)) if (!permit.mayWrite(key, '')) return rosterError('PermissionDenied');
  return undefined;
}

/** Returning keys to a user requires read access to them. */
export function authorizeKeyReads(permit: Permit, keys: Iterable<ByteString>): MaybeError {
  if (permit.isRoot) return undefined;
  for (const key of keys) if (!permit.mayRead(key, '')) return rosterError('PermissionDenied');
  return undefined;
}

/** A v2 node that is read or watched. */
export interface V2ReadTarget {
  readonly path: ByteString;
  /** Whether the request includes the node's descendants. */
  readonly subtree: boolean;
  /** False if the request addresses a directory with a trailing slash and the node is known to be a directory. */
  readonly itself?: boolean;
}

/** All keys under `path` sort between `path/` and `path0`. The root path is just `/`. */
function getSubtreeRange(path: ByteString): readonly [ByteString, ByteString] {
  return path === '/' ? ['/', '0'] : [`${path}/`, `${path}0`];
}

export function authorizeV2Read(permit: Permit, { path, subtree, itself = true }: V2ReadTarget): MaybeError {
  return denyUnless((!itself || permit.mayRead(path, '')) && (!subtree || permit.mayRead(...getSubtreeRange(path))));
}

/**
 * A request that deletes a directory and its contents, immediately or when its TTL expires, requires write access to
 * the whole subtree. A comparison leaks information about the value, as in a transaction, so it requires read access.
 */
export function authorizeV2Write(permit: Permit, request: V2Request): MaybeError {
  const { path, dir, recursive, has_ttl, prev_value, prev_index, op } = request;
  // The store chooses the key name, so it can be anywhere in the subtree.
  if (op === V2_POST) return denyUnless(permit.mayWrite(...getSubtreeRange(path)));
  const subtree = recursive || (has_ttl && (dir || op === V2_UPDATE));
  const canWrite = permit.mayWrite(path, '') && (!subtree || permit.mayWrite(...getSubtreeRange(path)));
  const hasCompare = prev_value.length > 0 || prev_index !== 0n;
  return denyUnless(canWrite && (!hasCompare || permit.mayRead(path, '')));
}

// ---- log entries

/** The kinds of log entries. */
export type EntryKind = Exclude<keyof InternalRequest, 'id' | 'requester' | 'time_ms' | 'signature'>;

/** Marks entries that members propose internally rather than on behalf of a client. */
const CLUSTER_INTERNAL = 'cluster';

type EntryAuthorizer<K extends EntryKind> =
  | typeof CLUSTER_INTERNAL
  | ((permit: Permit, request: NonNullable<InternalRequest[K]>, leases: LeaseKeys) => MaybeError);

const ENTRY_AUTHORIZERS: { readonly [K in EntryKind]-?: EntryAuthorizer<K> } = {
  put: authorizePut,
  txn: authorizeTxn,
  delete_range: authorizeDeleteRange,
  v2: authorizeV2Write,
  lease_grant: allowAnyUser,
  lease_revoke: (permit, { ID }, leases) => authorizeLeaseWrite(permit, ID, leases),
  lease_checkpoint: CLUSTER_INTERNAL,
  compaction: requireRoot,
  member_update: requireRoot,
  member_attributes: CLUSTER_INTERNAL,
  cluster_version: CLUSTER_INTERNAL,
  auth_enable: requireRoot,
  auth_disable: requireRoot,
  auth_user_add: requireRoot,
  auth_user_delete: requireRoot,
  auth_user_change_password: requireRoot,
  auth_user_grant_role: requireRoot,
  auth_user_revoke_role: requireRoot,
  auth_role_add: requireRoot,
  auth_role_delete: requireRoot,
  auth_role_grant_permission: requireRoot,
  auth_role_revoke_permission: requireRoot,
  // The proposing member has already verified the password.
  auth_login: CLUSTER_INTERNAL,
  auth_tokens_renew: CLUSTER_INTERNAL,
  auth_tokens_end: CLUSTER_INTERNAL,
  // Members propose enrollments, password exchanges and logouts as themselves, after verifying the caller's secret.
  credential_change: requireRoot,
  // Members also raise and clear alarms internally. Client requests are authorized before they are proposed
  // (core/rpc/table.ts).
  alarm: CLUSTER_INTERNAL,
  downgrade: CLUSTER_INTERNAL,
};

const ENTRY_KINDS = Object.keys(ENTRY_AUTHORIZERS) as EntryKind[];

/** Returns the request's kind, which is the name of the one field that is set. */
export function getEntryKind(request: Omit<InternalRequest, 'id'>): EntryKind {
  const kind = ENTRY_KINDS.find((each) => request[each] !== undefined);
  assert(kind !== undefined, 'an entry holds a request this version knows');
  return kind;
}

/**
 * Returns the error to reject an entry with, or undefined if the entry is authorized. Checks in etcd's order: missing
 * requester (UserEmpty), outdated auth revision (AuthOldRevision), and missing permission (PermissionDenied).
 */
export function authorizeEntry(auth: AuthStore, request: Omit<InternalRequest, 'id'>, leases: LeaseKeys): MaybeError {
  if (!auth.enabled) return undefined;
  const { requester } = request;
  if (requester?.internal === true) return undefined;
  const kind = getEntryKind(request);
  const authorize = ENTRY_AUTHORIZERS[kind] as EntryAuthorizer<EntryKind>;
  if (authorize === CLUSTER_INTERNAL) return undefined;
  if (requester === undefined || requester.user === '') return rosterError('UserEmpty');
  if (requester.credential !== undefined) {
    const credential = verifyCredential(auth, requester.credential, request.time_ms ?? 0);
    if (credential instanceof RosterError) return credential;
  }
  if (requester.auth_revision < auth.revision) return rosterError('AuthOldRevision');
  const permit = auth.permit(requester.user);
  if (permit === undefined) return rosterError('PermissionDenied');
  return (authorize as (permit: Permit, request: object, leases: LeaseKeys) => MaybeError)(
    permit,
    request[kind]!,
    leases,
  );
}

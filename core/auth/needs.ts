/**
 * The permissions that each kind of request needs while auth is enabled. Checked when an entry is applied and, for the
 * same requests and for reads, when they are served. Access is denied by default: a kind that is missing from the table
 * does not compile, and a request without a requester is rejected.
 */
import { rosterError } from '../errors.ts';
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
import type { AuthStore, Refusal } from './auth-store.ts';
import { BACKUP_ROLE, type Permit } from './permit.ts';

/** The keys attached to each lease. */
export interface LeaseKeys {
  /** Empty if the lease does not exist. */
  keysOf(lease: bigint): Iterable<ByteString>;
}

const { UPDATE: V2_UPDATE, POST: V2_POST } = V2Op.values;

export function deniedUnless(permitted: boolean): Refusal {
  return permitted ? undefined : rosterError('PermissionDenied');
}

export function needsRoot(permit: Permit): Refusal {
  return deniedUnless(permit.isRoot);
}

/** A snapshot also contains password hashes, so permission to read all keys is not enough. */
export function snapshotNeeds(permit: Permit): Refusal {
  return deniedUnless(permit.isRoot || (permit.hasRole(BACKUP_ROLE) && permit.mayRead('\0', '\0')));
}

/** Any user may make this request; that there is a user has been checked before. */
export function needsUser(): Refusal {
  return undefined;
}

export function rangeNeeds(permit: Permit, { key, range_end }: Pick<RangeRequest, 'key' | 'range_end'>): Refusal {
  return deniedUnless(permit.mayRead(key, range_end));
}

/** Uses the range as given: "everything from the key on" is more than the key alone (GHSA-xg4h-6gfc-h4m8). */
export function watchNeeds(permit: Permit, { key, range_end }: WatchCreateRequest): Refusal {
  return deniedUnless(permit.mayRead(key === '' ? '\0' : key, range_end));
}

/**
 * Whoever attaches a key to a lease influences when the lease's other keys are deleted, so the user must be allowed to
 * write all of them.
 */
export function putNeeds(permit: Permit, request: PutRequest, leases: LeaseKeys): Refusal {
  const { key, prev_kv, lease } = request;
  if (!permit.mayWrite(key, '')) return rosterError('PermissionDenied');
  if (prev_kv && !permit.mayRead(key, '')) return rosterError('PermissionDenied');
  return lease === 0n ? undefined : leaseWriteNeeds(permit, lease, leases);
}

export function deleteRangeNeeds(permit: Permit, { key, range_end, prev_kv }: DeleteRangeRequest): Refusal {
  if (!permit.mayWrite(key, range_end)) return rosterError('PermissionDenied');
  return deniedUnless(!prev_kv || permit.mayRead(key, range_end));
}

/** Checks all compares and both branches at any depth, because even the choice of a branch reveals something. */
export function txnNeeds(permit: Permit, { compare, success, failure }: TxnRequest, leases: LeaseKeys): Refusal {
  if (permit.isRoot) return undefined;
  for (const { key, range_end } of compare) {
    if (!permit.mayRead(key, range_end)) return rosterError('PermissionDenied');
  }
  return opsNeed(permit, success, leases) ?? opsNeed(permit, failure, leases);
}

function opsNeed(permit: Permit, ops: readonly RequestOp[], leases: LeaseKeys): Refusal {
  for (const op of ops) {
    const refusal = opNeeds(permit, op, leases);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

function opNeeds(permit: Permit, op: RequestOp, leases: LeaseKeys): Refusal {
  if (op.request_range !== undefined) return rangeNeeds(permit, op.request_range);
  if (op.request_put !== undefined) return putNeeds(permit, op.request_put, leases);
  if (op.request_delete_range !== undefined) return deleteRangeNeeds(permit, op.request_delete_range);
  if (op.request_txn !== undefined) return txnNeeds(permit, op.request_txn, leases);
  return rosterError('PermissionDenied');
}

/** Revoking or renewing a lease needs write access to all its keys. */
export function leaseWriteNeeds(permit: Permit, lease: bigint, leases: LeaseKeys): Refusal {
  if (permit.isRoot) return undefined;
  for (const key of leases.keysOf(lease)) if (!permit.mayWrite(key, '')) return rosterError('PermissionDenied');
  return undefined;
}

/** Being notified about keys needs read access to them. */
export function keysReadNeeds(permit: Permit, keys: Iterable<ByteString>): Refusal {
  if (permit.isRoot) return undefined;
  for (const key of keys) if (!permit.mayRead(key, '')) return rosterError('PermissionDenied');
  return undefined;
}

/** A v2 node that is read or watched. */
export interface V2Reads {
  readonly path: ByteString;
  /** Including everything below it. */
  readonly subtree: boolean;
  /** False if the request names a directory, by a slash at its end, and the node is known to be one. */
  readonly itself?: boolean;
}

/** All keys below `path` are between `path/` and `path0`; the root is `/` alone. */
function subtreeOf(path: ByteString): readonly [ByteString, ByteString] {
  return path === '/' ? ['/', '0'] : [`${path}/`, `${path}0`];
}

export function v2ReadNeeds(permit: Permit, { path, subtree, itself = true }: V2Reads): Refusal {
  return deniedUnless((!itself || permit.mayRead(path, '')) && (!subtree || permit.mayRead(...subtreeOf(path))));
}

/**
 * A request that deletes a directory with its content, now or when its TTL ends, needs write access to all of that. A
 * comparison reveals something about the value, as in a transaction.
 */
export function v2WriteNeeds(permit: Permit, request: V2Request): Refusal {
  const { path, dir, recursive, has_ttl, prev_value, prev_index, op } = request;
  // The store will choose the name.
  if (op === V2_POST) return deniedUnless(permit.mayWrite(...subtreeOf(path)));
  const subtree = recursive || (has_ttl && (dir || op === V2_UPDATE));
  const wholly = permit.mayWrite(path, '') && (!subtree || permit.mayWrite(...subtreeOf(path)));
  const compares = prev_value.length > 0 || prev_index !== 0n;
  return deniedUnless(wholly && (!compares || permit.mayRead(path, '')));
}

// ---- log entries

/** The kinds of log entries. */
export type EntryKind = Exclude<keyof InternalRequest, 'id' | 'requester' | 'time_ms' | 'signature'>;

/** Entries that members create by themselves, not on a client's request. */
const CLUSTER = 'cluster';

type EntryNeed<K extends EntryKind> =
  | typeof CLUSTER
  | ((permit: Permit, request: NonNullable<InternalRequest[K]>, leases: LeaseKeys) => Refusal);

const ENTRY_NEEDS: { readonly [K in EntryKind]-?: EntryNeed<K> } = {
  put: putNeeds,
  txn: txnNeeds,
  delete_range: deleteRangeNeeds,
  v2: v2WriteNeeds,
  lease_grant: needsUser,
  lease_revoke: (permit, { ID }, leases) => leaseWriteNeeds(permit, ID, leases),
  lease_checkpoint: CLUSTER,
  compaction: needsRoot,
  member_update: needsRoot,
  member_attributes: CLUSTER,
  cluster_version: CLUSTER,
  auth_enable: needsRoot,
  auth_disable: needsRoot,
  auth_user_add: needsRoot,
  auth_user_delete: needsRoot,
  auth_user_change_password: needsRoot,
  auth_user_grant_role: needsRoot,
  auth_user_revoke_role: needsRoot,
  auth_role_add: needsRoot,
  auth_role_delete: needsRoot,
  auth_role_grant_permission: needsRoot,
  auth_role_revoke_permission: needsRoot,
  // The member that proposes it has checked the password.
  auth_login: CLUSTER,
  auth_tokens_renew: CLUSTER,
  auth_tokens_end: CLUSTER,
  // Members also raise and clear alarms by themselves. Requests of clients are checked before they are proposed
  // (core/rpc/table.ts).
  alarm: CLUSTER,
  downgrade: CLUSTER,
};

const KINDS = Object.keys(ENTRY_NEEDS) as EntryKind[];

/** The kind of a request: the one field that is set. */
export function entryKind(request: Omit<InternalRequest, 'id'>): EntryKind {
  const kind = KINDS.find((each) => request[each] !== undefined);
  assert(kind !== undefined, 'an entry holds a request this version knows');
  return kind;
}

/**
 * Returns why an entry must not be applied, or undefined if it may. In etcd's order: no requester (UserEmpty), an
 * outdated auth revision (AuthOldRevision), a missing permission (PermissionDenied).
 */
export function entryRefusal(auth: AuthStore, request: Omit<InternalRequest, 'id'>, leases: LeaseKeys): Refusal {
  if (!auth.enabled) return undefined;
  const { requester } = request;
  if (requester?.internal === true) return undefined;
  const kind = entryKind(request);
  const need = ENTRY_NEEDS[kind] as EntryNeed<EntryKind>;
  if (need === CLUSTER) return undefined;
  if (requester === undefined || requester.user === '') return rosterError('UserEmpty');
  if (requester.auth_revision < auth.revision) return rosterError('AuthOldRevision');
  const permit = auth.permit(requester.user);
  if (permit === undefined) return rosterError('PermissionDenied');
  return (need as (permit: Permit, request: object, leases: LeaseKeys) => Refusal)(permit, request[kind]!, leases);
}

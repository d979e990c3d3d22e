/**
 * Messages that Roster persists in its log and database. Field numbers must never be reused, because later versions and
 * members running other versions read this data.
 */
import { NameRequest, RevokedCertificate, TokenCreateRequest, TokenRevokeRequest } from './credentials.ts';
import { AuthorKind } from './history.ts';
import {
  AlarmAction,
  AlarmType,
  AuthDisableRequest,
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserDeleteRequest,
  AuthUserGrantRoleRequest,
  AuthUserRevokeRoleRequest,
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  Member,
  MemberUpdateRequest,
  PutRequest,
  TxnRequest,
} from './messages.ts';
import {
  bool,
  bytes,
  counter,
  type Decoded,
  type EnumType,
  enumeration,
  int64,
  key,
  message,
  oneof,
  repeated,
  revision,
  string,
  sub,
  uint64,
} from './schema.ts';

/** A replicated request. `id` correlates the entry with the waiting caller. Exactly one other field is set. */
export const InternalRequest = message('roster.InternalRequest', {
  id: uint64(1),
  /** The requesting user, checked when auth is enabled. */
  requester: sub(2, () => Requester),
  /**
   * Wall-clock time in milliseconds at which the leader proposed the entry (core/node/entry-time.ts). Absent until the
   * members have agreed on a version.
   */
  time_ms: oneof('time', counter(3)),
  signature: sub(14, () => Signature),
  put: oneof(
    'request',
    sub(4, () => PutRequest),
  ),
  delete_range: oneof(
    'request',
    sub(5, () => DeleteRangeRequest),
  ),
  txn: oneof(
    'request',
    sub(6, () => TxnRequest),
  ),
  compaction: oneof(
    'request',
    sub(7, () => CompactionRequest),
  ),
  lease_grant: oneof(
    'request',
    sub(8, () => LeaseGrantRequest),
  ),
  lease_revoke: oneof(
    'request',
    sub(9, () => LeaseRevokeRequest),
  ),
  lease_checkpoint: oneof(
    'request',
    sub(10, () => LeaseCheckpointRequest),
  ),
  member_update: oneof(
    'request',
    sub(11, () => MemberUpdateRequest),
  ),
  member_attributes: oneof(
    'request',
    sub(12, () => MemberAttributes),
  ),
  cluster_version: oneof(
    'request',
    sub(13, () => ClusterVersion),
  ),
  auth_enable: oneof(
    'request',
    sub(20, () => AuthEnableRequest),
  ),
  auth_disable: oneof(
    'request',
    sub(21, () => AuthDisableRequest),
  ),
  auth_user_add: oneof(
    'request',
    sub(22, () => UserCredentials),
  ),
  auth_user_delete: oneof(
    'request',
    sub(23, () => AuthUserDeleteRequest),
  ),
  auth_user_change_password: oneof(
    'request',
    sub(24, () => UserCredentials),
  ),
  auth_user_grant_role: oneof(
    'request',
    sub(25, () => AuthUserGrantRoleRequest),
  ),
  auth_user_revoke_role: oneof(
    'request',
    sub(26, () => AuthUserRevokeRoleRequest),
  ),
  auth_role_add: oneof(
    'request',
    sub(27, () => AuthRoleAddRequest),
  ),
  auth_role_delete: oneof(
    'request',
    sub(28, () => AuthRoleDeleteRequest),
  ),
  auth_role_grant_permission: oneof(
    'request',
    sub(29, () => AuthRoleGrantPermissionRequest),
  ),
  auth_role_revoke_permission: oneof(
    'request',
    sub(30, () => AuthRoleRevokePermissionRequest),
  ),
  auth_login: oneof(
    'request',
    sub(31, () => Login),
  ),
  auth_tokens_renew: oneof(
    'request',
    sub(32, () => TokenHashes),
  ),
  auth_tokens_end: oneof(
    'request',
    sub(33, () => TokenHashes),
  ),
  credential_change: oneof(
    'request',
    sub(34, () => CredentialChange),
  ),
  alarm: oneof(
    'request',
    sub(40, () => AlarmChange),
  ),
  downgrade: oneof(
    'request',
    sub(41, () => DowngradeTarget),
  ),
  v2: oneof(
    'request',
    sub(50, () => V2Request),
  ),
});
export type InternalRequest = Decoded<typeof InternalRequest>;

/** The kinds of v2 writes (etcd: applierV2store). */
export const V2Op = {
  name: 'roster.V2Op',
  values: { SET: 0, CREATE: 1, POST: 2, UPDATE: 3, COMPARE_AND_SWAP: 4, DELETE: 5, COMPARE_AND_DELETE: 6 },
} as const satisfies EnumType;

/** A v2 write, evaluated when it is applied. */
export const V2Request = message('roster.V2Request', {
  op: enumeration(1, V2Op),
  /** A normalized path: `/` or `/a/b` (core/v2/paths.ts). */
  path: key(2),
  value: bytes(3),
  dir: bool(4),
  recursive: bool(5),
  refresh: bool(6),
  /** In seconds; used only with `has_ttl`. */
  ttl: counter(7),
  has_ttl: bool(8),
  /** Empty matches any value. */
  prev_value: bytes(9),
  /** 0 matches any index. */
  prev_index: uint64(10),
  /** Wall-clock time in milliseconds on the member that received the request; `expiration` is based on it. */
  time_ms: counter(11),
});
export type V2Request = Decoded<typeof V2Request>;

/**
 * The last v2 write to a node, for cases where it cannot be inferred from the key-value pairs. See core/v2/record.ts.
 */
export const V2Action = {
  name: 'roster.V2Action',
  values: {
    /** A directory that was created implicitly by a write to a path under it. */
    NONE: 0,
    SET: 1,
    CREATE: 2,
    UPDATE: 3,
    COMPARE_AND_SWAP: 4,
    DELETE: 5,
    COMPARE_AND_DELETE: 6,
    EXPIRE: 7,
  },
} as const satisfies EnumType;

export const V2Record = message('roster.V2Record', {
  action: enumeration(1, V2Action),
  /** The node's createdIndex. */
  created: revision(2),
  /** Wall-clock expiration time in milliseconds, or 0 if the node never expires. */
  expires_ms: counter(3),
  /** The lease that deletes the node on expiration, or 0 if there is none. */
  lease: int64(4),
  /** Wall-clock time of the write. */
  time_ms: counter(5),
  /** Only the TTL was changed, and watchers are not notified. */
  refresh: bool(6),
  /** For a deleted node: its path, whether it was a directory, and its modifiedIndex. */
  path: key(7),
  dir: bool(8),
  modified: revision(9),
});
export type V2Record = Decoded<typeof V2Record>;

/** The user on whose behalf a request was proposed. */
export const Requester = message('roster.Requester', {
  user: string(1),
  /**
   * The auth revision at which the receiving member verified the user. Requests with an outdated revision are rejected.
   */
  auth_revision: counter(2),
  /** The request originates from the cluster itself and skips permission checks. */
  internal: bool(3),
  /** The hash of the token that the user authenticated with, which must still be valid when the entry is applied. */
  credential: oneof('via', key(4)),
});
export type Requester = Decoded<typeof Requester>;

/** Author metadata supplied by the client with a write. It is stored but never validated. */
export const Signature = message('roster.Signature', {
  /** When auth is enabled, this is empty unless the requester is writing on behalf of the named user. */
  name: string(1),
  /** The name comes from a verified certificate or author token. */
  verified: bool(2),
  reason: string(3),
  /** The client is an agent or renderer. */
  automated: bool(4),
  /** The name of the token that verified `name`, if any. */
  token: oneof('credential', string(5)),
});
export type Signature = Decoded<typeof Signature>;

/** The author and reason shared by one or more revisions. */
export const StoredNote = message('roster.StoredNote', {
  name: string(1),
  kind: enumeration(2, AuthorKind),
  reason: string(3),
  automated: bool(4),
  token: oneof('credential', string(5)),
});
export type StoredNote = Decoded<typeof StoredNote>;

/** The authors of adjacent revisions (core/mvcc/author-block.ts). The numeric lists are parallel arrays. */
export const StoredAuthors = message('roster.StoredAuthors', {
  /** The earliest timestamp in the block. */
  since_ms: counter(1),
  /** Each revision, as an offset from the first revision that the row can cover. */
  revisions: repeated(counter(2)),
  /** Each revision's timestamp, as an offset from `since_ms`. */
  after_ms: repeated(counter(3)),
  /** Twice the index into `notes`, plus one if the revision changed multiple keys. */
  marks: repeated(counter(4)),
  notes: repeated(sub(5, () => StoredNote)),
});
export type StoredAuthors = Decoded<typeof StoredAuthors>;

/** A user and their password hash. The log never contains plaintext passwords. */
export const UserCredentials = message('roster.UserCredentials', {
  name: string(1),
  /** A bcrypt hash string, or empty if `no_password` is set. */
  password_hash: bytes(2),
  no_password: bool(3),
});
export type UserCredentials = Decoded<typeof UserCredentials>;

/**
 * Records a token issued after a member verified the user's password. The log contains only the token's SHA-256 hash.
 */
export const Login = message('roster.Login', {
  user: string(1),
  token_hash: key(2),
  /** The auth revision at which the password was checked. */
  auth_revision: counter(3),
  /** The hash of the token that was given as the password, if any. */
  credential: oneof('via', key(4)),
});
export type Login = Decoded<typeof Login>;

export const TokenHashes = message('roster.TokenHashes', { hashes: repeated(key(1)) });
export type TokenHashes = Decoded<typeof TokenHashes>;

/** The stored form of an issued token. */
export const StoredToken = message('roster.StoredToken', {
  user: string(1),
  /** Index of the log entry that created the token. */
  index: counter(2),
  /**
   * Index of the log entry that last renewed the token. `place` is the token's position among those renewed by that
   * entry.
   */
  renewed: counter(3),
  place: counter(4),
  /** As in {@link Login}. */
  credential: oneof('via', key(5)),
});
export type StoredToken = Decoded<typeof StoredToken>;

/** A change to tokens, host credentials or revocations. Exactly one field is set. Never contains a secret. */
export const CredentialChange = message('roster.CredentialChange', {
  token_create: oneof(
    'change',
    sub(1, () => TokenCreateRequest),
  ),
  token_exchange: oneof(
    'change',
    sub(2, () => PasswordExchange),
  ),
  token_revoke: oneof(
    'change',
    sub(3, () => TokenRevokeRequest),
  ),
  host_enroll: oneof(
    'change',
    sub(4, () => Enrollment),
  ),
  host_check_in: oneof(
    'change',
    sub(5, () => HostCheckIn),
  ),
  host_revoke: oneof(
    'change',
    sub(6, () => NameRequest),
  ),
  host_forget: oneof(
    'change',
    sub(7, () => NameRequest),
  ),
  certificate_revoke: oneof(
    'change',
    sub(8, () => RevokedCertificate),
  ),
  report: oneof(
    'change',
    sub(9, () => CredentialReport),
  ),
});
export type CredentialChange = Decoded<typeof CredentialChange>;

export const PasswordExchange = message('roster.PasswordExchange', {
  user: string(1),
  hash: key(2),
  ttl_seconds: counter(3),
  /** The auth revision at which the password was checked. */
  auth_revision: counter(4),
});
export type PasswordExchange = Decoded<typeof PasswordExchange>;

export const Enrollment = message('roster.Enrollment', { join_hash: key(1), name: string(2), hash: key(3) });
export type Enrollment = Decoded<typeof Enrollment>;

export const HostCheckIn = message('roster.HostCheckIn', { hash: key(1), boot_id: string(2), ca_digest: string(3) });
export type HostCheckIn = Decoded<typeof HostCheckIn>;

/** What one member has observed about credentials, which it identifies by their hashes. */
export const CredentialReport = message('roster.CredentialReport', {
  member: uint64(1),
  used: repeated(key(2)),
  idle: repeated(sub(3, () => IdleReport)),
  /** Records that are past their retention period. */
  collect: repeated(key(4)),
});
export type CredentialReport = Decoded<typeof CredentialReport>;

/** A member has seen no use of a claimed host credential for a minute; see core/auth/enrollment.ts. */
export const IdleReport = message('roster.IdleReport', {
  hash: key(1),
  claim_index: counter(2),
  /** The claim itself has stood for a minute, so members that are down need not agree. */
  has_waited: bool(3),
});
export type IdleReport = Decoded<typeof IdleReport>;

/** Attributes that a member publishes at startup. Peer URLs are set earlier, when the member is added. */
export const MemberAttributes = message('roster.MemberAttributes', {
  ID: uint64(1),
  name: string(2),
  clientURLs: repeated(string(3)),
});
export type MemberAttributes = Decoded<typeof MemberAttributes>;

/** The versions that all members support. */
export const ClusterVersion = message('roster.ClusterVersion', {
  /** The lowest etcd API version among the members, e.g. `3.7.0`. */
  version: string(1),
  /** The lowest Roster version among the members, e.g. `0.5.0`. Empty until every member has reported one. */
  release: string(2),
});
export type ClusterVersion = Decoded<typeof ClusterVersion>;

/**
 * Raises or clears an alarm. `automatic` marks a change made by the member itself, which cannot clear a manually raised
 * alarm.
 */
export const AlarmChange = message('roster.AlarmChange', {
  action: enumeration(1, AlarmAction),
  memberID: uint64(2),
  alarm: enumeration(3, AlarmType),
  automatic: bool(4),
});
export type AlarmChange = Decoded<typeof AlarmChange>;

/** The stored form of an alarm. */
export const StoredAlarm = message('roster.StoredAlarm', {
  memberID: uint64(1),
  alarm: enumeration(2, AlarmType),
  automatic: bool(3),
});
export type StoredAlarm = Decoded<typeof StoredAlarm>;

/**
 * The etcd API version (`3.6.0`) or Roster version (`0.5.0`) to downgrade to. An empty string cancels the downgrade.
 */
export const DowngradeTarget = message('roster.DowngradeTarget', {
  version: string(1),
  /** Only in stored logs: deletes the tokens and revocations that the target version does not support. */
  force: oneof('roster', bool(2)),
});
export type DowngradeTarget = Decoded<typeof DowngradeTarget>;

/** A lease's remaining TTL as measured by the leader. 0 means the full TTL. */
export const LeaseCheckpoint = message('roster.LeaseCheckpoint', { ID: int64(1), remaining_TTL: revision(2) });
export type LeaseCheckpoint = Decoded<typeof LeaseCheckpoint>;
export const LeaseCheckpointRequest = message('roster.LeaseCheckpointRequest', {
  checkpoints: repeated(sub(1, () => LeaseCheckpoint)),
});
export type LeaseCheckpointRequest = Decoded<typeof LeaseCheckpointRequest>;

/**
 * Log entry payload for a membership change. `id` correlates the entry with the waiting caller. Exactly one other field
 * is set.
 */
export const MemberChange = message('roster.MemberChange', {
  id: uint64(1),
  /** A learner or voter to add, including its ID. */
  add: oneof(
    'change',
    sub(2, () => Member),
  ),
  /** A learner to promote to voter. */
  promote: oneof('change', uint64(3)),
  remove: oneof('change', uint64(4)),
});
export type MemberChange = Decoded<typeof MemberChange>;

/** The stored form of a lease (etcd's leasepb.Lease). */
export const StoredLease = message('roster.StoredLease', {
  ID: int64(1),
  TTL: revision(2),
  remaining_TTL: revision(3),
});
export type StoredLease = Decoded<typeof StoredLease>;

/** Raft's persistent state (figure 2 of the Raft paper), which must be on disk before any messages are sent. */
export const HardState = message('roster.HardState', { term: counter(1), vote: uint64(2), commit: counter(3) });
export type HardState = Decoded<typeof HardState> & {
  /**
   * A random number, set while this log is being refilled to replace a damaged log (core/raft/refill.ts). When writing
   * a hard state, omit it to leave it unchanged, or pass 0n to mark the refill complete.
   */
  refilling?: bigint;
};

export const EntryType = {
  name: 'roster.EntryType',
  values: { NORMAL: 0, CONF_CHANGE: 1 },
} as const satisfies EnumType;
export const LogEntry = message('roster.Entry', {
  term: counter(1),
  index: counter(2),
  type: enumeration(3, EntryType),
  data: bytes(4),
});
export type LogEntry = Decoded<typeof LogEntry>;

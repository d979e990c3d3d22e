/** The subset of etcd's write-ahead log messages and snapshot file headers that Roster reads. */
import {
  AlarmRequest,
  AuthDisableRequest,
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  AuthUserDeleteRequest,
  AuthUserGrantRoleRequest,
  AuthUserRevokeRoleRequest,
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from '../../../core/wire/messages.ts';
import {
  bool,
  bytes,
  counter,
  type Decoded,
  int64,
  key,
  message,
  oneof,
  repeated,
  string,
  sub,
  uint32,
  uint64,
} from '../../../core/wire/schema.ts';
import { LeaseCheckpointRequest } from '../../../core/wire/stored.ts';

export const RecordType = { METADATA: 1, ENTRY: 2, STATE: 3, CRC: 4, SNAPSHOT: 5 } as const;

export const WalRecord = message('walpb.Record', { type: counter(1), crc: uint32(2), data: bytes(3) });
export const WalMetadata = message('etcdserverpb.Metadata', { NodeID: uint64(1), ClusterID: uint64(2) });
export const WalSnapshot = message('walpb.Snapshot', { index: counter(1), term: counter(2) });
export const WalHardState = message('raftpb.HardState', { term: counter(1), vote: uint64(2), commit: counter(3) });

export const EntryType = { NORMAL: 0, CONF_CHANGE: 1 } as const;
export const WalEntry = message('raftpb.Entry', {
  type: counter(1),
  term: counter(2),
  index: counter(3),
  data: bytes(4),
});
export type WalEntry = Decoded<typeof WalEntry>;

export const ConfChangeType = { ADD: 0, REMOVE: 1, UPDATE: 2, ADD_LEARNER: 3 } as const;
export const WalConfChange = message('raftpb.ConfChange', {
  type: counter(2),
  node_id: uint64(3),
  /** The member, as JSON. */
  context: bytes(4),
});

/** A `snap/*.snap` file: a checksum and a SnapshotContent. */
export const SnapshotEnvelope = message('snappb.snapshot', { crc: uint32(1), data: bytes(2) });
export const SnapshotContent = message('raftpb.Snapshot', {
  /** The v2 store, as JSON. */
  data: bytes(1),
});

const RequestHeader = message('etcdserverpb.RequestHeader', {
  ID: uint64(1),
  username: string(2),
  auth_revision: counter(3),
});

/** The entry's request fields that change keys, leases, users, or roles. */
export const RaftRequest = message('etcdserverpb.InternalRaftRequest', {
  put: sub(4, () => PutRequest),
  delete_range: sub(5, () => DeleteRangeRequest),
  txn: sub(6, () => TxnRequest),
  compaction: sub(7, () => CompactionRequest),
  lease_grant: sub(8, () => LeaseGrantRequest),
  lease_revoke: sub(9, () => LeaseRevokeRequest),
  lease_checkpoint: sub(11, () => LeaseCheckpointRequest),
  header: sub(100, () => RequestHeader),
  auth_enable: sub(1000, () => AuthEnableRequest),
  auth_disable: sub(1011, () => AuthDisableRequest),
  auth_user_add: sub(1100, () => AuthUserAddRequest),
  auth_user_delete: sub(1101, () => AuthUserDeleteRequest),
  auth_user_change_password: sub(1103, () => AuthUserChangePasswordRequest),
  auth_user_grant_role: sub(1104, () => AuthUserGrantRoleRequest),
  auth_user_revoke_role: sub(1105, () => AuthUserRevokeRoleRequest),
  auth_role_add: sub(1200, () => AuthRoleAddRequest),
  auth_role_delete: sub(1201, () => AuthRoleDeleteRequest),
  auth_role_grant_permission: sub(1203, () => AuthRoleGrantPermissionRequest),
  auth_role_revoke_permission: sub(1204, () => AuthRoleRevokePermissionRequest),
});
export type RaftRequest = Decoded<typeof RaftRequest>;

const ClusterVersionSet = message('membershippb.ClusterVersionSetRequest', { ver: string(1) });
const Attributes = message('membershippb.Attributes', { name: string(1), clientURLs: repeated(string(2)) });
const MemberAttrSet = message('membershippb.ClusterMemberAttrSetRequest', {
  member_ID: uint64(1),
  attributes: sub(2, () => Attributes),
});

/** The remaining fields of the same message, which are cheap enough to decode for every entry. */
export const ClusterRequest = message('etcdserverpb.InternalRaftRequest.Cluster', {
  alarm: sub(10, () => AlarmRequest),
  cluster_version_set: sub(1300, () => ClusterVersionSet),
  cluster_member_attr_set: sub(1301, () => MemberAttrSet),
});
export type ClusterRequest = Decoded<typeof ClusterRequest>;

/** A v2 API request, before etcd 3.6. Older versions also use it to publish member names. */
export const V2RaftRequest = message('etcdserverpb.Request', {
  ID: uint64(1),
  method: key(2),
  /** Paths and values need not be UTF-8. */
  path: key(3),
  value: key(4),
  dir: bool(5),
  prev_value: key(6),
  prev_index: uint64(7),
  prev_exist: oneof('exists', bool(8)),
  /** Wall-clock time in nanoseconds; 0 for none. */
  expiration: int64(9),
  recursive: bool(12),
  time: int64(15),
  refresh: oneof('refreshes', bool(17)),
});
export type V2RaftRequest = Decoded<typeof V2RaftRequest>;

/**
 * Descriptors for every RPC that Roster serves. The server, client, JSON gateway and proxy all read this table. To add
 * an RPC, start here, then add its handler in server/api/rpc.
 */
import {
  allowAnyUser,
  authorizeDeleteRange,
  authorizeKeyReads,
  authorizeLeaseWrite,
  authorizePut,
  authorizeRange,
  authorizeSnapshot,
  authorizeTxn,
  denyUnless,
  requireRoot,
} from '../auth/authorization.ts';
import * as c from '../wire/credentials.ts';
import * as h from '../wire/history.ts';
import * as m from '../wire/messages.ts';
import {
  AUTHENTICATED_ACCESS,
  authorizeElectionLeader,
  authorizeLeaseListResponse,
  authorizeObserver,
  authorizeParticipant,
  authorizeWatchMessage,
  LOGIN_ACCESS,
  PROBE_ACCESS,
  PUBLIC_ACCESS,
  ROOT_ACCESS,
} from './access.ts';
import { estimatePutCost, estimateTxnCost, LEASE_BYTES } from './cost.ts';
import { rpc } from './rpc.ts';

export const rpcs = {
  // ---- keys

  range: rpc('/etcdserverpb.KV/Range', m.RangeRequest, m.RangeResponse, {
    access: { when: 'handler', checkRequest: authorizeRange },
    learner: 'serializable',
    http: ['/v3/kv/range'],
  }),
  rangeStream: rpc('/etcdserverpb.KV/RangeStream', m.RangeRequest, m.RangeStreamResponse, {
    streaming: 'responses',
    access: { when: 'handler', checkRequest: authorizeRange },
  }),
  put: rpc('/etcdserverpb.KV/Put', m.PutRequest, m.PutResponse, {
    writes: true,
    access: { when: 'handler', checkRequest: authorizePut },
    cost: estimatePutCost,
    http: ['/v3/kv/put'],
  }),
  deleteRange: rpc('/etcdserverpb.KV/DeleteRange', m.DeleteRangeRequest, m.DeleteRangeResponse, {
    writes: true,
    access: { when: 'handler', checkRequest: authorizeDeleteRange },
    http: ['/v3/kv/deleterange'],
  }),
  txn: rpc('/etcdserverpb.KV/Txn', m.TxnRequest, m.TxnResponse, {
    writes: true,
    access: { when: 'handler', checkRequest: authorizeTxn },
    cost: estimateTxnCost,
    http: ['/v3/kv/txn'],
  }),
  compact: rpc('/etcdserverpb.KV/Compact', m.CompactionRequest, m.CompactionResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/kv/compaction'],
  }),
  watch: rpc('/etcdserverpb.Watch/Watch', m.WatchRequest, m.WatchResponse, {
    streaming: 'both',
    access: { when: 'handler', checkRequest: authorizeWatchMessage },
    http: ['/v3/watch'],
  }),

  // ---- change history (Roster only)

  changes: rpc('/roster.History/Changes', h.ChangesRequest, h.ChangesResponse, {
    access: { when: 'handler', checkRequest: authorizeRange },
    http: ['/v3/history/changes'],
  }),
  authors: rpc('/roster.History/Authors', h.AuthorsRequest, h.AuthorsResponse, {
    access: {
      when: 'handler',
      checkRequest: (permit, { changes }) =>
        authorizeKeyReads(
          permit,
          changes.map(({ key }) => key),
        ),
    },
    http: ['/v3/history/authors'],
  }),
  revisionAt: rpc('/roster.History/RevisionAt', h.RevisionAtRequest, h.RevisionAtResponse, {
    access: AUTHENTICATED_ACCESS.handler,
    http: ['/v3/history/revisionat'],
  }),

  // ---- leases

  /** Retryable, as in etcd's clientv3: a duplicate lease simply expires. */
  leaseGrant: rpc('/etcdserverpb.Lease/LeaseGrant', m.LeaseGrantRequest, m.LeaseGrantResponse, {
    writes: true,
    repeatable: true,
    access: AUTHENTICATED_ACCESS.handler,
    cost: () => LEASE_BYTES,
    http: ['/v3/lease/grant'],
  }),
  leaseRevoke: rpc('/etcdserverpb.Lease/LeaseRevoke', m.LeaseRevokeRequest, m.LeaseRevokeResponse, {
    writes: true,
    repeatable: true,
    access: { when: 'handler', checkRequest: (permit, { ID }, leases) => authorizeLeaseWrite(permit, ID, leases) },
    http: ['/v3/lease/revoke', '/v3/kv/lease/revoke'],
  }),
  leaseKeepAlive: rpc('/etcdserverpb.Lease/LeaseKeepAlive', m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse, {
    streaming: 'both',
    writes: true,
    repeatable: true,
    access: {
      when: 'confirmed',
      checkRequest: (permit, { ID }, leases) => authorizeLeaseWrite(permit, ID, leases),
      bound: true,
    },
    isUrgent: true,
    http: ['/v3/lease/keepalive'],
  }),
  leaseTimeToLive: rpc('/etcdserverpb.Lease/LeaseTimeToLive', m.LeaseTimeToLiveRequest, m.LeaseTimeToLiveResponse, {
    access: {
      when: 'fresh',
      checkRequest: allowAnyUser,
      answer: (permit, { keys }) => authorizeKeyReads(permit, keys),
    },
    http: ['/v3/lease/timetolive', '/v3/kv/lease/timetolive'],
  }),
  leaseLeases: rpc('/etcdserverpb.Lease/LeaseLeases', m.LeaseLeasesRequest, m.LeaseLeasesResponse, {
    access: { when: 'handler', checkRequest: allowAnyUser, answer: authorizeLeaseListResponse },
    http: ['/v3/lease/leases', '/v3/kv/lease/leases'],
  }),

  // ---- locks and elections

  lock: rpc('/v3lockpb.Lock/Lock', m.LockRequest, m.LockResponse, {
    writes: true,
    repeatable: true,
    access: { when: 'fresh', checkRequest: authorizeParticipant },
    http: ['/v3/lock/lock'],
  }),
  unlock: rpc('/v3lockpb.Lock/Unlock', m.UnlockRequest, m.UnlockResponse, {
    writes: true,
    repeatable: true,
    access: { when: 'fresh', checkRequest: (permit, { key }) => denyUnless(permit.mayWrite(key, '')) },
    http: ['/v3/lock/unlock'],
  }),
  campaign: rpc('/v3electionpb.Election/Campaign', m.CampaignRequest, m.CampaignResponse, {
    writes: true,
    repeatable: true,
    access: { when: 'fresh', checkRequest: authorizeParticipant },
    http: ['/v3/election/campaign'],
  }),
  proclaim: rpc('/v3electionpb.Election/Proclaim', m.ProclaimRequest, m.ProclaimResponse, {
    writes: true,
    access: { when: 'fresh', checkRequest: authorizeElectionLeader },
    http: ['/v3/election/proclaim'],
  }),
  leader: rpc('/v3electionpb.Election/Leader', m.LeaderRequest, m.LeaderResponse, {
    access: { when: 'fresh', checkRequest: authorizeObserver },
    http: ['/v3/election/leader'],
  }),
  observe: rpc('/v3electionpb.Election/Observe', m.LeaderRequest, m.LeaderResponse, {
    streaming: 'responses',
    access: { when: 'fresh', checkRequest: authorizeObserver },
    http: ['/v3/election/observe'],
  }),
  resign: rpc('/v3electionpb.Election/Resign', m.ResignRequest, m.ResignResponse, {
    writes: true,
    repeatable: true,
    access: { when: 'fresh', checkRequest: authorizeElectionLeader },
    http: ['/v3/election/resign'],
  }),

  // ---- members

  memberAdd: rpc('/etcdserverpb.Cluster/MemberAdd', m.MemberAddRequest, m.MemberAddResponse, {
    writes: true,
    access: ROOT_ACCESS.fresh,
    http: ['/v3/cluster/member/add'],
  }),
  memberRemove: rpc('/etcdserverpb.Cluster/MemberRemove', m.MemberRemoveRequest, m.MemberRemoveResponse, {
    writes: true,
    access: ROOT_ACCESS.fresh,
    http: ['/v3/cluster/member/remove'],
  }),
  memberUpdate: rpc('/etcdserverpb.Cluster/MemberUpdate', m.MemberUpdateRequest, m.MemberUpdateResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/cluster/member/update'],
  }),
  memberList: rpc('/etcdserverpb.Cluster/MemberList', m.MemberListRequest, m.MemberListResponse, {
    access: AUTHENTICATED_ACCESS.handler,
    http: ['/v3/cluster/member/list'],
  }),
  memberPromote: rpc('/etcdserverpb.Cluster/MemberPromote', m.MemberPromoteRequest, m.MemberPromoteResponse, {
    writes: true,
    access: ROOT_ACCESS.fresh,
    http: ['/v3/cluster/member/promote'],
  }),

  // ---- maintenance. Member-local RPCs use `local` access checks, because they are needed most when the cluster is
  // down.

  status: rpc('/etcdserverpb.Maintenance/Status', m.StatusRequest, m.StatusResponse, {
    access: AUTHENTICATED_ACCESS.local,
    learner: 'always',
    http: ['/v3/maintenance/status'],
  }),
  alarm: rpc('/etcdserverpb.Maintenance/Alarm', m.AlarmRequest, m.AlarmResponse, {
    writes: true,
    access: {
      when: 'local',
      checkRequest: (permit, { action }) =>
        action === m.AlarmAction.values.GET ? allowAnyUser() : requireRoot(permit),
    },
    http: ['/v3/maintenance/alarm'],
  }),
  defragment: rpc('/etcdserverpb.Maintenance/Defragment', m.DefragmentRequest, m.DefragmentResponse, {
    writes: true,
    access: ROOT_ACCESS.local,
    http: ['/v3/maintenance/defragment'],
  }),
  downgrade: rpc('/etcdserverpb.Maintenance/Downgrade', m.DowngradeRequest, m.DowngradeResponse, {
    writes: true,
    access: ROOT_ACCESS.fresh,
    http: ['/v3/maintenance/downgrade'],
  }),
  snapshot: rpc('/etcdserverpb.Maintenance/Snapshot', m.SnapshotRequest, m.SnapshotResponse, {
    streaming: 'responses',
    access: { when: 'local', checkRequest: authorizeSnapshot },
    learner: 'always',
    http: ['/v3/maintenance/snapshot'],
  }),
  hash: rpc('/etcdserverpb.Maintenance/Hash', m.HashRequest, m.HashResponse, {
    access: ROOT_ACCESS.local,
    http: ['/v3/maintenance/hash'],
  }),
  hashKv: rpc('/etcdserverpb.Maintenance/HashKV', m.HashKVRequest, m.HashKVResponse, {
    access: ROOT_ACCESS.local,
    http: ['/v3/maintenance/hashkv'],
  }),
  moveLeader: rpc('/etcdserverpb.Maintenance/MoveLeader', m.MoveLeaderRequest, m.MoveLeaderResponse, {
    writes: true,
    access: ROOT_ACCESS.fresh,
    http: ['/v3/maintenance/transfer-leadership'],
  }),

  // ---- users and roles

  authEnable: rpc('/etcdserverpb.Auth/AuthEnable', m.AuthEnableRequest, m.AuthEnableResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/enable'],
  }),
  authDisable: rpc('/etcdserverpb.Auth/AuthDisable', m.AuthDisableRequest, m.AuthDisableResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/disable'],
  }),
  authStatus: rpc('/etcdserverpb.Auth/AuthStatus', m.AuthStatusRequest, m.AuthStatusResponse, {
    access: PUBLIC_ACCESS,
    http: ['/v3/auth/status'],
  }),
  authenticate: rpc('/etcdserverpb.Auth/Authenticate', m.AuthenticateRequest, m.AuthenticateResponse, {
    access: LOGIN_ACCESS,
    http: ['/v3/auth/authenticate'],
  }),
  /** Permissions are checked before the expensive password hashing. */
  userAdd: rpc('/etcdserverpb.Auth/UserAdd', m.AuthUserAddRequest, m.AuthUserAddResponse, {
    writes: true,
    access: ROOT_ACCESS.confirmed,
    http: ['/v3/auth/user/add'],
  }),
  userGet: rpc('/etcdserverpb.Auth/UserGet', m.AuthUserGetRequest, m.AuthUserGetResponse, {
    access: { when: 'handler', checkRequest: (permit, { name }) => denyUnless(permit.isRoot || permit.user === name) },
    http: ['/v3/auth/user/get'],
  }),
  userList: rpc('/etcdserverpb.Auth/UserList', m.AuthUserListRequest, m.AuthUserListResponse, {
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/user/list'],
  }),
  userDelete: rpc('/etcdserverpb.Auth/UserDelete', m.AuthUserDeleteRequest, m.AuthUserDeleteResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/user/delete'],
  }),
  userChangePassword: rpc(
    '/etcdserverpb.Auth/UserChangePassword',
    m.AuthUserChangePasswordRequest,
    m.AuthUserChangePasswordResponse,
    { writes: true, access: ROOT_ACCESS.confirmed, http: ['/v3/auth/user/changepw'] },
  ),
  userGrantRole: rpc('/etcdserverpb.Auth/UserGrantRole', m.AuthUserGrantRoleRequest, m.AuthUserGrantRoleResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/user/grant'],
  }),
  userRevokeRole: rpc('/etcdserverpb.Auth/UserRevokeRole', m.AuthUserRevokeRoleRequest, m.AuthUserRevokeRoleResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/user/revoke'],
  }),
  roleAdd: rpc('/etcdserverpb.Auth/RoleAdd', m.AuthRoleAddRequest, m.AuthRoleAddResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/role/add'],
  }),
  roleGet: rpc('/etcdserverpb.Auth/RoleGet', m.AuthRoleGetRequest, m.AuthRoleGetResponse, {
    access: { when: 'handler', checkRequest: (permit, { role }) => denyUnless(permit.isRoot || permit.hasRole(role)) },
    http: ['/v3/auth/role/get'],
  }),
  roleList: rpc('/etcdserverpb.Auth/RoleList', m.AuthRoleListRequest, m.AuthRoleListResponse, {
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/role/list'],
  }),
  roleDelete: rpc('/etcdserverpb.Auth/RoleDelete', m.AuthRoleDeleteRequest, m.AuthRoleDeleteResponse, {
    writes: true,
    access: ROOT_ACCESS.handler,
    http: ['/v3/auth/role/delete'],
  }),
  roleGrantPermission: rpc(
    '/etcdserverpb.Auth/RoleGrantPermission',
    m.AuthRoleGrantPermissionRequest,
    m.AuthRoleGrantPermissionResponse,
    { writes: true, access: ROOT_ACCESS.handler, http: ['/v3/auth/role/grant'] },
  ),
  roleRevokePermission: rpc(
    '/etcdserverpb.Auth/RoleRevokePermission',
    m.AuthRoleRevokePermissionRequest,
    m.AuthRoleRevokePermissionResponse,
    { writes: true, access: ROOT_ACCESS.handler, http: ['/v3/auth/role/revoke'] },
  ),

  // ---- tokens, hosts and revocations (Roster only). Callers choose the secrets, so changes can be repeated.

  tokenCreate: rpc('/roster.Credentials/TokenCreate', c.TokenCreateRequest, c.CredentialResponse, {
    writes: true,
    repeatable: true,
    access: ROOT_ACCESS.confirmed,
    http: ['/v3/credentials/token/create'],
  }),
  tokenExchange: rpc('/roster.Credentials/TokenExchange', c.TokenExchangeRequest, c.CredentialResponse, {
    writes: true,
    repeatable: true,
    access: LOGIN_ACCESS,
    http: ['/v3/credentials/token/exchange'],
  }),
  tokenRevoke: rpc('/roster.Credentials/TokenRevoke', c.TokenRevokeRequest, c.CredentialResponse, {
    writes: true,
    repeatable: true,
    access: ROOT_ACCESS.confirmed,
    http: ['/v3/credentials/token/revoke'],
  }),
  tokenLogout: rpc('/roster.Credentials/TokenLogout', c.EmptyRequest, c.CredentialResponse, {
    writes: true,
    repeatable: true,
    access: AUTHENTICATED_ACCESS.confirmed,
    http: ['/v3/credentials/token/logout'],
  }),
  identity: rpc('/roster.Credentials/Identity', c.EmptyRequest, c.IdentityResponse, {
    access: AUTHENTICATED_ACCESS.local,
    learner: 'always',
    http: ['/v3/credentials/identity'],
  }),
  credentialList: rpc('/roster.Credentials/List', c.CredentialListRequest, c.CredentialListResponse, {
    access: ROOT_ACCESS.fresh,
    http: ['/v3/credentials/list'],
  }),
  caBundle: rpc('/roster.Credentials/CaBundle', c.EmptyRequest, c.CaBundleResponse, {
    access: LOGIN_ACCESS,
    http: ['/v3/credentials/cabundle'],
  }),
  hostEnroll: rpc('/roster.Credentials/HostEnroll', c.HostEnrollRequest, c.CredentialResponse, {
    writes: true,
    repeatable: true,
    access: LOGIN_ACCESS,
    http: ['/v3/credentials/host/enroll'],
  }),
  /** Like a login, it only updates bookkeeping, so it is not audited as a write. */
  hostCheckIn: rpc('/roster.Credentials/HostCheckIn', c.HostCheckInRequest, c.CaBundleResponse, {
    access: AUTHENTICATED_ACCESS.confirmed,
    http: ['/v3/credentials/host/checkin'],
  }),
  hostRevoke: rpc('/roster.Credentials/HostRevoke', c.NameRequest, c.CredentialResponse, {
    writes: true,
    repeatable: true,
    access: ROOT_ACCESS.confirmed,
    http: ['/v3/credentials/host/revoke'],
  }),
  hostForget: rpc('/roster.Credentials/HostForget', c.NameRequest, c.CredentialResponse, {
    writes: true,
    repeatable: true,
    access: ROOT_ACCESS.confirmed,
    http: ['/v3/credentials/host/forget'],
  }),
  rejectedHosts: rpc('/roster.Credentials/RejectedHosts', c.EmptyRequest, c.RejectedHostsResponse, {
    access: ROOT_ACCESS.local,
    http: ['/v3/credentials/host/rejected'],
  }),
  certificateRevoke: rpc('/roster.Credentials/CertificateRevoke', c.RevokedCertificate, c.CredentialResponse, {
    writes: true,
    repeatable: true,
    access: ROOT_ACCESS.confirmed,
    http: ['/v3/credentials/certificate/revoke'],
  }),
  revocationList: rpc('/roster.Credentials/RevocationList', c.EmptyRequest, c.RevocationListResponse, {
    access: ROOT_ACCESS.fresh,
    http: ['/v3/credentials/revocations'],
  }),
  /** Returns a part of what a snapshot contains, so it requires the same permissions. */
  accessExport: rpc('/roster.Credentials/AccessExport', c.AccessExportRequest, c.AccessExportResponse, {
    access: { when: 'fresh', checkRequest: authorizeSnapshot },
    http: ['/v3/credentials/export'],
  }),

  // ---- gRPC health checks

  healthCheck: rpc('/grpc.health.v1.Health/Check', m.HealthCheckRequest, m.HealthCheckResponse, {
    access: PROBE_ACCESS,
  }),
  healthWatch: rpc('/grpc.health.v1.Health/Watch', m.HealthCheckRequest, m.HealthCheckResponse, {
    streaming: 'responses',
    access: PROBE_ACCESS,
  }),
  healthList: rpc('/grpc.health.v1.Health/List', m.HealthListRequest, m.HealthListResponse, { access: PROBE_ACCESS }),
};

/** A transaction that contains only reads. */
export const readOnlyTxn = { ...rpcs.txn, writes: false, repeatable: true };

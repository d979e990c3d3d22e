/**
 * Requests that together set every field of every request type, ordered so that each one's preconditions are met. Keys
 * `a` to `e` and lease 100 exist at the start. Auth is enabled for the last requests.
 */
import type { Json } from './rpc-client.ts';

/** Server-specific values. */
export interface ServerIdentity {
  readonly selfId: bigint;
  learnerId: bigint;
  readonly peerUrl: string;
}

export interface Case {
  readonly rpc: string;
  /** Only streaming RPCs have more than one request. */
  readonly requests: (server: ServerIdentity) => readonly object[];
  /** The number of response messages to wait for. */
  readonly count: number;
}

const KV = 'etcdserverpb.KV/';
const LEASE = 'etcdserverpb.Lease/';
const CLUSTER = 'etcdserverpb.Cluster/';
const MAINTENANCE = 'etcdserverpb.Maintenance/';
const AUTH = 'etcdserverpb.Auth/';
const LOCK = 'v3lockpb.Lock/';
const ELECTION = 'v3electionpb.Election/';
const HEALTH = 'grpc.health.v1.Health/';

/** Creates one case per request. */
const toCases = (rpc: string, ...requests: (object | ((server: ServerIdentity) => object))[]): Case[] =>
  requests.map((request) => ({
    rpc: `/${rpc}`,
    requests: (server) => [typeof request === 'function' ? request(server) : request],
    count: 1,
  }));
const watch = (count: number, ...requests: Json[]): Case => ({
  rpc: '/etcdserverpb.Watch/Watch',
  requests: () => requests,
  count,
});
const createWatch = (request: Json, count = 1) => watch(count, { create_request: request });

const toBytes = (text: string) => new Uint8Array(Buffer.from(text));
const put = (key: string, overrides: object = {}) => ({ request_put: { key, value: toBytes('n'), ...overrides } });
const toCompareTxns = (...list: object[]) => list.map((compare) => ({ compare: [compare] }));

const ranges = [
  { key: 'a' },
  { key: '' },
  { key: 'a', range_end: 'd' },
  { key: '\0', range_end: '\0', limit: 2 },
  { key: 'a', revision: 3 },
  { key: 'a', revision: 99_999 },
  ...[0, 1, 2, 3, 4].flatMap((sort_target) => [
    { key: 'a', range_end: 'f', sort_target, sort_order: 1 },
    { key: 'a', range_end: 'f', sort_target, sort_order: 2 },
  ]),
  { key: 'a', serializable: true },
  { key: 'a', range_end: 'd', keys_only: true },
  { key: 'a', range_end: 'd', count_only: true },
  { key: 'a', range_end: 'f', min_mod_revision: 4 },
  { key: 'a', range_end: 'f', max_mod_revision: 4 },
  { key: 'a', range_end: 'f', min_create_revision: 4 },
  { key: 'a', range_end: 'f', max_create_revision: 4 },
];

const kvCases: Case[] = [
  ...toCases(
    `${KV}Put`,
    { key: 'p', value: toBytes('1') },
    { key: '', value: toBytes('1') },
    { key: 'p', value: toBytes('2'), prev_kv: true },
    { key: 'p', lease: 100n },
    { key: 'p', lease: 999n },
    { key: 'p', ignore_value: true, lease: 100n },
    { key: 'p', value: toBytes('1'), ignore_value: true },
    { key: 'p', value: toBytes('3'), ignore_lease: true },
    { key: 'nothing', value: toBytes('3'), ignore_lease: true },
  ),
  ...toCases(`${KV}Range`, ...ranges),
  ...toCases(
    `${KV}Txn`,
    ...toCompareTxns(
      { key: 'a', target: 0, result: 0, version: 1 },
      { key: 'a', target: 0, result: 1, version: 0 },
      { key: 'a', target: 1, result: 2, create_revision: 9 },
      { key: 'a', target: 2, result: 3, mod_revision: 1 },
      { key: 'a', target: 3, result: 0, value: toBytes('a') },
      { key: 'a', target: 4, result: 0, lease: 5n },
      { key: 'a', range_end: 'f', target: 0, result: 1, version: 0 },
    ),
    { success: [{ request_range: { key: 'a' } }, put('t1'), { request_delete_range: { key: 't0', prev_kv: true } }] },
    { compare: [{ key: 'a', target: 0, version: 7 }], failure: [{ request_range: { key: 'b' } }, put('t2')] },
    { compare: [{ key: 'a', target: 0, version: 7 }], failure: [{ request_delete_range: { key: 't2' } }] },
    { success: [{ request_txn: { success: [put('t3'), { request_range: { key: 't3' } }] } }] },
    {
      compare: [{ key: 'a', target: 0, version: 7 }],
      failure: [{ request_txn: { compare: [{ key: 'a', target: 3, value: toBytes('x') }], failure: [put('t4')] } }],
    },
    { success: [put('same'), put('same')] },
  ),
  ...toCases(
    `${KV}DeleteRange`,
    { key: 't1' },
    { key: 't2', range_end: 't9', prev_kv: true },
    { key: 't1', prev_kv: true },
    { key: '' },
  ),
  ...toCases(`${KV}Compact`, { revision: 2 }, { revision: 4, physical: true }, { revision: 1 }, { revision: 99_999 }),
  ...toCases(`${KV}RangeStream`, ...ranges),
];

const watchCases: Case[] = [
  createWatch({ key: 'a' }),
  createWatch({ key: 'a', range_end: 'f', start_revision: 5 }, 2),
  createWatch({ key: 'a', start_revision: 1 }, 2),
  createWatch({ key: 'a', progress_notify: true }),
  createWatch({ key: 'p', filters: [0], start_revision: 5 }),
  createWatch({ key: 'p', filters: [1], start_revision: 9 }, 2),
  createWatch({ key: 'p', prev_kv: true, start_revision: 9 }, 2),
  createWatch({ key: 'a', watch_id: 42n }),
  createWatch({ key: 'p', fragment: true, start_revision: 9 }, 2),
  createWatch({ key: 'c', range_end: 'b' }, 1),
  watch(2, { create_request: { key: 'a', watch_id: 3n } }, { cancel_request: { watch_id: 3n } }),
  watch(2, { create_request: { key: 'a' } }, { progress_request: {} }),
];

const historyCases: Case[] = [
  ...toCases(
    'roster.History/Changes',
    { key: 'a' },
    { key: 'a', range_end: 'f', limit: 2 },
    { key: 'a', min_revision: 3 },
    { key: 'a', cursor: '3.0' },
    { key: 'a', cursor: 'x' },
  ),
  ...toCases('roster.History/Authors', { changes: [{ key: 'a' }, { key: 'b', revision: 3 }] }),
  ...toCases('roster.History/RevisionAt', { time_ms: Date.now() }),
];

const CREDENTIALS = 'roster.Credentials/';
const hash = 'h'.repeat(32);
const credentialCases: Case[] = [
  ...toCases(
    `${CREDENTIALS}TokenCreate`,
    ...[1, 2, 3].map((kind) => ({
      hash,
      kind,
      name: 't',
      user: 'nobody',
      ttl_seconds: 60,
      hosts_max: 1,
      reopen: true,
    })),
  ),
  ...toCases(`${CREDENTIALS}TokenExchange`, { user: 'root', password: 'root', hash, ttl_seconds: 60 }),
  ...toCases(`${CREDENTIALS}List`, { cursor: hash }),
  ...toCases(`${CREDENTIALS}AccessExport`, { cursor: 'authUsers/', known_version: 'v' }),
  ...toCases(`${CREDENTIALS}HostEnroll`, { join_secret: 'x', name: 'n', hash }),
  ...toCases(`${CREDENTIALS}HostCheckIn`, { boot_id: 'b', ca_digest: 'c' }),
  ...toCases(`${CREDENTIALS}CertificateRevoke`, { name: '', issued_before: 1, revoked_ms: 1 }),
  ...toCases(`${CREDENTIALS}TokenRevoke`, { name: 'n', pool: 'p' }),
  ...['HostRevoke', 'HostForget'].flatMap((method) => toCases(CREDENTIALS + method, { name: 'n' })),
  ...['TokenLogout', 'Identity', 'CaBundle', 'RejectedHosts', 'RevocationList'].flatMap((method) =>
    toCases(CREDENTIALS + method, {}),
  ),
];

const leaseCases: Case[] = [
  ...toCases(
    `${LEASE}LeaseGrant`,
    { TTL: 600n, ID: 200n },
    { TTL: 600n, ID: 200n },
    { TTL: 10n ** 10n },
    { TTL: 0n, ID: 201n },
  ),
  // Revoke this lease now. It would otherwise expire after two seconds, at a different moment on each server, and their
  // lease lists would differ.
  ...toCases(`${LEASE}LeaseRevoke`, { ID: 201n }),
  { rpc: `/${LEASE}LeaseKeepAlive`, requests: () => [{ ID: 200n }, { ID: 999n }], count: 2 },
  ...toCases(`${LEASE}LeaseTimeToLive`, { ID: 200n }, { ID: 100n, keys: true }, { ID: 999n }),
  ...toCases(`${LEASE}LeaseLeases`, {}),
  ...toCases(`${LEASE}LeaseRevoke`, { ID: 200n }, { ID: 200n }),
];

const cluster: Case[] = [
  ...toCases(`${CLUSTER}MemberList`, {}, { linearizable: true }),
  ...toCases(
    `${CLUSTER}MemberAdd`,
    { peerURLs: ['http://127.0.0.1:1'], isLearner: true },
    { peerURLs: ['http://127.0.0.1:1', 'http://127.0.0.1:3'], isLearner: true },
    { peerURLs: ['nonsense'] },
    {},
  ),
  ...toCases(
    `${CLUSTER}MemberUpdate`,
    { ID: 1n, peerURLs: ['http://127.0.0.1:2'] },
    (server) => ({ ID: server.selfId, peerURLs: ['nonsense'] }),
    (server) => ({ ID: server.selfId, peerURLs: [server.peerUrl] }),
  ),
  ...toCases(
    `${CLUSTER}MemberPromote`,
    (server) => ({ ID: server.learnerId }),
    (server) => ({ ID: server.selfId }),
    { ID: 1n },
  ),
  ...toCases(
    `${CLUSTER}MemberRemove`,
    { ID: 1n },
    (server) => ({ ID: server.learnerId }),
    (server) => ({ ID: server.learnerId }),
  ),
];

const maintenanceCases: Case[] = [
  ...toCases(
    `${MAINTENANCE}Alarm`,
    {},
    (server) => ({ action: 1, memberID: server.selfId, alarm: 1 }),
    { alarm: 1 },
    (server) => ({ memberID: server.selfId }),
    (server) => ({ action: 2, memberID: server.selfId, alarm: 1 }),
    (server) => ({ action: 1, memberID: server.selfId, alarm: 2 }),
    (server) => ({ action: 2, memberID: server.selfId, alarm: 2 }),
  ),
  ...toCases(`${MAINTENANCE}Status`, {}),
  ...toCases(`${MAINTENANCE}Defragment`, {}),
  ...toCases(`${MAINTENANCE}Hash`, {}),
  ...toCases(`${MAINTENANCE}HashKV`, {}, { revision: 8 }, { revision: 1 }, { revision: 99_999 }),
  ...toCases(`${MAINTENANCE}Snapshot`, {}),
  ...toCases(`${MAINTENANCE}MoveLeader`, { targetID: 1n }, (server) => ({ targetID: server.selfId })),
  ...toCases(`${MAINTENANCE}Downgrade`, { action: 0, version: '3.6.0' }, { action: 1, version: 'x' }, { action: 2 }),
];

const recipeCases: Case[] = [
  ...toCases(`${LOCK}Lock`, { name: 'l', lease: 100n }, { name: 'l', lease: 999n }),
  ...toCases(`${LOCK}Unlock`, { key: 'l/64' }, { key: 'none' }),
  ...toCases(
    `${ELECTION}Campaign`,
    { name: 'e', lease: 100n, value: toBytes('me') },
    { name: 'e', lease: 100n, value: toBytes('me again') },
  ),
  ...toCases(`${ELECTION}Leader`, { name: 'e' }, { name: 'nobody' }),
  ...toCases(`${ELECTION}Observe`, { name: 'e' }),
  ...toCases(
    `${ELECTION}Proclaim`,
    { leader: { name: 'e', key: 'e/64', rev: 1, lease: 100n }, value: toBytes('now') },
    {},
  ),
  ...toCases(`${ELECTION}Resign`, { leader: { name: 'e', key: 'e/64', rev: 1, lease: 100n } }, {}),
  ...toCases(`${HEALTH}Check`, {}, { service: 'none' }),
  ...toCases(`${HEALTH}Watch`, {}, { service: 'none' }),
  ...toCases(`${HEALTH}List`, {}),
];

/** Clients should not send this field: the server computes it from the password. */
const HASHED_PASSWORD = 'bm8gaGFzaA==';

const grant = (permType: number, key: string, range_end = '') => ({ name: 'r', perm: { permType, key, range_end } });

const authCases: Case[] = [
  ...toCases(`${AUTH}AuthStatus`, {}),
  ...toCases(`${AUTH}Authenticate`, { name: 'u', password: 'x' }),
  ...toCases(
    `${AUTH}UserAdd`,
    { name: 'u', password: 'secret' },
    { name: 'u', password: 'secret' },
    { name: 'n', options: { no_password: true } },
    { name: '', password: 'x' },
    { name: 'h', password: 'x', hashedPassword: HASHED_PASSWORD },
  ),
  ...toCases(`${AUTH}UserList`, {}),
  ...toCases(
    `${AUTH}UserChangePassword`,
    { name: 'u', password: 'other', hashedPassword: HASHED_PASSWORD },
    { name: 'none', password: 'x' },
  ),
  ...toCases(`${AUTH}RoleAdd`, { name: 'r' }, { name: 'r' }, { name: '' }),
  ...toCases(`${AUTH}RoleList`, {}),
  ...toCases(`${AUTH}RoleGrantPermission`, grant(0, 'a'), grant(1, 'b', 'd'), grant(2, 'x', '\0'), {
    ...grant(0, 'a'),
    name: 'none',
  }),
  ...toCases(`${AUTH}RoleGet`, { role: 'r' }, { role: 'none' }),
  ...toCases(`${AUTH}RoleRevokePermission`, { role: 'r', key: 'b', range_end: 'd' }, { role: 'r', key: 'zz' }),
  ...toCases(
    `${AUTH}UserGrantRole`,
    { user: 'u', role: 'r' },
    { user: 'none', role: 'r' },
    { user: 'u', role: 'none' },
  ),
  ...toCases(`${AUTH}UserGet`, { name: 'u' }, { name: 'none' }),
  ...toCases(`${AUTH}UserRevokeRole`, { name: 'u', role: 'r' }, { name: 'u', role: 'r' }),
  ...toCases(`${AUTH}RoleDelete`, { role: 'r' }, { role: 'r' }),
  ...toCases(`${AUTH}UserDelete`, { name: 'u' }, { name: 'n' }, { name: 'h' }, { name: 'u' }),
  ...toCases(`${AUTH}AuthEnable`, {}),
  ...toCases(`${AUTH}AuthDisable`, {}),
];

export const CASES: readonly Case[] = [
  ...leaseCases,
  ...kvCases,
  ...watchCases,
  ...historyCases,
  ...credentialCases,
  ...cluster,
  ...maintenanceCases,
  ...recipeCases,
  ...authCases,
];

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { generateSecret, hashSecret } from '../../../../client/credentials/token-secret.ts';
import { GrpcStatus, rosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import {
  compare,
  deleteRequest,
  get,
  put,
  putRequest,
  rangeRequest,
  txn,
  txnRequest,
} from '../../../core/apply/harness.ts';
import { TIER } from '../../../support/tier.ts';
import { type Headers, JSON_PATHS, METHODS, type Outcome, TestMember } from './member.ts';

/**
 * Tests every RPC across requests, transports, users and tokens. The expected permissions are listed here independently
 * of the server's RPC table. `reader` can read `a`..`c`, `writer` can write that range, `both` can do both, and `none`
 * has no permissions.
 */
const USERS = ['none', 'reader', 'writer', 'both', 'root'] as const;
type User = (typeof USERS)[number];
type AllowedUsers = 'anybody' | readonly User[];

const ALL_USERS = USERS;
const ROOT_ONLY = ['root'] as const;
const READERS = ['reader', 'both', 'root'] as const;
const WRITERS = ['writer', 'both', 'root'] as const;
const READ_WRITERS = ['both', 'root'] as const;

interface Case {
  readonly path: string;
  readonly name: string;
  readonly request: object;
  readonly allowedUsers: AllowedUsers;
  /** Skipped for authorized users, because a successful call would break the other tests. */
  readonly destructive?: true;
}

const rpcCase = (path: string, name: string, who: AllowedUsers, request: object = {}): Case => ({
  path,
  name,
  allowedUsers: who,
  request,
});
const kv = (method: string, name: string, allowedUsers: AllowedUsers, request: object) =>
  rpcCase(`/etcdserverpb.KV/${method}`, name, allowedUsers, request);
const history = (method: string, name: string, allowedUsers: AllowedUsers, request: object) =>
  rpcCase(`/roster.History/${method}`, name, allowedUsers, request);
const lease = (method: string, name: string, who: AllowedUsers, request: object = {}) =>
  rpcCase(`/etcdserverpb.Lease/${method}`, name, who, request);
const auth = (method: string, allowedUsers: AllowedUsers, request: object = {}, name = '') =>
  rpcCase(`/etcdserverpb.Auth/${method}`, name, allowedUsers, request);
const maintenance = (method: string, allowedUsers: AllowedUsers, request: object = {}, name = '') =>
  rpcCase(`/etcdserverpb.Maintenance/${method}`, name, allowedUsers, request);
const credentials = (method: string, allowedUsers: AllowedUsers) =>
  rpcCase(`/roster.Credentials/${method}`, '', allowedUsers);
const watch = (name: string, allowedUsers: AllowedUsers, key: string, range_end = '') =>
  rpcCase('/etcdserverpb.Watch/Watch', name, allowedUsers, {
    create_request: { ...createDefaultMessage(m.WatchCreateRequest), key, range_end },
  });

/** Lease IDs, in order: with a key in `a`..`c`, with a key outside that range, with no keys, and for locks. */
const PERMITTED_LEASE = 5n;
const FORBIDDEN_LEASE = 6n;
const EMPTY_LEASE = 7n;
const LOCK_LEASE = 8n;

const lock = (method: string, name: string, allowedUsers: AllowedUsers, request: object) =>
  rpcCase(`/v3lockpb.Lock/${method}`, name, allowedUsers, request);
const election = (method: string, name: string, allowedUsers: AllowedUsers, request: object) =>
  rpcCase(`/v3electionpb.Election/${method}`, name, allowedUsers, request);
const leader = { name: 'bb', key: 'bb/8', rev: 1, lease: LOCK_LEASE };
const forbiddenLeader = { name: 'z', key: 'z/6', rev: 1, lease: FORBIDDEN_LEASE };
const value = new Uint8Array([1]);

const OPS: [string, AllowedUsers, m.RequestOp[], m.Compare[]][] = [
  ['a range', READERS, [get('a')], []],
  ['a range beyond the permission', ROOT_ONLY, [get('a', { range_end: '\0' })], []],
  ['a put', WRITERS, [put('a')], []],
  ['a put of a forbidden key', ROOT_ONLY, [put('z')], []],
  ['a put with prev_kv', READ_WRITERS, [put('a', '', { prev_kv: true })], []],
  ['a put with a lease', WRITERS, [put('a', '', { lease: PERMITTED_LEASE })], []],
  ['a put with a lease that has a forbidden key', ROOT_ONLY, [put('a', '', { lease: FORBIDDEN_LEASE })], []],
  ['a delete', WRITERS, [{ request_delete_range: deleteRequest('a') }], []],
  ['a delete with prev_kv', READ_WRITERS, [{ request_delete_range: deleteRequest('a', '', { prev_kv: true }) }], []],
  ['an open-ended delete', ROOT_ONLY, [{ request_delete_range: deleteRequest('y', '\0') }], []],
  ['a compare', READERS, [], [compare({ key: 'a' })]],
  ['a compare of a range beyond the permission', ROOT_ONLY, [], [compare({ key: 'a', range_end: 'd' })]],
];

const TXNS = OPS.flatMap(([name, who, ops, compares]) => {
  const inner = txn(ops, [], compares);
  const deep = txn([], [txn([], [txn([], [inner])])]);
  return [
    kv('Txn', `${name} in the success branch`, who, txnRequest({ success: ops, compare: compares })),
    kv('Txn', `${name} in the failure branch`, who, txnRequest({ failure: ops, compare: compares })),
    kv('Txn', `${name} nested`, who, txnRequest({ success: [inner] })),
    kv('Txn', `${name} nested in the branch that does not run`, who, txnRequest({ failure: [inner] })),
    kv('Txn', `${name} four levels down`, who, txnRequest({ success: [deep] })),
  ];
});

const CASES: Case[] = [
  kv('Range', 'a key', READERS, rangeRequest('a')),
  kv('Range', 'a key, serializable', READERS, rangeRequest('a', { serializable: true })),
  kv('Range', 'the whole permitted range', READERS, rangeRequest('a', { range_end: 'c' })),
  kv('Range', 'beyond the permitted range', ROOT_ONLY, rangeRequest('a', { range_end: 'd' })),
  kv('Range', 'an open-ended range', ROOT_ONLY, rangeRequest('a', { range_end: '\0' })),
  kv('Range', 'the count of all keys', ROOT_ONLY, rangeRequest('\0', { range_end: '\0', count_only: true })),
  kv('Range', 'a forbidden key', ROOT_ONLY, rangeRequest('x')),
  kv('RangeStream', 'a key', READERS, rangeRequest('a')),
  kv('RangeStream', 'a key, serializable', READERS, rangeRequest('a', { serializable: true })),
  kv('RangeStream', 'beyond the permitted range', ROOT_ONLY, rangeRequest('a', { range_end: 'd' })),
  kv(
    'RangeStream',
    'an open-ended range, serializable',
    ROOT_ONLY,
    rangeRequest('a', { range_end: '\0', serializable: true }),
  ),
  kv('Put', 'a key', WRITERS, putRequest('a')),
  kv('Put', 'with prev_kv', READ_WRITERS, putRequest('a', '', { prev_kv: true })),
  kv('Put', 'with a lease', WRITERS, putRequest('a', '', { lease: PERMITTED_LEASE })),
  kv('Put', 'with a lease that has a forbidden key', ROOT_ONLY, putRequest('a', '', { lease: FORBIDDEN_LEASE })),
  kv('Put', 'a forbidden key', ROOT_ONLY, putRequest('z')),
  kv('DeleteRange', 'a key', WRITERS, deleteRequest('a1')),
  kv('DeleteRange', 'with prev_kv', READ_WRITERS, deleteRequest('a1', '', { prev_kv: true })),
  kv('DeleteRange', 'an open-ended range', ROOT_ONLY, deleteRequest('y', '\0')),
  ...TXNS,
  kv('Txn', 'without operations', ALL_USERS, txnRequest()),
  kv('Compact', '', ROOT_ONLY, { revision: 1 }),
  watch('a key', READERS, 'a'),
  watch('the whole permitted range', READERS, 'a', 'c'),
  watch('an open-ended range', ROOT_ONLY, 'a', '\0'),
  watch('all keys', ROOT_ONLY, '', '\0'),
  watch('an empty key', ROOT_ONLY, ''),
  history('Changes', 'of a key', READERS, { key: 'a' }),
  history('Changes', 'of the whole permitted range', READERS, { key: 'a', range_end: 'c' }),
  history('Changes', 'beyond the permitted range', ROOT_ONLY, { key: 'a', range_end: 'd' }),
  history('Authors', 'of permitted keys', READERS, { changes: [{ key: 'a' }, { key: 'b', revision: 2 }] }),
  history('Authors', 'with a forbidden key', ROOT_ONLY, { changes: [{ key: 'a' }, { key: 'x' }] }),
  history('RevisionAt', '', ALL_USERS, { time_ms: 1 }),
  lease('LeaseGrant', '', ALL_USERS, { TTL: 60n }),
  lease('LeaseRevoke', 'a missing lease', ALL_USERS, { ID: 99n }),
  { ...lease('LeaseRevoke', 'with a forbidden key', ROOT_ONLY, { ID: FORBIDDEN_LEASE }), destructive: true },
  lease('LeaseKeepAlive', 'without keys', ALL_USERS, { ID: EMPTY_LEASE }),
  lease('LeaseKeepAlive', 'with a key', WRITERS, { ID: PERMITTED_LEASE }),
  lease('LeaseKeepAlive', 'with a forbidden key', ROOT_ONLY, { ID: FORBIDDEN_LEASE }),
  lease('LeaseTimeToLive', 'without its keys', ALL_USERS, { ID: FORBIDDEN_LEASE }),
  lease('LeaseTimeToLive', 'with permitted keys', READERS, { ID: PERMITTED_LEASE, keys: true }),
  lease('LeaseTimeToLive', 'with forbidden keys', ROOT_ONLY, { ID: FORBIDDEN_LEASE, keys: true }),
  lease('LeaseTimeToLive', 'with keys, of a lease that has none', ALL_USERS, { ID: EMPTY_LEASE, keys: true }),
  lease('LeaseLeases', '', ROOT_ONLY),
  rpcCase('/etcdserverpb.Cluster/MemberAdd', '', ROOT_ONLY, { peerURLs: [] }),
  rpcCase('/etcdserverpb.Cluster/MemberRemove', '', ROOT_ONLY, { ID: 1n }),
  rpcCase('/etcdserverpb.Cluster/MemberUpdate', '', ROOT_ONLY, { ID: 1n, peerURLs: ['http://a:1'] }),
  rpcCase('/etcdserverpb.Cluster/MemberPromote', '', ROOT_ONLY, { ID: 1n }),
  rpcCase('/etcdserverpb.Cluster/MemberList', '', ALL_USERS),
  rpcCase('/etcdserverpb.Cluster/MemberList', 'linearizable', ALL_USERS, { linearizable: true }),
  maintenance('Alarm', ALL_USERS, { action: 0 }, 'list'),
  maintenance('Alarm', ROOT_ONLY, { action: 1, alarm: 1, memberID: 1n }, 'raise'),
  maintenance('Alarm', ROOT_ONLY, { action: 2, alarm: 1, memberID: 1n }, 'clear'),
  maintenance('Status', ALL_USERS),
  maintenance('Defragment', ROOT_ONLY),
  maintenance('Snapshot', ROOT_ONLY),
  maintenance('Downgrade', ROOT_ONLY, { action: 0, version: '3.6.0' }),
  maintenance('Hash', ROOT_ONLY),
  maintenance('HashKV', ROOT_ONLY),
  maintenance('MoveLeader', ROOT_ONLY, { targetID: 1n }),
  auth('Authenticate', 'anybody', { name: 'nobody', password: 'x' }),
  auth('AuthStatus', 'anybody'),
  auth('AuthEnable', ROOT_ONLY),
  { ...auth('AuthDisable', ROOT_ONLY), destructive: true },
  auth('UserAdd', ROOT_ONLY, { name: 'reader', password: 'x' }),
  auth('UserAdd', ROOT_ONLY, { name: 'reader', options: { no_password: true } }, 'without a password'),
  auth('UserChangePassword', ROOT_ONLY, { name: 'nobody', password: 'x' }),
  auth('UserGet', READ_WRITERS, { name: 'both' }, 'of the user both'),
  auth('UserGet', ROOT_ONLY, { name: 'root' }, 'of root'),
  auth('UserList', ROOT_ONLY),
  auth('UserDelete', ROOT_ONLY, { name: 'nobody' }),
  auth('UserGrantRole', ROOT_ONLY, { user: 'none', role: 'nothing' }),
  auth('UserRevokeRole', ROOT_ONLY, { name: 'none', role: 'nothing' }),
  auth('RoleAdd', ROOT_ONLY, { name: 'reads' }),
  auth('RoleGet', READERS, { role: 'reads' }, 'of a role that the user has'),
  auth('RoleGet', ROOT_ONLY, { role: 'root' }, 'of root'),
  auth('RoleList', ROOT_ONLY),
  auth('RoleDelete', ROOT_ONLY, { role: 'nothing' }),
  auth('RoleGrantPermission', ROOT_ONLY, { name: 'nothing', perm: { permType: 0, key: 'a', range_end: '' } }),
  auth('RoleRevokePermission', ROOT_ONLY, { role: 'nothing', key: 'a' }),
  ...['TokenExchange', 'HostEnroll', 'CaBundle'].map((method) => credentials(method, 'anybody')),
  ...['Identity', 'TokenLogout', 'HostCheckIn'].map((method) => credentials(method, ALL_USERS)),
  ...['TokenCreate', 'TokenRevoke', 'HostRevoke', 'HostForget', 'CertificateRevoke'].map((method) =>
    credentials(method, ROOT_ONLY),
  ),
  ...['List', 'RejectedHosts', 'RevocationList', 'AccessExport'].map((method) => credentials(method, ROOT_ONLY)),
  lock('Lock', 'with a permitted name', READ_WRITERS, { name: 'b', lease: LOCK_LEASE }),
  lock('Lock', 'with a forbidden name', ROOT_ONLY, { name: 'y', lease: FORBIDDEN_LEASE }),
  lock('Unlock', 'with a permitted key', WRITERS, { key: 'b/8' }),
  lock('Unlock', 'with a forbidden key', ROOT_ONLY, { key: 'y/6' }),
  election('Campaign', 'with a permitted name', READ_WRITERS, { name: 'bb', lease: LOCK_LEASE, value }),
  election('Campaign', 'with a forbidden name', ROOT_ONLY, { name: 'z', lease: FORBIDDEN_LEASE, value }),
  election('Proclaim', 'with a permitted key', READ_WRITERS, { leader, value }),
  election('Proclaim', 'with a forbidden key', ROOT_ONLY, { leader: forbiddenLeader, value }),
  election('Proclaim', 'without a leader', ROOT_ONLY, { value }),
  election('Leader', 'with a permitted name', READERS, { name: 'bb' }),
  election('Leader', 'with a forbidden name', ROOT_ONLY, { name: 'z' }),
  election('Observe', 'with a permitted name', READERS, { name: 'bb' }),
  election('Observe', 'with a forbidden name', ROOT_ONLY, { name: 'z' }),
  election('Resign', 'with a permitted key', READ_WRITERS, { leader }),
  election('Resign', 'with a forbidden key', ROOT_ONLY, { leader: forbiddenLeader }),
  rpcCase('/grpc.health.v1.Health/Check', '', 'anybody'),
  rpcCase('/grpc.health.v1.Health/List', '', 'anybody'),
  rpcCase('/grpc.health.v1.Health/Watch', '', 'anybody'),
];

const formatErrorMessage = (code: Parameters<typeof rosterError>[0]) => rosterError(code).message;
const AUTH_ERRORS = ['UserEmpty', 'InvalidAuthToken', 'PermissionDenied', 'AuthOldRevision'] as const;

/**
 * Returns a call's authorization error, or 'may' if the call was authorized. Watches report the error in a response
 * message.
 */
function classifyOutcome(outcome: Outcome): string {
  const reason =
    'message' in outcome ? ((outcome.message as Partial<m.WatchResponse>).cancel_reason ?? '') : outcome.text;
  for (const code of AUTH_ERRORS) {
    if ('message' in outcome ? reason.endsWith(formatErrorMessage(code)) : reason === formatErrorMessage(code))
      return code;
  }
  return 'may';
}

let member: TestMember;
const tokens = new Map<string, string>();
/** Each user's API token. */
const secrets = new Map<string, string>();
let checkedCellCount = 0;

const AUTH = '/etcdserverpb.Auth/';

beforeAll(async () => {
  member = await TestMember.start();
  const change = (method: string, request: object, headers: Headers = {}) =>
    member.ok(`${AUTH}${method}`, request, headers);
  const key = { key: 'a', range_end: 'c' };
  for (const [name, permType] of [
    ['reads', 0],
    ['writes', 1],
  ] as const) {
    await change('RoleAdd', { name });
    await change('RoleGrantPermission', { name, perm: { permType, ...key } });
  }
  const roles: Record<User, string[]> = {
    none: [],
    reader: ['reads'],
    writer: ['writes'],
    both: ['reads', 'writes'],
    root: ['root'],
  };
  await change('RoleAdd', { name: 'root' });
  for (const name of [...USERS, 'gone', 'changed']) {
    await change('UserAdd', { name, password: `${name}'s` });
    for (const role of roles[name as User] ?? ['root']) await change('UserGrantRole', { user: name, role });
  }
  for (const ID of [PERMITTED_LEASE, FORBIDDEN_LEASE, EMPTY_LEASE, LOCK_LEASE])
    await member.ok('/etcdserverpb.Lease/LeaseGrant', { ID, TTL: 3600n });
  await member.ok('/etcdserverpb.KV/Put', putRequest('b', 'v', { lease: PERMITTED_LEASE }));
  await member.ok('/etcdserverpb.KV/Put', putRequest('x', 'v', { lease: FORBIDDEN_LEASE }));
  await member.ok('/etcdserverpb.KV/Put', putRequest('x2', 'v'));
  for (const user of USERS) {
    secrets.set(user, generateSecret());
    await member.ok('/roster.Credentials/TokenCreate', { name: user, user, hash: hashSecret(secrets.get(user)!) });
  }
  await change('AuthEnable', {});
  for (const name of [...USERS, 'gone', 'changed']) tokens.set(name, await member.login(name, `${name}'s`));
  const asRoot = { token: tokens.get('root')! };
  await change('UserDelete', { name: 'gone' }, asRoot);
  await change('UserChangePassword', { name: 'changed', password: 'new' }, asRoot);
});
afterAll(async () => {
  await member.stop();
});

/** Returns headers that lack a valid token, each with the expected error. */
function listBadTokens(): [string, Headers, string][] {
  const good = tokens.get('root')!;
  const [secret, index] = good.split('.') as [string, string];
  return [
    ['no token', {}, 'UserEmpty'],
    ['an empty token', { authorization: '' }, 'InvalidAuthToken'],
    ['a user name instead of a token', { authorization: 'root' }, 'InvalidAuthToken'],
    ['Basic credentials', { authorization: `Basic ${btoa("root:root's")}` }, 'InvalidAuthToken'],
    ['a token that was never issued', { authorization: `aaaabbbbccccdddd.${index}` }, 'InvalidAuthToken'],
    ['a token with a future index', { authorization: 'aaaabbbbccccdddd.999999999' }, 'InvalidAuthToken'],
    ['a token with another index', { authorization: `${secret}.${Number(index) + 1}` }, 'InvalidAuthToken'],
    ['a token without its index', { authorization: secret }, 'InvalidAuthToken'],
    ['a token in lower case', { authorization: good.toLowerCase() }, 'InvalidAuthToken'],
    ['the token of a deleted user', { authorization: tokens.get('gone')! }, 'InvalidAuthToken'],
    ['a token from before a password change', { authorization: tokens.get('changed')! }, 'InvalidAuthToken'],
    ['an unsigned JWT', { authorization: createUnsignedJwt() }, 'InvalidAuthToken'],
    [
      'an invalid `token` header beside a valid `authorization` header',
      { token: 'bad', authorization: good },
      'InvalidAuthToken',
    ],
  ];
}

/** The quick tier tests only a missing token and one invalid token, which varies by case. */
function selectBadTokens(testCase: Case): [string, Headers, string][] {
  const [none, ...invalid] = listBadTokens();
  return [none!, ...(TIER === 'quick' ? [invalid[CASES.indexOf(testCase) % invalid.length]!] : invalid)];
}

function createUnsignedJwt(): string {
  const encodePart = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
  return `${encodePart({ alg: 'none' })}.${encodePart({ username: 'root', revision: 999 })}.`;
}

type Transport = (path: string, request: object, headers: Headers) => Promise<Outcome>;

const transports: [string, Transport, (path: string) => boolean][] = [
  [
    'gRPC',
    (path, request, headers) =>
      METHODS.get(path)!.kind === 'unary'
        ? member.callGrpc(path, request, headers)
        : member.callGrpcStream(path, request, headers),
    () => true,
  ],
  ['JSON', (path, request, headers) => member.json(path, request, headers), (path) => JSON_PATHS.has(path)],
];

describe.each(transports)('over %s', (transport, call, supportsPath) => {
  const supportedCases = CASES.filter(({ path }) => supportsPath(path)).map(
    (testCase) => [`${testCase.path.split('.').at(-1)} ${testCase.name}`.trim(), testCase] as const,
  );

  it.each(supportedCases)('enforces permissions for %s', async (_name, testCase) => {
    const { path, request, allowedUsers, destructive } = testCase;
    for (const user of USERS) {
      const isAllowed = allowedUsers === 'anybody' || allowedUsers.includes(user);
      if (isAllowed && destructive) continue;
      // Each case gets login tokens over one transport, and API tokens over the other.
      const token = ((CASES.indexOf(testCase) % 2 === 0) === (transport === 'gRPC') ? tokens : secrets).get(user)!;
      const headers = {
        authorization: user === 'writer' ? `Bearer ${token}` : user === 'root' ? `bEARER  ${token}` : token,
      };
      expect(classifyOutcome(await call(path, request, headers)), user).toBe(isAllowed ? 'may' : 'PermissionDenied');
      checkedCellCount++;
    }
    for (const [state, headers, expectedError] of selectBadTokens(testCase)) {
      expect(classifyOutcome(await call(path, request, headers)), state).toBe(
        allowedUsers === 'anybody' ? 'may' : expectedError,
      );
      checkedCellCount++;
    }
  });
});

describe('the access table', () => {
  it('has a test case for every served RPC, with all users and tokens', () => {
    const covered = new Set(CASES.map(({ path }) => path));
    expect(
      [...METHODS.keys()].filter((path) => !covered.has(path)),
      'RPCs without a test case',
    ).toEqual([]);
    const perCase = USERS.length + selectBadTokens(CASES[0]!).length;
    const harmful = 2 * CASES.filter((testCase) => testCase.destructive === true).length;
    const json = CASES.filter(({ path }) => JSON_PATHS.has(path)).length;
    expect(checkedCellCount).toBe((CASES.length + json) * perCase - harmful);
    process.stdout.write(`auth matrix: ${checkedCellCount} cells\n`);
  });

  it('rejects calls with the gRPC status that clients expect', () => {
    expect(AUTH_ERRORS.map((code) => rosterError(code).status)).toEqual([
      GrpcStatus.INVALID_ARGUMENT,
      GrpcStatus.UNAUTHENTICATED,
      GrpcStatus.PERMISSION_DENIED,
      GrpcStatus.INVALID_ARGUMENT,
    ]);
  });

  it('is not enforced while auth is disabled', async () => {
    expect(classifyOutcome(await member.callGrpc(`${AUTH}AuthDisable`, {}, { token: tokens.get('root')! }))).toBe(
      'may',
    );
    for (const { path, request, destructive } of CASES) {
      if (destructive || path === `${AUTH}AuthEnable`) continue;
      if (METHODS.get(path)!.kind === 'unary')
        expect(classifyOutcome(await member.callGrpc(path, request)), path).toBe('may');
    }
  });
});

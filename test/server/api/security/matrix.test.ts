import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { GrpcStatus, rosterError } from '../../../../core/errors.ts';
import { defaults } from '../../../../core/wire/binary.ts';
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
type Who = 'anybody' | readonly User[];

const ALL = USERS;
const ROOT = ['root'] as const;
const READ = ['reader', 'both', 'root'] as const;
const WRITE = ['writer', 'both', 'root'] as const;
const BOTH = ['both', 'root'] as const;

interface Case {
  readonly path: string;
  readonly name: string;
  readonly request: object;
  readonly who: Who;
  /** Skipped for authorized users, because a successful call would break the other tests. */
  readonly harmful?: true;
}

const c = (path: string, name: string, who: Who, request: object = {}): Case => ({ path, name, who, request });
const kv = (method: string, name: string, who: Who, request: object) =>
  c(`/etcdserverpb.KV/${method}`, name, who, request);
const history = (method: string, name: string, who: Who, request: object) =>
  c(`/roster.History/${method}`, name, who, request);
const lease = (method: string, name: string, who: Who, request: object = {}) =>
  c(`/etcdserverpb.Lease/${method}`, name, who, request);
const auth = (method: string, who: Who, request: object = {}, name = '') =>
  c(`/etcdserverpb.Auth/${method}`, name, who, request);
const maintenance = (method: string, who: Who, request: object = {}, name = '') =>
  c(`/etcdserverpb.Maintenance/${method}`, name, who, request);
const watch = (name: string, who: Who, key: string, range_end = '') =>
  c('/etcdserverpb.Watch/Watch', name, who, {
    create_request: { ...defaults(m.WatchCreateRequest), key, range_end },
  });

/** Lease IDs, in order: with a key in `a`..`c`, with a key outside that range, with no keys, and for locks. */
const HELD = 5n;
const FOREIGN = 6n;
const BARE = 7n;
const LOCKING = 8n;

const lock = (method: string, name: string, who: Who, request: object) =>
  c(`/v3lockpb.Lock/${method}`, name, who, request);
const election = (method: string, name: string, who: Who, request: object) =>
  c(`/v3electionpb.Election/${method}`, name, who, request);
const leader = { name: 'bb', key: 'bb/8', rev: 1, lease: LOCKING };
const foreignLeader = { name: 'z', key: 'z/6', rev: 1, lease: FOREIGN };
const value = new Uint8Array([1]);

const OPS: [string, Who, m.RequestOp[], m.Compare[]][] = [
  ['a range', READ, [get('a')], []],
  ['a range beyond the permission', ROOT, [get('a', { range_end: '\0' })], []],
  ['a put', WRITE, [put('a')], []],
  ['a put of a forbidden key', ROOT, [put('z')], []],
  ['a put with prev_kv', BOTH, [put('a', '', { prev_kv: true })], []],
  ['a put with a lease', WRITE, [put('a', '', { lease: HELD })], []],
  ['a put with a lease that has a forbidden key', ROOT, [put('a', '', { lease: FOREIGN })], []],
  ['a delete', WRITE, [{ request_delete_range: deleteRequest('a') }], []],
  ['a delete with prev_kv', BOTH, [{ request_delete_range: deleteRequest('a', '', { prev_kv: true }) }], []],
  ['an open-ended delete', ROOT, [{ request_delete_range: deleteRequest('y', '\0') }], []],
  ['a compare', READ, [], [compare({ key: 'a' })]],
  ['a compare of a range beyond the permission', ROOT, [], [compare({ key: 'a', range_end: 'd' })]],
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
  kv('Range', 'a key', READ, rangeRequest('a')),
  kv('Range', 'a key, serializable', READ, rangeRequest('a', { serializable: true })),
  kv('Range', 'the whole permitted range', READ, rangeRequest('a', { range_end: 'c' })),
  kv('Range', 'beyond the permitted range', ROOT, rangeRequest('a', { range_end: 'd' })),
  kv('Range', 'an open-ended range', ROOT, rangeRequest('a', { range_end: '\0' })),
  kv('Range', 'the count of all keys', ROOT, rangeRequest('\0', { range_end: '\0', count_only: true })),
  kv('Range', 'a forbidden key', ROOT, rangeRequest('x')),
  kv('RangeStream', 'a key', READ, rangeRequest('a')),
  kv('RangeStream', 'a key, serializable', READ, rangeRequest('a', { serializable: true })),
  kv('RangeStream', 'beyond the permitted range', ROOT, rangeRequest('a', { range_end: 'd' })),
  kv(
    'RangeStream',
    'an open-ended range, serializable',
    ROOT,
    rangeRequest('a', { range_end: '\0', serializable: true }),
  ),
  kv('Put', 'a key', WRITE, putRequest('a')),
  kv('Put', 'with prev_kv', BOTH, putRequest('a', '', { prev_kv: true })),
  kv('Put', 'with a lease', WRITE, putRequest('a', '', { lease: HELD })),
  kv('Put', 'with a lease that has a forbidden key', ROOT, putRequest('a', '', { lease: FOREIGN })),
  kv('Put', 'a forbidden key', ROOT, putRequest('z')),
  kv('DeleteRange', 'a key', WRITE, deleteRequest('a1')),
  kv('DeleteRange', 'with prev_kv', BOTH, deleteRequest('a1', '', { prev_kv: true })),
  kv('DeleteRange', 'an open-ended range', ROOT, deleteRequest('y', '\0')),
  ...TXNS,
  kv('Txn', 'without operations', ALL, txnRequest()),
  kv('Compact', '', ROOT, { revision: 1 }),
  watch('a key', READ, 'a'),
  watch('the whole permitted range', READ, 'a', 'c'),
  watch('an open-ended range', ROOT, 'a', '\0'),
  watch('all keys', ROOT, '', '\0'),
  watch('an empty key', ROOT, ''),
  history('Changes', 'of a key', READ, { key: 'a' }),
  history('Changes', 'of the whole permitted range', READ, { key: 'a', range_end: 'c' }),
  history('Changes', 'beyond the permitted range', ROOT, { key: 'a', range_end: 'd' }),
  history('Authors', 'of permitted keys', READ, { changes: [{ key: 'a' }, { key: 'b', revision: 2 }] }),
  history('Authors', 'with a forbidden key', ROOT, { changes: [{ key: 'a' }, { key: 'x' }] }),
  history('RevisionAt', '', ALL, { time_ms: 1 }),
  lease('LeaseGrant', '', ALL, { TTL: 60n }),
  lease('LeaseRevoke', 'a missing lease', ALL, { ID: 99n }),
  { ...lease('LeaseRevoke', 'with a forbidden key', ROOT, { ID: FOREIGN }), harmful: true },
  lease('LeaseKeepAlive', 'without keys', ALL, { ID: BARE }),
  lease('LeaseKeepAlive', 'with a key', WRITE, { ID: HELD }),
  lease('LeaseKeepAlive', 'with a forbidden key', ROOT, { ID: FOREIGN }),
  lease('LeaseTimeToLive', 'without its keys', ALL, { ID: FOREIGN }),
  lease('LeaseTimeToLive', 'with permitted keys', READ, { ID: HELD, keys: true }),
  lease('LeaseTimeToLive', 'with forbidden keys', ROOT, { ID: FOREIGN, keys: true }),
  lease('LeaseTimeToLive', 'with keys, of a lease that has none', ALL, { ID: BARE, keys: true }),
  lease('LeaseLeases', '', ROOT),
  c('/etcdserverpb.Cluster/MemberAdd', '', ROOT, { peerURLs: [] }),
  c('/etcdserverpb.Cluster/MemberRemove', '', ROOT, { ID: 1n }),
  c('/etcdserverpb.Cluster/MemberUpdate', '', ROOT, { ID: 1n, peerURLs: ['http://a:1'] }),
  c('/etcdserverpb.Cluster/MemberPromote', '', ROOT, { ID: 1n }),
  c('/etcdserverpb.Cluster/MemberList', '', ALL),
  c('/etcdserverpb.Cluster/MemberList', 'linearizable', ALL, { linearizable: true }),
  maintenance('Alarm', ALL, { action: 0 }, 'list'),
  maintenance('Alarm', ROOT, { action: 1, alarm: 1, memberID: 1n }, 'raise'),
  maintenance('Alarm', ROOT, { action: 2, alarm: 1, memberID: 1n }, 'clear'),
  maintenance('Status', ALL),
  maintenance('Defragment', ROOT),
  maintenance('Snapshot', ROOT),
  maintenance('Downgrade', ROOT, { action: 0, version: '3.6.0' }),
  maintenance('Hash', ROOT),
  maintenance('HashKV', ROOT),
  maintenance('MoveLeader', ROOT, { targetID: 1n }),
  auth('Authenticate', 'anybody', { name: 'nobody', password: 'x' }),
  auth('AuthStatus', 'anybody'),
  auth('AuthEnable', ROOT),
  { ...auth('AuthDisable', ROOT), harmful: true },
  auth('UserAdd', ROOT, { name: 'reader', password: 'x' }),
  auth('UserAdd', ROOT, { name: 'reader', options: { no_password: true } }, 'without a password'),
  auth('UserChangePassword', ROOT, { name: 'nobody', password: 'x' }),
  auth('UserGet', BOTH, { name: 'both' }, 'of the user both'),
  auth('UserGet', ROOT, { name: 'root' }, 'of root'),
  auth('UserList', ROOT),
  auth('UserDelete', ROOT, { name: 'nobody' }),
  auth('UserGrantRole', ROOT, { user: 'none', role: 'nothing' }),
  auth('UserRevokeRole', ROOT, { name: 'none', role: 'nothing' }),
  auth('RoleAdd', ROOT, { name: 'reads' }),
  auth('RoleGet', READ, { role: 'reads' }, 'of a role that the user has'),
  auth('RoleGet', ROOT, { role: 'root' }, 'of root'),
  auth('RoleList', ROOT),
  auth('RoleDelete', ROOT, { role: 'nothing' }),
  auth('RoleGrantPermission', ROOT, { name: 'nothing', perm: { permType: 0, key: 'a', range_end: '' } }),
  auth('RoleRevokePermission', ROOT, { role: 'nothing', key: 'a' }),
  lock('Lock', 'with a permitted name', BOTH, { name: 'b', lease: LOCKING }),
  lock('Lock', 'with a forbidden name', ROOT, { name: 'y', lease: FOREIGN }),
  lock('Unlock', 'with a permitted key', WRITE, { key: 'b/8' }),
  lock('Unlock', 'with a forbidden key', ROOT, { key: 'y/6' }),
  election('Campaign', 'with a permitted name', BOTH, { name: 'bb', lease: LOCKING, value }),
  election('Campaign', 'with a forbidden name', ROOT, { name: 'z', lease: FOREIGN, value }),
  election('Proclaim', 'with a permitted key', BOTH, { leader, value }),
  election('Proclaim', 'with a forbidden key', ROOT, { leader: foreignLeader, value }),
  election('Proclaim', 'without a leader', ROOT, { value }),
  election('Leader', 'with a permitted name', READ, { name: 'bb' }),
  election('Leader', 'with a forbidden name', ROOT, { name: 'z' }),
  election('Observe', 'with a permitted name', READ, { name: 'bb' }),
  election('Observe', 'with a forbidden name', ROOT, { name: 'z' }),
  election('Resign', 'with a permitted key', BOTH, { leader }),
  election('Resign', 'with a forbidden key', ROOT, { leader: foreignLeader }),
  c('/grpc.health.v1.Health/Check', '', 'anybody'),
  c('/grpc.health.v1.Health/List', '', 'anybody'),
  c('/grpc.health.v1.Health/Watch', '', 'anybody'),
];

const text = (code: Parameters<typeof rosterError>[0]) => rosterError(code).message;
const REFUSALS = ['UserEmpty', 'InvalidAuthToken', 'PermissionDenied', 'AuthOldRevision'] as const;

/**
 * Returns a call's authorization error, or 'may' if the call was authorized. Watches report the error in a response
 * message.
 */
function verdict(outcome: Outcome): string {
  const reason =
    'message' in outcome ? ((outcome.message as Partial<m.WatchResponse>).cancel_reason ?? '') : outcome.text;
  for (const code of REFUSALS) {
    if ('message' in outcome ? reason.endsWith(text(code)) : reason === text(code)) return code;
  }
  return 'may';
}

let member: TestMember;
const tokens = new Map<string, string>();
let cells = 0;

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
  for (const ID of [HELD, FOREIGN, BARE, LOCKING])
    await member.ok('/etcdserverpb.Lease/LeaseGrant', { ID, TTL: 3600n });
  await member.ok('/etcdserverpb.KV/Put', putRequest('b', 'v', { lease: HELD }));
  await member.ok('/etcdserverpb.KV/Put', putRequest('x', 'v', { lease: FOREIGN }));
  await member.ok('/etcdserverpb.KV/Put', putRequest('x2', 'v'));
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
function badTokens(): [string, Headers, string][] {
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
    ['an unsigned JWT', { authorization: unsignedJwt() }, 'InvalidAuthToken'],
    [
      'an invalid `token` header beside a valid `authorization` header',
      { token: 'bad', authorization: good },
      'InvalidAuthToken',
    ],
  ];
}

/** The quick tier tests only a missing token and one invalid token, which varies by case. */
function badTokensFor(each: Case): [string, Headers, string][] {
  const [none, ...invalid] = badTokens();
  return [none!, ...(TIER === 'quick' ? [invalid[CASES.indexOf(each) % invalid.length]!] : invalid)];
}

function unsignedJwt(): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
  return `${part({ alg: 'none' })}.${part({ username: 'root', revision: 999 })}.`;
}

type Transport = (path: string, request: object, headers: Headers) => Promise<Outcome>;

const transports: [string, Transport, (path: string) => boolean][] = [
  [
    'gRPC',
    (path, request, headers) =>
      METHODS.get(path)!.kind === 'unary'
        ? member.grpc(path, request, headers)
        : member.grpcStream(path, request, headers),
    () => true,
  ],
  ['JSON', (path, request, headers) => member.json(path, request, headers), (path) => JSON_PATHS.has(path)],
];

describe.each(transports)('over %s', (_transport, call, serves) => {
  const mine = CASES.filter(({ path }) => serves(path)).map(
    (each) => [`${each.path.split('.').at(-1)} ${each.name}`.trim(), each] as const,
  );

  it.each(mine)('enforces permissions for %s', async (_name, each) => {
    const { path, request, who, harmful } = each;
    for (const user of USERS) {
      const may = who === 'anybody' || who.includes(user);
      if (may && harmful) continue;
      const headers = { authorization: user === 'writer' ? `Bearer ${tokens.get(user)!}` : tokens.get(user)! };
      expect(verdict(await call(path, request, headers)), user).toBe(may ? 'may' : 'PermissionDenied');
      cells++;
    }
    for (const [state, headers, refusal] of badTokensFor(each)) {
      expect(verdict(await call(path, request, headers)), state).toBe(who === 'anybody' ? 'may' : refusal);
      cells++;
    }
  });
});

describe('the access table', () => {
  it('is covered here for every served RPC, with all users and tokens', () => {
    const tried = new Set(CASES.map(({ path }) => path));
    expect(
      [...METHODS.keys()].filter((path) => !tried.has(path)),
      'RPCs without a test case',
    ).toEqual([]);
    const perCase = USERS.length + badTokensFor(CASES[0]!).length;
    const harmful = 2 * CASES.filter((each) => each.harmful === true).length;
    const json = CASES.filter(({ path }) => JSON_PATHS.has(path)).length;
    expect(cells).toBe((CASES.length + json) * perCase - harmful);
    process.stdout.write(`auth matrix: ${cells} cells\n`);
  });

  it('rejects calls with the gRPC status that clients expect', () => {
    expect(REFUSALS.map((code) => rosterError(code).status)).toEqual([
      GrpcStatus.INVALID_ARGUMENT,
      GrpcStatus.UNAUTHENTICATED,
      GrpcStatus.PERMISSION_DENIED,
      GrpcStatus.INVALID_ARGUMENT,
    ]);
  });

  it('is not enforced while auth is disabled', async () => {
    expect(verdict(await member.grpc(`${AUTH}AuthDisable`, {}, { token: tokens.get('root')! }))).toBe('may');
    for (const { path, request, harmful } of CASES) {
      if (harmful || path === `${AUTH}AuthEnable`) continue;
      if (METHODS.get(path)!.kind === 'unary') expect(verdict(await member.grpc(path, request)), path).toBe('may');
    }
  });
});

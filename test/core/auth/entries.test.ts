import { describe, expect, it } from 'vitest';
import { getEntryKind } from '../../../core/auth/authorization.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import type * as m from '../../../core/wire/messages.ts';
import { InternalRequest, V2Op, V2Request } from '../../../core/wire/stored.ts';
import {
  bytes,
  compare,
  deleteRequest,
  get,
  Harness,
  put,
  putRequest,
  toResultCode,
  txn,
  txnRequest,
} from '../apply/harness.ts';

/**
 * Log entries are authorized at apply time. User `reader` can read `a`..`c`, `writer` can write that range, `all` has
 * both roles, and `half` can read and write only `a`..`b`.
 */
const READ = 0;
const WRITE = 1;
const READWRITE = 2;
const { COMPARE_AND_SWAP, DELETE, POST } = V2Op.values;

function createAuthHarness(): Harness {
  const h = new Harness();
  const addUser = (name: string, role: string) => {
    h.apply({ auth_user_add: { name, password_hash: bytes('hash'), no_password: false } });
    h.apply({ auth_user_grant_role: { user: name, role } });
  };
  const addRole = (name: string, permType: number, key: string, range_end: string) => {
    h.apply({ auth_role_add: { name } });
    h.apply({ auth_role_grant_permission: { name, perm: { permType, key, range_end } } });
  };
  addRole('reads', READ, 'a', 'c');
  addRole('writes', WRITE, 'a', 'c');
  addRole('half', READWRITE, 'a', 'b');
  addUser('root', 'root');
  addUser('all', 'reads');
  h.apply({ auth_user_grant_role: { user: 'all', role: 'writes' } });
  addUser('reader', 'reads');
  addUser('writer', 'writes');
  addUser('half', 'half');
  h.put('a', '1');
  h.put('b', '2');
  h.grant(5n);
  h.put('b1', '', { lease: 5n });
  h.grant(6n);
  expect(toResultCode(h.apply({ auth_enable: {} }))).toBe('ok');
  return h;
}

const applyAs = (
  h: Harness,
  user: string,
  request: Partial<InternalRequest>,
  auth_revision = h.machine.auth.revision,
) => toResultCode(h.apply({ requester: { user, auth_revision, internal: false }, ...request }));

const keyRange = deleteRequest;

/** Requests, each with the users allowed to make it. */
const CASES: [string, Partial<InternalRequest>, string[]][] = [
  ['a put', { put: putRequest('a') }, ['all', 'writer', 'half']],
  ['a put of a forbidden key', { put: putRequest('c') }, []],
  ['a put with prev_kv', { put: putRequest('a', '', { prev_kv: true }) }, ['all', 'half']],
  ['a put with a lease that has keys', { put: putRequest('a', '', { lease: 5n }) }, ['all', 'writer']],
  ['a put with a lease without keys', { put: putRequest('a', '', { lease: 6n }) }, ['all', 'writer', 'half']],
  ['a delete', { delete_range: keyRange('a') }, ['all', 'writer', 'half']],
  ['a delete of a range', { delete_range: keyRange('a', 'c') }, ['all', 'writer']],
  ['an open-ended delete', { delete_range: keyRange('a', '\0') }, []],
  ['a delete of everything', { delete_range: keyRange('\0', '\0') }, []],
  ['a delete with prev_kv', { delete_range: keyRange('a', 'c', { prev_kv: true }) }, ['all']],
  ['a compaction', { compaction: { revision: 2, physical: false } }, []],
  ['a lease grant', { lease_grant: { ID: 0n, TTL: 9n } }, ['all', 'reader', 'writer', 'half']],
  ['the revocation of a lease with keys', { lease_revoke: { ID: 5n } }, ['all', 'writer']],
  ['the revocation of a lease without keys', { lease_revoke: { ID: 6n } }, ['all', 'reader', 'writer', 'half']],
  ['the revocation of a missing lease', { lease_revoke: { ID: 7n } }, ['all', 'reader', 'writer', 'half']],
  ['new peer URLs', { member_update: { ID: 1n, peerURLs: [] } }, []],
  ['a v2 set', { v2: v2({ path: 'a' }) }, ['all', 'writer', 'half']],
  ['a v2 set of a forbidden key', { v2: v2({ path: 'z' }) }, []],
  ['a v2 compare-and-swap', { v2: v2({ path: 'a', op: COMPARE_AND_SWAP, prev_value: bytes('x') }) }, ['all', 'half']],
  [
    'a recursive v2 delete',
    { v2: v2({ path: 'a', op: DELETE, dir: true, recursive: true }) },
    ['all', 'writer', 'half'],
  ],
  ['a v2 delete of everything', { v2: v2({ path: '/', op: DELETE, dir: true, recursive: true }) }, []],
  ['a v2 directory with a TTL', { v2: v2({ path: 'a', dir: true, has_ttl: true, ttl: 9 }) }, ['all', 'writer', 'half']],
  ['a v2 in-order key', { v2: v2({ path: 'a', op: POST }) }, ['all', 'writer', 'half']],
  ['an empty transaction', { txn: txnRequest() }, ['all', 'reader', 'writer', 'half']],
];

function v2(request: Partial<V2Request>): V2Request {
  return { ...createDefaultMessage(V2Request), ...request };
}

/** Transaction operations and compares, each with the users allowed to run them. */
const OPS: [string, m.RequestOp[], m.Compare[], string[]][] = [
  ['a range', [get('a')], [], ['all', 'reader', 'half']],
  ['a range of both keys', [get('a', { range_end: 'c' })], [], ['all', 'reader']],
  ['an open-ended range', [get('a', { range_end: '\0' })], [], []],
  ['a put', [put('a')], [], ['all', 'writer', 'half']],
  ['a put with prev_kv', [put('a', '', { prev_kv: true })], [], ['all', 'half']],
  ['a put with a lease', [put('a', '', { lease: 5n })], [], ['all', 'writer']],
  ['a delete', [{ request_delete_range: keyRange('a', 'c') }], [], ['all', 'writer']],
  ['a delete with prev_kv', [{ request_delete_range: keyRange('a', 'b', { prev_kv: true }) }], [], ['all', 'half']],
  ['a compare', [], [compare({ key: 'b' })], ['all', 'reader']],
  ['a compare of an open-ended range', [], [compare({ key: 'a', range_end: '\0' })], []],
  ['several operations', [get('a'), put('a'), get('b')], [], ['all']],
];
for (const [name, ops, compares, allowedUsers] of OPS) {
  const inner = txn(ops, [], compares);
  const deep = Array.from({ length: 20 }).reduce<m.RequestOp>((op) => txn([], [op]), inner);
  CASES.push([`${name} in the success branch`, { txn: txnRequest({ success: ops, compare: compares }) }, allowedUsers]);
  CASES.push([`${name} in the failure branch`, { txn: txnRequest({ failure: ops, compare: compares }) }, allowedUsers]);
  CASES.push([`${name}, nested`, { txn: txnRequest({ success: [inner] }) }, allowedUsers]);
  CASES.push([
    `${name}, nested in a branch that does not run`,
    { txn: txnRequest({ failure: [txn([], [inner])] }) },
    allowedUsers,
  ]);
  CASES.push([`${name}, twenty levels down`, { txn: txnRequest({ success: [deep] }) }, allowedUsers]);
}
for (const kind of [
  'auth_disable',
  'auth_user_add',
  'auth_user_delete',
  'auth_user_change_password',
  'auth_user_grant_role',
  'auth_user_revoke_role',
  'auth_role_add',
  'auth_role_delete',
  'auth_role_grant_permission',
  'auth_role_revoke_permission',
] as const) {
  const type = InternalRequest.fields[kind]!.type!();
  // An empty name would make the request itself fail with UserEmpty, which these tests use to detect a missing caller.
  CASES.push([kind, { [kind]: { ...createDefaultMessage(type), name: 'someone' } }, []]);
}
CASES.push(['a credential change', { credential_change: { host_revoke: { name: 'web' } } }, []]);

describe('an entry', () => {
  it.each(CASES)('with %s is applied only for authorized users', (_name, request, allowedUsers) => {
    const h = createAuthHarness();
    const before = h.dump();
    const { revision } = h.machine.auth;
    for (const user of ['all', 'reader', 'writer', 'half']) {
      if (allowedUsers.includes(user)) continue;
      expect(applyAs(h, user, request), user).toBe('PermissionDenied');
    }
    expect(applyAs(h, 'nobody', request)).toBe('PermissionDenied');
    expect(applyAs(h, '', request)).toBe('UserEmpty');
    expect(toResultCode(h.apply(request)), 'without a requester').toBe('UserEmpty');
    expect(applyAs(h, 'root', request, revision - 1), 'even root').toBe('AuthOldRevision');
    expect(
      { dump: h.dump(), revision: h.machine.auth.revision, enabled: h.machine.auth.enabled },
      'nothing has changed',
    ).toEqual({ dump: before, revision, enabled: true });
    for (const user of [...allowedUsers, 'root']) {
      const code = applyAs(createAuthHarness(), user, request);
      expect(['PermissionDenied', 'UserEmpty', 'AuthOldRevision'], `${user}: ${code}`).not.toContain(code);
    }
    const internalRequester = { user: '', auth_revision: 0, internal: true };
    expect(
      toResultCode(createAuthHarness().apply({ requester: internalRequester, ...request })),
      'requested by the cluster itself',
    ).not.toBe('UserEmpty');
  });

  it('of every kind is covered by the cases above', () => {
    const covered = new Set(
      CASES.map(([, request]) => getEntryKind({ ...createDefaultMessage(InternalRequest), ...request })),
    );
    const metadataFields = ['id', 'requester', 'time_ms', 'signature'];
    const kinds = Object.keys(InternalRequest.fields).filter((name) => !metadataFields.includes(name));
    const internal = [
      'lease_checkpoint',
      'member_attributes',
      'cluster_version',
      'auth_login',
      'auth_tokens_renew',
      'auth_tokens_end',
      'alarm',
      'downgrade',
    ];
    const uncovered = kinds.filter((kind) => !covered.has(kind as never) && !internal.includes(kind));
    expect(uncovered, 'enabling auth again requires root too').toEqual(['auth_enable']);
    for (const kind of kinds) expect(getEntryKind({ [kind]: {} })).toBe(kind);
  });

  it('is authorized against the auth state at the time it is applied', () => {
    const h = createAuthHarness();
    const old = h.machine.auth.revision;
    expect(applyAs(h, 'root', { auth_user_revoke_role: { name: 'writer', role: 'writes' } })).toBe('ok');
    expect(applyAs(h, 'writer', { put: putRequest('a') }, old)).toBe('AuthOldRevision');
    expect(applyAs(h, 'writer', { put: putRequest('a') })).toBe('PermissionDenied');
    expect(applyAs(h, 'root', { auth_disable: {} })).toBe('ok');
    expect(toResultCode(h.put('z'))).toBe('ok');
  });
});

describe('a login', () => {
  const login = (h: Harness, user: string, auth_revision: number) =>
    h.apply({ auth_login: { user, token_hash: user.padEnd(32, '.'), auth_revision } });

  it('fails if auth has changed since the password was checked', () => {
    const h = createAuthHarness();
    const { auth } = h.machine;
    const { revision } = auth;
    expect(login(h, 'reader', revision)).toMatchObject({ index: h.machine.appliedIndex });
    expect(toResultCode(login(h, 'nobody', revision))).toBe('AuthFailed');
    applyAs(h, 'root', {
      auth_user_change_password: { name: 'writer', password_hash: bytes('new'), no_password: false },
    });
    expect(toResultCode(login(h, 'writer', revision))).toBe('AuthOldRevision');
    expect(auth.tokens.size).toBe(1);
    applyAs(h, 'root', { auth_disable: {} });
    expect(toResultCode(login(h, 'reader', auth.revision))).toBe('AuthNotEnabled');
    expect(auth.tokens.size, 'disabling auth removes all tokens').toBe(0);
  });

  it("is invalidated when the user's password changes or the user is deleted", () => {
    const h = createAuthHarness();
    const { auth } = h.machine;
    for (const user of ['reader', 'writer', 'half']) login(h, user, auth.revision);
    applyAs(h, 'root', {
      auth_user_change_password: { name: 'writer', password_hash: bytes('new'), no_password: false },
    });
    applyAs(h, 'root', { auth_user_delete: { name: 'reader' } });
    expect([...auth.tokens.all()].map(({ user }) => user)).toEqual(['half']);
    h.apply({ auth_tokens_renew: { hashes: ['half'.padEnd(32, '.')] } });
    expect([...auth.tokens.all()][0]).toMatchObject({ renewed: h.machine.appliedIndex });
    h.apply({ auth_tokens_end: { hashes: ['half'.padEnd(32, '.')] } });
    expect(auth.tokens.size).toBe(0);
  });
});

describe('auth', () => {
  it('survives a restart', () => {
    const h = createAuthHarness();
    h.commit();
    const restarted = h.reopen();
    expect(restarted.machine.auth.enabled).toBe(true);
    expect(applyAs(restarted, 'reader', { put: putRequest('a') })).toBe('PermissionDenied');
    expect(applyAs(restarted, 'writer', { put: putRequest('a') })).toBe('ok');
  });

  it('is replaced by the auth data of an installed snapshot (etcd #14571)', () => {
    const source = createAuthHarness();
    source.commit();
    const target = new Harness();
    target.apply({ auth_role_add: { name: 'old' } });
    let changes = 0;
    target.machine.auth.onChange = () => changes++;
    expect(toResultCode(target.put('a'))).toBe('ok');
    target.installFrom(source);
    expect({ enabled: target.machine.auth.enabled, old: target.machine.auth.role('old'), changes }).toEqual({
      enabled: true,
      old: undefined,
      changes: 1,
    });
    expect(target.machine.auth.revision).toBe(source.machine.auth.revision);
    expect(toResultCode(target.put('a'))).toBe('UserEmpty');
    expect(applyAs(target, 'reader', { put: putRequest('a') })).toBe('PermissionDenied');
    expect(applyAs(target, 'writer', { put: putRequest('a') })).toBe('ok');
    target.machine.auth.onChange = undefined;
    target.machine.installed();
    applyAs(target, 'root', { auth_role_add: { name: 'new' } });
    target.commit();
    expect(target.reopen().machine.auth.role('new'), 'later changes are written to the new backend').toBeDefined();
  });
});

import { describe, expect, it } from 'vitest';
import { AUTH_NAME_BYTES_MAX, AuthStore } from '../../../core/auth/auth-store.ts';
import type { UserCredentials } from '../../../core/wire/stored.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { bytes, text, toResultCode } from '../apply/harness.ts';

const { READ, READWRITE, WRITE } = { READ: 0, WRITE: 1, READWRITE: 2 };
const credentials = (name: string, password = 'hash', no_password = false): UserCredentials => ({
  name,
  password_hash: bytes(password),
  no_password,
});

function createEmptyStore() {
  const backend = new MemoryBackend((task) => task());
  const auth = new AuthStore(backend);
  auth.restore();
  return { backend, auth };
}

/** Creates a store with auth enabled, a root user, and user u with role r, which can read and write `a`..`c`. */
function createEnabledStore() {
  const fixture = createEmptyStore();
  const { auth } = fixture;
  auth.addUser(credentials('root'));
  auth.addRole('root');
  auth.grantRole('root', 'root');
  auth.addUser(credentials('u'));
  auth.addRole('r');
  auth.grantPermission('r', { permType: READWRITE, key: 'a', range_end: 'c' });
  auth.grantRole('u', 'r');
  expect(auth.enable()).toBeUndefined();
  return fixture;
}

describe('enabling auth', () => {
  it('requires a root user with the root role', () => {
    const { auth } = createEmptyStore();
    expect(toResultCode(auth.enable())).toBe('RootUserNotExist');
    auth.addUser(credentials('root'));
    expect(toResultCode(auth.enable())).toBe('RootRoleNotExist');
    expect(auth.grantRole('root', 'root'), 'the role root need not exist').toBeUndefined();
    const { revision } = auth;
    expect(auth.enable()).toBeUndefined();
    expect({ enabled: auth.enabled, revision: auth.revision }).toEqual({ enabled: true, revision });
    expect(auth.enable(), 'again').toBeUndefined();
    auth.disable();
    expect({ enabled: auth.enabled, revision: auth.revision }).toEqual({ enabled: false, revision: revision + 1 });
    auth.disable();
    expect(auth.revision).toBe(revision + 1);
  });

  it('protects the root user and the root role', () => {
    const { auth } = createEnabledStore();
    expect(toResultCode(auth.deleteUser('root'))).toBe('InvalidAuthMgmt');
    expect(toResultCode(auth.deleteRole('root'))).toBe('InvalidAuthMgmt');
    expect(toResultCode(auth.revokeRole('root', 'root'))).toBe('InvalidAuthMgmt');
    auth.disable();
    expect(auth.revokeRole('root', 'root')).toBeUndefined();
    expect(auth.deleteUser('root')).toBeUndefined();
    expect(auth.deleteRole('root')).toBeUndefined();
  });
});

describe('users', () => {
  it('reject invalid changes with the same errors as etcd', () => {
    const { auth } = createEmptyStore();
    const before = auth.revision;
    expect(before).toBe(1);
    expect(toResultCode(auth.addUser(credentials('')))).toBe('UserEmpty');
    expect(toResultCode(auth.deleteUser('u'))).toBe('UserNotFound');
    expect(toResultCode(auth.changePassword(credentials('u')))).toBe('UserNotFound');
    expect(toResultCode(auth.grantRole('u', 'r'))).toBe('UserNotFound');
    expect(toResultCode(auth.revokeRole('u', 'r'))).toBe('UserNotFound');
    expect(auth.revision, 'nothing has changed').toBe(before);
    auth.addUser(credentials('u'));
    expect(toResultCode(auth.addUser(credentials('u')))).toBe('UserAlreadyExist');
    expect(toResultCode(auth.grantRole('u', 'r'))).toBe('RoleNotFound');
    expect(toResultCode(auth.revokeRole('u', 'r'))).toBe('RoleNotGranted');
    expect(auth.revision).toBe(before + 1);
  });

  it('hold each role only once, in byte order', () => {
    const { auth } = createEmptyStore();
    for (const role of ['b', 'a', '\u{10000}', '\uffff']) auth.addRole(role);
    auth.addUser(credentials('u'));
    for (const role of ['b', '\u{10000}', '\uffff', 'a']) auth.grantRole('u', role);
    const { revision } = auth;
    expect(auth.grantRole('u', 'a')).toBeUndefined();
    expect(auth.revision, 'granted twice').toBe(revision);
    expect(auth.user('u')?.roles, 'by their bytes').toEqual(['a', 'b', '\uffff', '\u{10000}']);
    auth.deleteRole('b');
    expect(auth.user('u')?.roles).toEqual(['a', '\uffff', '\u{10000}']);
    expect(auth.roleNames()).toEqual(['a', '\uffff', '\u{10000}']);
  });

  it('cannot be given a password if created without one', () => {
    const { auth } = createEmptyStore();
    auth.addUser(credentials('u', 'ignored', true));
    auth.changePassword(credentials('u', 'new'));
    expect(auth.user('u')?.password).toHaveLength(0);
    expect(auth.user('u')?.options?.no_password).toBe(true);
    auth.addUser(credentials('v', 'old'));
    auth.changePassword(credentials('v', 'new'));
    expect(text(auth.user('v')!.password)).toBe('new');
  });

  it('must have names that fit in a backend key, and so must roles', () => {
    const { auth } = createEmptyStore();
    expect(auth.addUser(credentials('ü'.repeat(AUTH_NAME_BYTES_MAX / 2)))).toBeUndefined();
    expect(toResultCode(auth.addUser(credentials(`${'ü'.repeat(AUTH_NAME_BYTES_MAX / 2)}x`)))).toBe('Other');
    expect(auth.addRole('x'.repeat(AUTH_NAME_BYTES_MAX))).toBeUndefined();
    expect(toResultCode(auth.addRole('x'.repeat(AUTH_NAME_BYTES_MAX + 1)))).toBe('Other');
  });
});

describe('roles', () => {
  it('reject invalid changes with the same errors as etcd', () => {
    const { auth } = createEmptyStore();
    expect(toResultCode(auth.addRole(''))).toBe('RoleEmpty');
    expect(toResultCode(auth.deleteRole('r'))).toBe('RoleNotFound');
    expect(toResultCode(auth.grantPermission('r', undefined))).toBe('PermissionNotGiven');
    const grant = (key: string, range_end = '') =>
      toResultCode(auth.grantPermission('r', { permType: READ, key, range_end }));
    expect(grant('')).toBe('InvalidAuthMgmt');
    expect(grant('', '\0')).toBe('InvalidAuthMgmt');
    expect(grant('b', 'b')).toBe('InvalidAuthMgmt');
    expect(grant('b', 'a')).toBe('InvalidAuthMgmt');
    expect(grant('a')).toBe('RoleNotFound');
    expect(toResultCode(auth.revokePermission('r', 'a', ''))).toBe('RoleNotFound');
    auth.addRole('r');
    expect(toResultCode(auth.addRole('r'))).toBe('RoleAlreadyExist');
    expect(grant('b', '\0')).toBe('ok');
    expect(toResultCode(auth.revokePermission('r', 'b', ''))).toBe('PermissionNotGranted');
    expect(toResultCode(auth.revokePermission('r', 'b', '\0'))).toBe('ok');
  });

  it('hold one permission per key range, ordered by key', () => {
    const { auth } = createEmptyStore();
    auth.addRole('r');
    const grant = (permType: number, key: string, range_end = '') =>
      auth.grantPermission('r', { permType, key, range_end });
    grant(READ, 'b');
    grant(READ, 'a', 'z');
    grant(WRITE, 'a');
    grant(WRITE, 'b');
    expect(auth.role('r')?.keyPermission.map((each) => [each.permType, each.key, each.range_end])).toEqual([
      [READ, 'a', 'z'],
      [WRITE, 'a', ''],
      [WRITE, 'b', ''],
    ]);
    expect(auth.revision).toBe(6);
  });
});

describe("a user's permissions", () => {
  it('reflect every change to users and roles', () => {
    const { auth } = createEnabledStore();
    const canRead = () => auth.permit('u')?.mayRead('b', '');
    expect({ may: canRead(), nobody: auth.permit('nobody') }).toEqual({ may: true, nobody: undefined });
    auth.revokePermission('r', 'a', 'c');
    expect(canRead()).toBe(false);
    auth.grantPermission('r', { permType: READ, key: 'b', range_end: '' });
    expect({ may: canRead(), mayWrite: auth.permit('u')?.mayWrite('b', '') }).toEqual({ may: true, mayWrite: false });
    auth.deleteRole('r');
    expect(canRead()).toBe(false);
    auth.grantRole('u', 'root');
    expect(canRead()).toBe(true);
    auth.deleteUser('u');
    expect(canRead()).toBeUndefined();
  });
});

describe('a restart', () => {
  it('restores users, roles, permissions and tokens', () => {
    const { auth, backend } = createEnabledStore();
    auth.tokens.add('t'.repeat(32), 'u', 7);
    const restarted = new AuthStore(backend);
    let changes = 0;
    restarted.onChange = () => changes++;
    restarted.restore();
    expect({ enabled: restarted.enabled, revision: restarted.revision, changes }).toEqual({
      enabled: true,
      revision: auth.revision,
      changes: 1,
    });
    expect(restarted.userNames()).toEqual(['root', 'u']);
    expect(restarted.roleNames()).toEqual(['r', 'root']);
    expect(text(restarted.user('u')!.password)).toBe('hash');
    expect(restarted.user('u')?.roles).toEqual(['r']);
    expect(restarted.permit('u')?.mayRead('a', 'c')).toBe(true);
    expect(restarted.tokens.get('t'.repeat(32))).toMatchObject({ user: 'u', index: 7 });
  });

  it('fails if a record is corrupt', () => {
    for (const [bucket, key, value] of [
      ['auth', 'authEnabled', ''],
      ['auth', 'authRevision', 'x'],
      ['auth', 'authRevision', '\0\0\0\0\0\0\0\0'],
      ['auth', 'token/short', ''],
      ['auth', `token/${'t'.repeat(32)}`, '\xff'],
      ['authUsers', 'u', '\xff'],
      ['authUsers', 'u', ''],
      ['authRoles', 'r', '\xff'],
    ] as const) {
      const { backend, auth } = createEmptyStore();
      backend.put(bucket, key, bytes(value));
      expect(() => auth.restore(), `${bucket} ${key}`).toThrow(/damaged/);
    }
  });
});

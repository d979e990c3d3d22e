/**
 * Users, roles, and the auth enabled flag. Follows etcd's rules (server/auth/store.go) and is identical on every
 * replica. Persisted in the backend along with the auth revision, which counts changes. Passwords are handled only as
 * hashes. Per-request authorization is in authorization.ts.
 */
import { GrpcStatus, otherError, type RosterError, rosterError } from '../errors.ts';
import { BACKEND_KEY_BYTES_MAX, type Backend } from '../mvcc/backend.ts';
import { type ByteString, utf8Length } from '../util/bytes.ts';
import type { Permission, Role, User } from '../wire/messages.ts';
import type { UserCredentials } from '../wire/stored.ts';
import { CredentialStore } from './credentials.ts';
import { LoginTokens } from './login-tokens.ts';
import { Permit, ROOT_ROLE } from './permit.ts';
import { toKeyRange } from './ranges.ts';
import {
  compareNames,
  deleteRoleRow,
  deleteUserRow,
  readRecords,
  writeEnabled,
  writeRevision,
  writeRole,
  writeUser,
} from './records.ts';

/** This user must exist, and have the role of the same name, before auth can be enabled. */
export const ROOT_USER = 'root';
/** Maximum length of user and role names in UTF-8 bytes. The names are used as backend keys. */
export const AUTH_NAME_BYTES_MAX = BACKEND_KEY_BYTES_MAX;

/** The result of a change: undefined on success, or the error that prevented the change. */
export type MaybeError = RosterError | undefined;

export class AuthStore {
  /**
   * Called after every change to users, roles, or the enabled flag, and after {@link restore}. Must not write to the
   * store.
   */
  onChange: (() => void) | undefined;
  readonly tokens: LoginTokens;
  readonly credentials: CredentialStore;
  #backend: Backend;
  #enabled = false;
  #revision = 1;
  /** The records are immutable and replaced on change. */
  #users = new Map<string, User>();
  #roles = new Map<string, Role>();
  /** Lazily built permits for the current revision. */
  readonly #permits = new Map<string, Permit>();

  /** Starts empty regardless of the backend's contents; see {@link restore}. */
  constructor(backend: Backend) {
    this.#backend = backend;
    this.tokens = new LoginTokens(backend);
    this.credentials = new CredentialStore(backend);
  }

  /**
   * Loads all auth state from `backend` and uses that backend from then on. Called at startup and after a snapshot
   * replaces the state (etcd #14571). Throws a DATA_LOSS RosterError if a row is corrupt.
   */
  restore(backend: Backend = this.#backend): void {
    const { enabled, revision, users, roles } = readRecords(backend);
    this.tokens.restore(backend);
    this.credentials.restore(backend);
    this.#backend = backend;
    this.#enabled = enabled;
    this.#revision = revision;
    this.#users = new Map(users.map((user) => [user.name, user]));
    this.#roles = new Map(roles.map((role) => [role.name, role]));
    this.#permits.clear();
    this.onChange?.();
    this.credentials.onCertificatesChange?.();
  }

  get enabled(): boolean {
    return this.#enabled;
  }

  /** Starts at 1. Incremented on every change to users or roles, and when auth is disabled. */
  get revision(): number {
    return this.#revision;
  }

  user(name: string): User | undefined {
    return this.#users.get(name);
  }

  role(name: string): Role | undefined {
    return this.#roles.get(name);
  }

  /** Sorted in byte order. */
  userNames(): string[] {
    return [...this.#users.keys()].sort(compareNames);
  }

  roleNames(): string[] {
    return [...this.#roles.keys()].sort(compareNames);
  }

  /** The permissions of user `name`; undefined if the user does not exist. */
  permit(name: string): Permit | undefined {
    const cached = this.#permits.get(name);
    if (cached !== undefined) return cached;
    const user = this.#users.get(name);
    if (user === undefined) return undefined;
    const roles = user.roles.map((role) => this.#roles.get(role)).filter((role) => role !== undefined);
    const permit = new Permit(name, user.roles, roles);
    this.#permits.set(name, permit);
    return permit;
  }

  // ---- enabling and disabling

  enable(): MaybeError {
    if (this.#enabled) return undefined;
    const root = this.#users.get(ROOT_USER);
    if (root === undefined) return rosterError('RootUserNotExist');
    if (!root.roles.includes(ROOT_ROLE)) return rosterError('RootRoleNotExist');
    this.#setEnabled(true);
    // As in etcd, enabling auth does not change the revision.
    this.onChange?.();
    return undefined;
  }

  /** Invalidates all login tokens. Credentials remain, like users. */
  disable(): MaybeError {
    if (!this.#enabled) return undefined;
    this.#setEnabled(false);
    this.tokens.revokeAll();
    this.#recordChange();
    return undefined;
  }

  #setEnabled(enabled: boolean): void {
    this.#enabled = enabled;
    writeEnabled(this.#backend, enabled);
  }

  // ---- users

  addUser({ name, password_hash, no_password }: UserCredentials): MaybeError {
    if (name === '') return rosterError('UserEmpty');
    if (this.#users.has(name)) return rosterError('UserAlreadyExist');
    if (utf8Length(name) > AUTH_NAME_BYTES_MAX) return nameTooLongError('user');
    const password = no_password ? new Uint8Array(0) : password_hash;
    this.#putUser({ name, password, roles: [], options: { no_password } });
    this.#recordChange();
    return undefined;
  }

  /** `timeMs` is recorded as the time at which the user's credentials were revoked. */
  deleteUser(name: string, timeMs = 0): MaybeError {
    if (this.#enabled && name === ROOT_USER) return rosterError('InvalidAuthMgmt');
    if (!this.#users.delete(name)) return rosterError('UserNotFound');
    deleteUserRow(this.#backend, name);
    this.credentials.revokeForUser(name, timeMs, false);
    this.tokens.revokeForUser(name);
    this.#recordChange();
    return undefined;
  }

  /** A user created without a password cannot be given one. */
  changePassword({ name, password_hash }: UserCredentials, timeMs = 0): MaybeError {
    const user = this.#users.get(name);
    if (user === undefined) return rosterError('UserNotFound');
    const password = user.options?.no_password === true ? new Uint8Array(0) : password_hash;
    this.#putUser({ ...user, password });
    this.credentials.revokeForUser(name, timeMs, true);
    this.tokens.revokeForUser(name);
    this.#recordChange();
    return undefined;
  }

  /** Granting a role twice is a no-op. The root role does not have to exist. */
  grantRole(name: string, role: string): MaybeError {
    const user = this.#users.get(name);
    if (user === undefined) return rosterError('UserNotFound');
    if (role !== ROOT_ROLE && !this.#roles.has(role)) return rosterError('RoleNotFound');
    if (user.roles.includes(role)) return undefined;
    this.#putUser({ ...user, roles: [...user.roles, role].sort(compareNames) });
    this.#recordChange();
    return undefined;
  }

  revokeRole(name: string, role: string): MaybeError {
    if (this.#enabled && name === ROOT_USER && role === ROOT_ROLE) return rosterError('InvalidAuthMgmt');
    const user = this.#users.get(name);
    if (user === undefined) return rosterError('UserNotFound');
    if (!user.roles.includes(role)) return rosterError('RoleNotGranted');
    this.#putUser({ ...user, roles: user.roles.filter((other) => other !== role) });
    this.#recordChange();
    return undefined;
  }

  // ---- roles

  addRole(name: string): MaybeError {
    if (name === '') return rosterError('RoleEmpty');
    if (this.#roles.has(name)) return rosterError('RoleAlreadyExist');
    if (utf8Length(name) > AUTH_NAME_BYTES_MAX) return nameTooLongError('role');
    this.#putRole({ name, keyPermission: [] });
    this.#recordChange();
    return undefined;
  }

  /** Also revokes the role from all users. */
  deleteRole(name: string): MaybeError {
    if (this.#enabled && name === ROOT_ROLE) return rosterError('InvalidAuthMgmt');
    if (!this.#roles.delete(name)) return rosterError('RoleNotFound');
    deleteRoleRow(this.#backend, name);
    for (const user of this.#users.values()) {
      if (user.roles.includes(name)) this.#putUser({ ...user, roles: user.roles.filter((role) => role !== name) });
    }
    this.#recordChange();
    return undefined;
  }

  /** Granting a permission with the same key and range end as an existing one changes that permission's type. */
  grantPermission(name: string, permission: Permission | undefined): MaybeError {
    if (permission === undefined) return rosterError('PermissionNotGiven');
    const { key, range_end } = permission;
    if (key === '' || toKeyRange(key, range_end) === undefined) return rosterError('InvalidAuthMgmt');
    const role = this.#roles.get(name);
    if (role === undefined) return rosterError('RoleNotFound');
    const keyPermission = [...role.keyPermission];
    const at = keyPermission.findIndex((each) => each.key === key && each.range_end === range_end);
    if (at >= 0) keyPermission[at] = permission;
    else keyPermission.push(permission);
    keyPermission.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
    this.#putRole({ name, keyPermission });
    this.#recordChange();
    return undefined;
  }

  /** Revokes the permission with exactly this key and range end. */
  revokePermission(name: string, key: ByteString, rangeEnd: ByteString): MaybeError {
    const role = this.#roles.get(name);
    if (role === undefined) return rosterError('RoleNotFound');
    const keyPermission = role.keyPermission.filter((each) => each.key !== key || each.range_end !== rangeEnd);
    if (keyPermission.length === role.keyPermission.length) return rosterError('PermissionNotGranted');
    this.#putRole({ name, keyPermission });
    this.#recordChange();
    return undefined;
  }

  // ---- internals

  #putUser(user: User): void {
    this.#users.set(user.name, user);
    writeUser(this.#backend, user);
  }

  #putRole(role: Role): void {
    this.#roles.set(role.name, role);
    writeRole(this.#backend, role);
  }

  #recordChange(): void {
    this.#revision++;
    writeRevision(this.#backend, this.#revision);
    this.#permits.clear();
    this.onChange?.();
  }
}

function nameTooLongError(what: 'user' | 'role'): RosterError {
  return otherError(
    GrpcStatus.INVALID_ARGUMENT,
    `etcdserver: the name of a ${what} is longer than ${AUTH_NAME_BYTES_MAX} bytes`,
  );
}

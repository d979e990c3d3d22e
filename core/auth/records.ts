/** Storage format for users, roles, the enabled flag, and the auth revision. Uses etcd's bucket and key names. */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { Backend } from '../mvcc/backend.ts';
import { type ByteString, utf8ToByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import { Role, User } from '../wire/messages.ts';
import type { MessageType } from '../wire/schema.ts';

const ENABLED_KEY = 'authEnabled';
const REVISION_KEY = 'authRevision';
/** The initial auth revision, as in etcd. */
const FIRST_REVISION = 1;

export interface AuthRecords {
  enabled: boolean;
  revision: number;
  users: User[];
  roles: Role[];
}

/** Throws a DATA_LOSS RosterError if a row is corrupt. */
export function readRecords(backend: Backend): AuthRecords {
  const enabled = backend.get('auth', ENABLED_KEY);
  if (enabled !== undefined && enabled.length !== 1) throw corruptionError('the auth enabled flag');
  const users: User[] = [];
  backend.scan('authUsers', '', undefined, (key, value) => {
    users.push(decodeRow(User, key, value, 'a user'));
    return true;
  });
  const roles: Role[] = [];
  backend.scan('authRoles', '', undefined, (key, value) => {
    roles.push(decodeRow(Role, key, value, 'a role'));
    return true;
  });
  return { enabled: enabled?.[0] === 1, revision: decodeRevision(backend.get('auth', REVISION_KEY)), users, roles };
}

export function writeEnabled(backend: Backend, enabled: boolean): void {
  backend.put('auth', ENABLED_KEY, Uint8Array.of(enabled ? 1 : 0));
}

/** Stores the revision as an 8-byte big-endian integer. */
export function writeRevision(backend: Backend, revision: number): void {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(revision));
  backend.put('auth', REVISION_KEY, bytes);
}

export function writeUser(backend: Backend, user: User): void {
  backend.put('authUsers', encodeNameKey(user.name), encode(User, user));
}

export function writeRole(backend: Backend, role: Role): void {
  backend.put('authRoles', encodeNameKey(role.name), encode(Role, role));
}

export function deleteUserRow(backend: Backend, name: string): void {
  backend.delete('authUsers', encodeNameKey(name));
}

export function deleteRoleRow(backend: Backend, name: string): void {
  backend.delete('authRoles', encodeNameKey(name));
}

export function encodeNameKey(name: string): ByteString {
  return utf8ToByteString(name);
}

/** Orders names by their UTF-8 bytes, as in etcd's responses. */
export function compareNames(a: string, b: string): number {
  const [x, y] = [encodeNameKey(a), encodeNameKey(b)];
  if (x === y) return 0;
  return x < y ? -1 : 1;
}

function decodeRow<T extends { name: string }>(
  type: MessageType<T>,
  key: ByteString,
  value: Uint8Array,
  what: string,
): T {
  try {
    const row = decode(type, value);
    if (encodeNameKey(row.name) === key) return row;
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
  }
  throw corruptionError(what);
}

function decodeRevision(bytes: Uint8Array | undefined): number {
  if (bytes === undefined) return FIRST_REVISION;
  if (bytes.length === 8) {
    const revision = Number(new DataView(bytes.buffer, bytes.byteOffset, 8).getBigUint64(0));
    if (Number.isSafeInteger(revision) && revision >= FIRST_REVISION) return revision;
  }
  throw corruptionError('the auth revision');
}

function corruptionError(what: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, `the store is damaged: ${what} cannot be read`);
}

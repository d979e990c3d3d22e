/** Decodes the requests in etcd's log entries and translates them into Roster requests. */
import { hashSync } from 'bcryptjs';
import { isReadOnly } from '../../../core/apply/txn.ts';
import { RosterError } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage, decode } from '../../../core/wire/binary.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import { InternalRequest } from '../../../core/wire/stored.ts';
import { BCRYPT_COST } from '../../config/bcrypt-cost.ts';
import { ClusterRequest, type RaftRequest, V2RaftRequest } from './messages.ts';
import type { VersionRule } from './version.ts';

const V2_METHODS: readonly ByteString[] = ['GET', 'PUT', 'POST', 'DELETE', 'QGET', 'SYNC'];

/** The tag of a v2 request's first field, which is always written. Other requests rarely start with it. */
const V2_FIRST_BYTE = 0x08;

/** Decodes a v2 API request. Returns undefined if the entry is not one. */
export function decodeV2Request(data: Uint8Array): V2RaftRequest | undefined {
  const request = data[0] === V2_FIRST_BYTE ? tryDecode(V2RaftRequest, data) : undefined;
  return request !== undefined && V2_METHODS.includes(request.method) ? request : undefined;
}

/** Call only for an entry that is not a v2 request. */
export function decodeClusterRequest(data: Uint8Array): ClusterRequest | undefined {
  return tryDecode(ClusterRequest, data);
}

/** Whether the replay needs an entry even if the database includes it. */
export function isClusterRequest(data: Uint8Array): boolean {
  return decodeV2Request(data) !== undefined || Object.values(decodeClusterRequest(data) ?? {}).some(Boolean);
}

/** Whether a request may change keys, leases, users or roles. */
export function changesState(request: RaftRequest): boolean {
  const { header: _, ...kinds } = request;
  return kinds.txn === undefined ? Object.values(kinds).some(Boolean) : !isReadOnly(kinds.txn);
}

/** `request` must satisfy {@link changesState}. */
export function toRosterRequest(request: RaftRequest, has: (rule: VersionRule) => boolean): InternalRequest {
  const { header: _, auth_user_add: user, auth_user_change_password: change, ...shared } = request;
  const result: InternalRequest = { ...createDefaultMessage(InternalRequest), ...shared };
  if (user !== undefined) {
    const no_password = user.options?.no_password === true;
    const password_hash = no_password ? new Uint8Array(0) : resolvePasswordHash(user, has);
    result.auth_user_add = { name: user.name, no_password, password_hash };
  }
  if (change !== undefined) {
    result.auth_user_change_password = {
      name: change.name,
      no_password: false,
      password_hash: resolvePasswordHash(change, has),
    };
  }
  return result;
}

/** etcd 3.4 writes the plaintext password to the log, so it may need hashing here. */
function resolvePasswordHash(
  user: { password: string; hashedPassword: string },
  has: (rule: VersionRule) => boolean,
): Uint8Array {
  const { password, hashedPassword } = user;
  const isHashed = hashedPassword !== '' || (password === '' && has('treats an empty password as no password'));
  return isHashed ? Buffer.from(hashedPassword, 'base64') : Buffer.from(hashSync(password, BCRYPT_COST));
}

/** Decoding can fail, because v2 and v3 requests use the same field numbers with different types. */
function tryDecode<T extends object>(type: MessageType<T>, data: Uint8Array): T | undefined {
  try {
    return decode(type, data);
  } catch (error) {
    if (error instanceof RosterError) return undefined;
    throw error;
  }
}

/** Per-RPC authorization rules, which apply while auth is enabled. The guard and the handlers enforce them. */
import type { MaybeError } from '../auth/auth-store.ts';
import {
  allowAnyUser,
  authorizeKeyReads,
  authorizeV2Read,
  authorizeV2Write,
  authorizeWatch,
  denyUnless,
  type LeaseKeys,
  requireRoot,
  type V2ReadTarget,
} from '../auth/authorization.ts';
import type { Permit } from '../auth/permit.ts';
import { type ByteString, prefixEnd } from '../util/bytes.ts';
import type { LeaseLeasesResponse, WatchRequest } from '../wire/messages.ts';
import type { V2Request } from '../wire/stored.ts';

/**
 * When the permission is checked:
 * - `never`: no check
 * - `local`: before the call, against this member's state; for RPCs that must work without a leader
 * - `confirmed`: like `local`, but denies only after a ReadIndex, because this member may be lagging
 * - `fresh`: before the call, after a ReadIndex
 * - `handler`: in the handler, at read time or when the entry is applied
 *
 * On a stream, each message is checked.
 */
export type AccessCheckMode = 'never' | 'local' | 'confirmed' | 'fresh' | 'handler';

export interface Access<Req extends object = object, Res extends object = object> {
  readonly when: AccessCheckMode;
  /** Returns an error if the user is not allowed to make `request`. Only called for existing users. */
  checkRequest(permit: Permit, request: Req, leases: LeaseKeys): MaybeError;
  /**
   * If set, the token is checked once per stream. After that, the user only has to still exist with the same password.
   */
  readonly bound?: true;
  /**
   * With --client-cert-optional, a caller without a certificate needs a valid credential for every RPC except a `probe`,
   * and a `login` while auth is enabled.
   */
  readonly anonymous?: 'probe' | 'login';
  /** An additional check on the response, run before it is sent. */
  answer?(permit: Permit, response: Res, leases: LeaseKeys): MaybeError;
}

/** Allows all callers, authenticated or not. */
export const PUBLIC_ACCESS: Access = { when: 'never', checkRequest: allowAnyUser };
export const PROBE_ACCESS: Access = { ...PUBLIC_ACCESS, anonymous: 'probe' };
/** For the RPCs that a caller needs in order to obtain a credential. */
export const LOGIN_ACCESS: Access = { ...PUBLIC_ACCESS, anonymous: 'login' };
/** Allows any authenticated user. */
export const AUTHENTICATED_ACCESS = {
  local: { when: 'local', checkRequest: allowAnyUser },
  confirmed: { when: 'confirmed', checkRequest: allowAnyUser },
  handler: { when: 'handler', checkRequest: allowAnyUser },
} as const satisfies Record<string, Access>;
/** Allows users with the root role. */
export const ROOT_ACCESS = {
  local: { when: 'local', checkRequest: requireRoot },
  confirmed: { when: 'confirmed', checkRequest: requireRoot },
  fresh: { when: 'fresh', checkRequest: requireRoot },
  handler: { when: 'handler', checkRequest: requireRoot },
} as const satisfies Record<string, Access>;

export function authorizeWatchMessage(permit: Permit, { create_request }: WatchRequest): MaybeError {
  return create_request === undefined ? undefined : authorizeWatch(permit, create_request);
}

/** The caller must be allowed to read every key that is attached to a listed lease. */
export function authorizeLeaseListResponse(
  permit: Permit,
  { leases: listed }: LeaseLeasesResponse,
  leases: LeaseKeys,
): MaybeError {
  if (permit.mayRead('\0', '\0')) return undefined;
  for (const { ID } of listed) {
    const error = authorizeKeyReads(permit, leases.getKeys(ID));
    if (error !== undefined) return error;
  }
  return undefined;
}

// ---- locks and elections: each participant has one key under `<name>/`

export function authorizeParticipant(permit: Permit, { name }: { name: ByteString }): MaybeError {
  const [prefix, end] = toParticipantRange(name);
  return denyUnless(permit.mayRead(prefix, end) && permit.mayWrite(prefix, end));
}

export function authorizeObserver(permit: Permit, { name }: { name: ByteString }): MaybeError {
  return denyUnless(permit.mayRead(...toParticipantRange(name)));
}

export function authorizeElectionLeader(
  permit: Permit,
  { leader }: { leader?: { key: ByteString } | undefined },
): MaybeError {
  const key = leader?.key ?? '';
  return denyUnless(permit.mayRead(key, '') && permit.mayWrite(key, ''));
}

function toParticipantRange(name: ByteString): readonly [ByteString, ByteString] {
  const prefix = `${name}/`;
  return [prefix, prefixEnd(prefix)];
}

/** After a write, the handler checks separately whether the response may contain the previous value. */
export function authorizeV2Request(permit: Permit, request: V2Request | V2ReadTarget): MaybeError {
  return 'subtree' in request ? authorizeV2Read(permit, request) : authorizeV2Write(permit, request);
}

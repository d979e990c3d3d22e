/** Per-RPC authorization rules, which apply while auth is enabled. The guard and the handlers enforce them. */
import type { Refusal } from '../auth/auth-store.ts';
import {
  deniedUnless,
  keysReadNeeds,
  type LeaseKeys,
  needsRoot,
  needsUser,
  type V2Reads,
  v2ReadNeeds,
  v2WriteNeeds,
  watchNeeds,
} from '../auth/needs.ts';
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
export type When = 'never' | 'local' | 'confirmed' | 'fresh' | 'handler';

export interface Access<Req extends object = object, Res extends object = object> {
  readonly when: When;
  /** Returns an error if the user is not allowed to make `request`. Only called for existing users. */
  need(permit: Permit, request: Req, leases: LeaseKeys): Refusal;
  /**
   * If set, the token is checked once per stream. After that, the user only has to still exist with the same password.
   */
  readonly bound?: true;
  /** An additional check on the response, run before it is sent. */
  answer?(permit: Permit, response: Res, leases: LeaseKeys): Refusal;
}

/** Allows all callers, authenticated or not. */
export const ANYONE: Access = { when: 'never', need: needsUser };
/** Allows any authenticated user. */
export const USER = {
  local: { when: 'local', need: needsUser },
  handler: { when: 'handler', need: needsUser },
} as const satisfies Record<string, Access>;
/** Allows users with the root role. */
export const ROOT = {
  local: { when: 'local', need: needsRoot },
  confirmed: { when: 'confirmed', need: needsRoot },
  fresh: { when: 'fresh', need: needsRoot },
  handler: { when: 'handler', need: needsRoot },
} as const satisfies Record<string, Access>;

export function watchMessageNeeds(permit: Permit, { create_request }: WatchRequest): Refusal {
  return create_request === undefined ? undefined : watchNeeds(permit, create_request);
}

/** The caller must be allowed to read every key that is attached to a listed lease. */
export function leasesAnswerNeeds(permit: Permit, { leases: listed }: LeaseLeasesResponse, leases: LeaseKeys): Refusal {
  if (permit.mayRead('\0', '\0')) return undefined;
  for (const { ID } of listed) {
    const refusal = keysReadNeeds(permit, leases.keysOf(ID));
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

// ---- locks and elections: each participant has one key under `<name>/`

export function participantNeeds(permit: Permit, { name }: { name: ByteString }): Refusal {
  const [prefix, end] = under(name);
  return deniedUnless(permit.mayRead(prefix, end) && permit.mayWrite(prefix, end));
}

export function observerNeeds(permit: Permit, { name }: { name: ByteString }): Refusal {
  return deniedUnless(permit.mayRead(...under(name)));
}

export function leaderNeeds(permit: Permit, { leader }: { leader?: { key: ByteString } | undefined }): Refusal {
  const key = leader?.key ?? '';
  return deniedUnless(permit.mayRead(key, '') && permit.mayWrite(key, ''));
}

function under(name: ByteString): readonly [ByteString, ByteString] {
  const prefix = `${name}/`;
  return [prefix, prefixEnd(prefix)];
}

/** After a write, the handler checks separately whether the response may contain the previous value. */
export function v2WriteOrReadNeeds(permit: Permit, request: V2Request | V2Reads): Refusal {
  return 'subtree' in request ? v2ReadNeeds(permit, request) : v2WriteNeeds(permit, request);
}

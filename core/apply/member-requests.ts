/** Applies membership log entries. Each entry yields its RPC response, without a revision. */

import { type RosterError, rosterError } from '../errors.ts';
import type { EmptyResult } from '../machine/machine.ts';
import type { Membership } from '../membership/membership.ts';
import { assert } from '../util/assert.ts';
import type {
  MemberAddResponse,
  MemberPromoteResponse,
  MemberRemoveResponse,
  MemberUpdateRequest,
  MemberUpdateResponse,
} from '../wire/messages.ts';
import type { ClusterVersion, DowngradeTarget, MemberAttributes, MemberChange } from '../wire/stored.ts';
import { createHeader } from './header.ts';

/** Applies a configuration change. The leader has validated it, so it cannot be rejected here. */
export function applyMemberChange(
  membership: Membership,
  { add, promote, remove }: MemberChange,
): MemberAddResponse | MemberPromoteResponse | MemberRemoveResponse {
  if (add !== undefined) {
    membership.add(add);
    return { header: createHeader(0), member: add, members: membership.members };
  }
  if (promote !== undefined) membership.promote(promote);
  else {
    assert(remove !== undefined, 'this version knows every kind of membership change');
    membership.remove(remove);
  }
  return { header: createHeader(0), members: membership.members };
}

export function applyMemberUpdate(
  membership: Membership,
  { ID, peerURLs }: MemberUpdateRequest,
): MemberUpdateResponse | RosterError {
  const error = membership.updatePeerUrls(ID, peerURLs);
  return error ?? { header: createHeader(0), members: membership.members };
}

/** Returns MemberNotFound for a removed member, which is how that member learns of its removal. */
export function applyMemberAttributes(membership: Membership, attributes: MemberAttributes): EmptyResult | RosterError {
  return membership.setAttributes(attributes) ? { header: createHeader(0) } : rosterError('MemberNotFound');
}

/** Begins or cancels a downgrade. */
export function applyDowngrade(membership: Membership, { version }: DowngradeTarget): EmptyResult {
  membership.setDowngradeTarget(version);
  return { header: createHeader(0) };
}

export function applyClusterVersion(membership: Membership, { version }: ClusterVersion): EmptyResult {
  membership.setClusterVersion(version);
  return { header: createHeader(0) };
}

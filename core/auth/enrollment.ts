/**
 * Decides what an enrollment does. A credential belongs to a pool, which is its user, and a name.
 *
 * Members do not replicate every use of a credential, so no member knows whether the holder of a name is gone. A host
 * that wants the name therefore records a claim. A member that sees the holder cancels it, and each member that has not
 * seen it for a minute says so. The claim is granted once all members agree, or once it has stood for a minute itself.
 * Members time that minute on their monotonic clocks, and only while they have a leader, so neither clock skew nor an
 * outage can shorten it.
 */
import { RosterError, rosterError } from '../errors.ts';
import { type Credential, toNodeName } from '../wire/credentials.ts';
import type { Enrollment } from '../wire/stored.ts';
import type { AuthStore } from './auth-store.ts';
import { checkNewCredential, verifyCredential } from './credential-rules.ts';

export type EnrollmentPlan =
  /** The request is a retry. */
  | { readonly action: 'keep'; readonly host: Credential }
  | { readonly action: 'claim'; readonly holder: Credential }
  /** `holder` loses the name. */
  | { readonly action: 'add'; readonly join: Credential; readonly holder: Credential | undefined };

export function planEnrollment(
  auth: AuthStore,
  { join_hash, name, hash }: Enrollment,
  timeMs: number,
): EnrollmentPlan | RosterError {
  const { credentials } = auth;
  const pool = credentials.get(join_hash)?.user;
  const holder = pool === undefined ? undefined : credentials.findHost(pool, name);
  // The join token may have expired since the first attempt.
  if (holder?.hash === hash) return { action: 'keep', host: holder };
  const join = verifyCredential(auth, join_hash, timeMs, 'enrollment');
  if (join instanceof RosterError) return join;
  if (credentials.isHostRevoked(toNodeName(name))) return rosterError('HostRevoked');
  const error = checkNewCredential(auth, hash);
  if (error !== undefined) return error;
  if (holder?.parent !== join_hash && credentials.countHosts(join_hash) >= join.hosts_max) {
    return rosterError('HostLimitReached');
  }
  if (holder === undefined || holder.claim?.is_granted === true) return { action: 'add', join, holder };
  return holder.claim === undefined ? { action: 'claim', holder } : rosterError('HostNameInUse');
}

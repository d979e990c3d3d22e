/** Applies the log entries that change tokens, host credentials and revocations. Their only clock is the entry's time. */
import type { AuthStore } from '../auth/auth-store.ts';
import {
  BOOT_IDS_MAX,
  checkNewCredential,
  isActive,
  isCollectable,
  isExpired,
  JOIN_HOSTS_DEFAULT,
  LOGIN_TTL_SECONDS_MAX,
  LOGINS_PER_USER_MAX,
  limitError,
  REVOKED_CERTIFICATES_MAX,
  REVOKED_HOSTS_MAX,
} from '../auth/credential-rules.ts';
import { planEnrollment } from '../auth/enrollment.ts';
import { RosterError, rosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import { type ByteString, utf8ToByteString } from '../util/bytes.ts';
import { createDefaultMessage } from '../wire/binary.ts';
import {
  CREDENTIALS_PAGE_MAX,
  Credential,
  CredentialKind,
  type CredentialResponse,
  type RevokedCertificate,
  type TokenCreateRequest,
  type TokenRevokeRequest,
  toNodeName,
} from '../wire/credentials.ts';
import type {
  CredentialChange,
  CredentialReport,
  Enrollment,
  HostCheckIn,
  IdleReport,
  PasswordExchange,
  Requester,
} from '../wire/stored.ts';

const { LOGIN, JOIN, HOST } = CredentialKind.values;
/** Number of hash bytes in the name of a LOGIN token. */
const LOGIN_ID_BYTES = 6;

/** The entry that is being applied. */
export interface CredentialEntry {
  readonly auth: AuthStore;
  readonly index: number;
  readonly timeMs: number;
  readonly requester: Requester | undefined;
  readonly memberIds: readonly bigint[];
}

type Outcome = Omit<CredentialResponse, 'header'> | RosterError;

export function applyCredentialChange(entry: CredentialEntry, change: CredentialChange): Outcome {
  if (change.token_create !== undefined) return createToken(entry, change.token_create);
  if (change.token_exchange !== undefined) return exchangePassword(entry, change.token_exchange);
  if (change.token_revoke !== undefined) return revokeToken(entry, change.token_revoke);
  if (change.host_enroll !== undefined) return enrollHost(entry, change.host_enroll);
  if (change.host_check_in !== undefined) return recordCheckIn(entry, change.host_check_in);
  if (change.host_revoke !== undefined) return revokeHost(entry, change.host_revoke.name);
  if (change.host_forget !== undefined) return forgetHost(entry, change.host_forget.name);
  if (change.certificate_revoke !== undefined) return revokeCertificate(entry, change.certificate_revoke);
  assert(change.report !== undefined, 'an entry holds a request this version knows');
  return applyReport(entry, change.report);
}

function succeed(credentials: Credential[] = [], related: Credential[] = []): Outcome {
  return { credentials, related: related.slice(0, CREDENTIALS_PAGE_MAX) };
}

function addCredential({ auth, timeMs }: CredentialEntry, fields: Partial<Credential>): Outcome {
  return succeed([auth.credentials.put({ ...createDefaultMessage(Credential), created_ms: timeMs, ...fields })]);
}

// ---- tokens

function createToken(entry: CredentialEntry, request: TokenCreateRequest): Outcome {
  const { auth, timeMs, requester } = entry;
  const { credentials } = auth;
  const { hash, kind, name, user, ttl_seconds, reopen } = request;
  const permit = auth.permit(user);
  if (permit === undefined) return rosterError('UserNotFound');
  if (kind === JOIN && permit.isRoot) return rosterError('PoolHasRootRole');
  const expires_ms = ttl_seconds === 0 ? 0 : timeMs + ttl_seconds * 1000;
  const holder = credentials.findToken(name);
  if (holder?.hash === hash && holder.kind === kind && holder.user === user) {
    const hosts_max = request.hosts_max || holder.hosts_max;
    return succeed([reopen ? credentials.put({ ...holder, expires_ms, hosts_max }) : holder]);
  }
  const error = checkNewCredential(auth, hash);
  if (error !== undefined) return error;
  if (holder !== undefined) {
    if (!isExpired(holder, timeMs)) return rosterError('TokenAlreadyExist');
    credentials.revoke(holder, timeMs);
  }
  const origin = { creator: requester?.user ?? '', parent: requester?.credential ?? '' };
  const hosts_max = kind === JOIN ? request.hosts_max || JOIN_HOSTS_DEFAULT : 0;
  return addCredential(entry, { hash, kind, name, user, expires_ms, hosts_max, ...origin });
}

/** The password was checked at `auth_revision`. If users or roles have changed since, it must be checked again. */
function exchangePassword(
  entry: CredentialEntry,
  { user, hash, ttl_seconds, auth_revision }: PasswordExchange,
): Outcome {
  const { auth, timeMs } = entry;
  const { credentials } = auth;
  if (!auth.enabled) return rosterError('AuthNotEnabled');
  if (auth_revision !== auth.revision) return rosterError('AuthOldRevision');
  if (auth.user(user) === undefined) return rosterError('AuthFailed');
  const name = formatLoginName(hash);
  const holder = credentials.findToken(name);
  if (holder?.hash === hash && holder.user === user) return succeed([holder]);
  const error = holder === undefined ? checkNewCredential(auth, hash) : rosterError('TokenAlreadyExist');
  if (error !== undefined) return error;
  const logins = credentials.filter((each) => each.kind === LOGIN && each.user === user);
  if (logins.length >= LOGINS_PER_USER_MAX) {
    credentials.delete((logins.find((each) => !isActive(each, timeMs)) ?? logins[0]!).hash);
  }
  const expires_ms = timeMs + (ttl_seconds || LOGIN_TTL_SECONDS_MAX) * 1000;
  return addCredential(entry, { hash, kind: LOGIN, name, user, creator: user, expires_ms });
}

/** Other tokens cannot have a slash in their names. */
function formatLoginName(hash: ByteString): string {
  const bytes = Array.from(hash.slice(0, LOGIN_ID_BYTES), (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0'));
  return `login/${bytes.join('')}`;
}

function revokeToken({ auth: { credentials }, timeMs }: CredentialEntry, { name, pool }: TokenRevokeRequest): Outcome {
  const isInScope = ({ kind, user }: Credential): boolean =>
    pool === '' ? kind !== HOST : kind === HOST && user === pool;
  // Revoking a token again succeeds, so that a caller whose response was lost still learns what the token created.
  const token =
    (pool === '' ? credentials.findToken(name) : credentials.findHost(pool, name)) ??
    credentials.filter((each) => each.name === name && isInScope(each)).at(-1);
  if (token === undefined || !isInScope(token)) return rosterError('TokenNotFound');
  const created = credentials.filter((each) => each.parent === token.hash && isActive(each, timeMs));
  return succeed([credentials.revoke(token, timeMs)], created);
}

// ---- hosts

function enrollHost(entry: CredentialEntry, enrollment: Enrollment): Outcome {
  const { auth, index, timeMs } = entry;
  const { credentials } = auth;
  const plan = planEnrollment(auth, enrollment, timeMs);
  if (plan instanceof RosterError) return plan;
  if (plan.action === 'keep') return succeed([plan.host]);
  if (plan.action === 'claim') {
    credentials.put({ ...plan.holder, claim: { index, idle_members: [], is_granted: false } });
    return rosterError('HostNameInUse');
  }
  // Deleted rather than revoked: if the old host was only cut off, it can enroll again once the name is free.
  if (plan.holder !== undefined) credentials.delete(plan.holder.hash);
  const join = credentials.put({ ...plan.join, used_ms: timeMs });
  const { hash, name } = enrollment;
  return addCredential(entry, { hash, kind: HOST, name, user: join.user, parent: join.hash, used_ms: timeMs });
}

function recordCheckIn({ auth: { credentials }, timeMs }: CredentialEntry, checkIn: HostCheckIn): Outcome {
  const { hash, boot_id, ca_digest } = checkIn;
  const host = credentials.get(hash);
  if (host?.revoked_ms !== 0) return succeed();
  const boot_ids = boot_id === '' ? host.boot_ids : [...new Set([boot_id, ...host.boot_ids])].slice(0, BOOT_IDS_MAX);
  const cloned_ms = host.boot_ids.indexOf(boot_id) > 0 ? timeMs : host.cloned_ms;
  return succeed([credentials.put({ ...host, boot_ids, cloned_ms, ca_digest, used_ms: timeMs, claim: undefined })]);
}

/** Also blocks a name that has no credential, because a restore may have dropped it. */
function revokeHost({ auth: { credentials }, timeMs }: CredentialEntry, name: string): Outcome {
  if (!credentials.isHostRevoked(name)) {
    if (credentials.revokedHosts.size >= REVOKED_HOSTS_MAX) {
      return limitError('revoked hosts', REVOKED_HOSTS_MAX, 'remove some with rosterctl node forget');
    }
    credentials.revokedHosts.put({ name, revoked_ms: timeMs });
  }
  const hosts = credentials.filter((each) => each.kind === HOST && toNodeName(each.name) === name);
  const revoked = hosts.map((host) => credentials.revoke(host, timeMs));
  const parents = new Set(hosts.map(({ parent }) => parent));
  const joinTokens = credentials.filter((each) => parents.has(each.hash) && isActive(each, timeMs));
  return succeed(revoked.slice(-CREDENTIALS_PAGE_MAX), joinTokens);
}

/** The host's old secrets stay revoked. */
function forgetHost({ auth: { credentials } }: CredentialEntry, name: string): Outcome {
  credentials.revokedHosts.delete(utf8ToByteString(name));
  return succeed();
}

function revokeCertificate(
  { auth: { credentials }, timeMs }: CredentialEntry,
  certificate: RevokedCertificate,
): Outcome {
  const existing = credentials.findRevokedCertificate(certificate.name);
  if (existing !== undefined && existing.issued_before >= certificate.issued_before) return succeed();
  if (existing === undefined && credentials.revokedCertificates.size >= REVOKED_CERTIFICATES_MAX) {
    return limitError('revoked certificates', REVOKED_CERTIFICATES_MAX, 'replace the CA instead');
  }
  credentials.revokedCertificates.put({ ...certificate, revoked_ms: timeMs });
  credentials.onCertificatesChange?.();
  return succeed();
}

// ---- reports from members, which may be outdated by the time that they are applied

function applyReport(entry: CredentialEntry, report: CredentialReport): Outcome {
  const { auth, timeMs } = entry;
  const { credentials } = auth;
  for (const hash of report.used) {
    const credential = credentials.get(hash);
    if (credential?.revoked_ms === 0) credentials.put({ ...credential, used_ms: timeMs, claim: undefined });
  }
  for (const idle of report.idle) recordIdle(entry, report.member, idle);
  for (const hash of report.collect) {
    const credential = credentials.get(hash);
    if (credential !== undefined && isCollectable(credential, timeMs)) credentials.delete(hash);
  }
  return succeed();
}

function recordIdle({ auth: { credentials }, memberIds }: CredentialEntry, member: bigint, idle: IdleReport): void {
  const host = credentials.get(idle.hash);
  const claim = host?.claim;
  if (host === undefined || claim?.index !== idle.claim_index || claim.is_granted) return;
  const idle_members = memberIds.filter((id) => id === member || claim.idle_members.includes(id));
  const is_granted = idle.has_waited || idle_members.length === memberIds.length;
  credentials.put({ ...host, claim: { ...claim, idle_members, is_granted } });
}

/**
 * When a credential is valid, and the limits on credentials. Functions take the time as an argument: the entry's time
 * when applying it, and the member's clock when serving a request.
 *
 * Expiry is a comparison rather than a stored state, as for certificates, so correcting a wrong clock undoes its effect.
 */
import { GrpcStatus, otherError, type RosterError, rosterError } from '../errors.ts';
import { type ByteString, utf8Length } from '../util/bytes.ts';
import {
  type Credential,
  CredentialKind,
  type HostCheckInRequest,
  type RevokedCertificate,
  type TokenCreateRequest,
} from '../wire/credentials.ts';
import type { AuthStore, MaybeError } from './auth-store.ts';
import { TOKEN_HASH_BYTES } from './login-tokens.ts';
import { ROOT_ROLE } from './permit.ts';

const { API, JOIN, HOST } = CredentialKind.values;
const DAY_SECONDS = 86_400;

/** Counts credentials of all kinds, including expired and revoked ones that have not been collected yet. */
export const CREDENTIALS_MAX = 100_000;
export const REVOKED_HOSTS_MAX = 10_000;
export const REVOKED_CERTIFICATES_MAX = 10_000;
/** Exchanging a password for one more token deletes the user's oldest. */
export const LOGINS_PER_USER_MAX = 100;
export const LOGIN_TTL_SECONDS_MAX: number = 30 * DAY_SECONDS;
export const TOKEN_TTL_SECONDS_MAX: number = 3650 * DAY_SECONDS;
export const JOIN_HOSTS_DEFAULT = 1000;
export const JOIN_HOSTS_MAX = 50_000;
/** How long a record is kept after its last use (hosts), expiry or revocation. */
export const RETENTION_MS: number = 90 * DAY_SECONDS * 1000;
/** Clones are detected unless more than this many take turns. */
export const BOOT_IDS_MAX = 8;

/** Limits in UTF-8 bytes. */
const NAME_BYTES_MAX = 255;
const BOOT_ID_BYTES_MAX = 64;
const CA_DIGEST_BYTES_MAX = 128;

const TOKEN_NAME = /^[A-Za-z0-9][A-Za-z0-9._@:-]{0,127}$/;
const CONTROL_CHARACTER = /[\p{Cc}\u2028\u2029]/u;

export function isExpired({ expires_ms }: Credential, timeMs: number): boolean {
  return expires_ms !== 0 && timeMs >= expires_ms;
}

/** Whether the credential has neither expired nor been revoked. */
export function isActive(credential: Credential, timeMs: number): boolean {
  return credential.revoked_ms === 0 && !isExpired(credential, timeMs);
}

export function isCollectable(credential: Credential, timeMs: number): boolean {
  const { kind, created_ms, used_ms, expires_ms, revoked_ms } = credential;
  const endMs = revoked_ms || (kind === HOST ? Math.max(created_ms, used_ms) : expires_ms);
  return endMs !== 0 && timeMs - endMs >= RETENTION_MS;
}

/** Returns the credential if it may be used for `purpose`. Join tokens can only enroll, and nothing else can. */
export function verifyCredential(
  auth: AuthStore,
  hash: ByteString,
  timeMs: number,
  purpose: 'request' | 'enrollment' = 'request',
): Credential | RosterError {
  const credential = auth.credentials.get(hash);
  if (credential === undefined) return rosterError('TokenUnknown');
  if (credential.revoked_ms !== 0) return rosterError('TokenRevoked');
  if (isExpired(credential, timeMs)) return rosterError('TokenExpired');
  const { kind, user } = credential;
  if ((kind === JOIN) !== (purpose === 'enrollment')) return rosterError('PermissionDenied');
  if ((kind === JOIN || kind === HOST) && auth.permit(user)?.isRoot === true) return rosterError('PoolHasRootRole');
  return credential;
}

// ---- stateless checks, which run before a request is proposed. Errors never quote a value, which may be a secret.

export function checkHash(hash: ByteString): MaybeError {
  return hash.length === TOKEN_HASH_BYTES ? undefined : invalidError('the hash must be the SHA-256 of the secret');
}

export function checkTtl(ttlSeconds: number, secondsMax: number): MaybeError {
  if (ttlSeconds >= 0 && ttlSeconds <= secondsMax) return undefined;
  return invalidError(`the TTL must be at most ${secondsMax / DAY_SECONDS} days`);
}

export function checkTokenCreate({ hash, kind, name, ttl_seconds, hosts_max, reopen }: TokenCreateRequest): MaybeError {
  if (kind !== API && kind !== JOIN) return invalidError('the kind must be API or JOIN');
  if (!TOKEN_NAME.test(name)) {
    return invalidError('a token name must be 1 to 128 letters, digits or ._@:- and start with a letter or digit');
  }
  if (kind === API && (hosts_max !== 0 || reopen)) {
    return invalidError('only a join token can have a host limit or be reopened');
  }
  if (hosts_max < 0 || hosts_max > JOIN_HOSTS_MAX)
    return invalidError(`the host limit must be at most ${JOIN_HOSTS_MAX}`);
  return checkHash(hash) ?? checkTtl(ttl_seconds, TOKEN_TTL_SECONDS_MAX);
}

export function checkHostName(name: string): MaybeError {
  return name === '' ? invalidError('the node name is empty') : checkText('node name', name, NAME_BYTES_MAX);
}

export function checkHostCheckIn({ boot_id, ca_digest }: HostCheckInRequest): MaybeError {
  return checkText('boot ID', boot_id, BOOT_ID_BYTES_MAX) ?? checkText('CA digest', ca_digest, CA_DIGEST_BYTES_MAX);
}

export function checkCertificate({ name, issued_before }: RevokedCertificate): MaybeError {
  if (name === '' || issued_before <= 0) return invalidError('a revocation needs a common name and a time');
  return checkText('common name', name, NAME_BYTES_MAX);
}

function checkText(what: string, text: string, bytesMax: number): MaybeError {
  if (utf8Length(text) <= bytesMax && !CONTROL_CHARACTER.test(text)) return undefined;
  return invalidError(`the ${what} must be at most ${bytesMax} bytes, without control characters`);
}

function invalidError(text: string): RosterError {
  return otherError(GrpcStatus.INVALID_ARGUMENT, text);
}

// ---- errors that depend on the state

export function limitError(what: string, limit: number, remedy: string): RosterError {
  return otherError(GrpcStatus.RESOURCE_EXHAUSTED, `the store already has ${limit} ${what}; ${remedy}`);
}

/** The root role would lock out all hosts of a pool. */
export function checkRoleGrant({ credentials }: AuthStore, user: string, role: string, timeMs: number): MaybeError {
  if (role !== ROOT_ROLE) return undefined;
  const own = credentials.filter((each) => each.user === user && isActive(each, timeMs));
  return own.some(({ kind }) => kind === JOIN || kind === HOST) ? rosterError('PoolHasRootRole') : undefined;
}

/** Returns an error if there is no room for another credential with this hash. */
export function checkNewCredential({ credentials }: AuthStore, hash: ByteString): MaybeError {
  const existing = credentials.get(hash);
  if (existing !== undefined) {
    if (existing.revoked_ms !== 0) return rosterError('TokenRevoked');
    return otherError(GrpcStatus.ALREADY_EXISTS, 'this secret belongs to another credential; generate a new one');
  }
  if (credentials.size < CREDENTIALS_MAX) return undefined;
  return limitError('credentials', CREDENTIALS_MAX, 'unused ones are removed after 90 days');
}

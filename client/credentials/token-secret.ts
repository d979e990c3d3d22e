/**
 * The secret of every token and host credential: `roster_`, 256 random bits and a CRC-32, both in base 62. The prefix
 * and checksum let secret scanners and clients recognize a secret, or a typo, without asking the store.
 */
import { createHash, randomBytes } from 'node:crypto';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { type ByteString, fromByteString, toByteString } from '../../core/util/bytes.ts';
import { crc32 } from '../../core/util/crc32.ts';

export const SECRET_PREFIX = 'roster_';

/** A join token wraps a secret together with the cluster's endpoints and CA fingerprint. */
export const JOIN_TOKEN_PREFIX = `${SECRET_PREFIX}join_`;

const DIGITS = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
const RANDOM_BYTES = 32;
const RANDOM_DIGITS = 43;
const CHECKSUM_DIGITS = 6;
const SECRET_PATTERN = new RegExp(`^${SECRET_PREFIX}[0-9A-Za-z]{${RANDOM_DIGITS + CHECKSUM_DIGITS}}$`);
/** Also matches a secret that is truncated or has a typo. */
const SECRET_LIKE = new RegExp(`${SECRET_PREFIX}[0-9A-Za-z]{${RANDOM_DIGITS - CHECKSUM_DIGITS},}`, 'g');

export function generateSecret(): string {
  const random = BigInt(`0x${randomBytes(RANDOM_BYTES).toString('hex')}`);
  return appendChecksum(SECRET_PREFIX + formatBase62(random, RANDOM_DIGITS));
}

/** Whether `text` is a complete secret with a correct checksum. */
export function isSecret(text: string): boolean {
  return SECRET_PATTERN.test(text) && appendChecksum(text.slice(0, -CHECKSUM_DIGITS)) === text;
}

/** Returns the secret in `text`, without surrounding white space. The error names `source` and never quotes `text`. */
export function parseApiToken(text: string, source: string): string {
  const token = text.trim();
  if (isSecret(token)) return token;
  throw otherError(GrpcStatus.INVALID_ARGUMENT, `${source} ${describeTokenFault(token)}`);
}

/** Completes the sentence "the token ..." for text that is not a secret. */
export function describeTokenFault(text: string): string {
  if (text === '') return 'is empty';
  if (text.startsWith(JOIN_TOKEN_PREFIX)) {
    return 'is a join token, which can only enroll hosts; use it with --join-file, or create an API token';
  }
  if (/\s/.test(text)) return 'must contain only the token, on one line';
  if (!text.startsWith(SECRET_PREFIX)) return `is not an API token: it does not start with "${SECRET_PREFIX}"`;
  return 'has a typo or is incomplete: the checksum does not match; copy the token again';
}

/** The store keeps only this hash. A random secret cannot be guessed, so it needs neither a salt nor a slow hash. */
export function hashSecret(secret: string): ByteString {
  return toByteString(createHash('sha256').update(secret).digest());
}

export function looksLikeToken(text: string): boolean {
  return redactSecrets(text) !== text || (text.startsWith(JOIN_TOKEN_PREFIX) && text.length > RANDOM_DIGITS);
}

/** For text that is logged, in case a user has passed a secret in the wrong place. */
export function redactSecrets(text: string): string {
  return text.replace(SECRET_LIKE, `${SECRET_PREFIX}REDACTED`);
}

function appendChecksum(body: string): string {
  return body + formatBase62(BigInt(crc32(fromByteString(body)) >>> 0), CHECKSUM_DIGITS);
}

function formatBase62(value: bigint, length: number): string {
  let text = '';
  for (let rest = value; text.length < length; rest /= 62n) text = DIGITS[Number(rest % 62n)]! + text;
  return text;
}

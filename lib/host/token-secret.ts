/**
 * The secret of every token and host credential: `roster_`, 256 random bits and a CRC-32, both in base 62. The prefix
 * and checksum let secret scanners and clients recognize a secret, or a typo, without asking the store.
 */
import { createHash, randomBytes } from 'node:crypto';
import { type ByteString, fromByteString, toByteString } from '../../core/util/bytes.ts';
import { crc32 } from '../../core/util/crc32.ts';

export const SECRET_PREFIX = 'roster_';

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

/** The store keeps only this hash. A random secret cannot be guessed, so it needs neither a salt nor a slow hash. */
export function hashSecret(secret: string): ByteString {
  return toByteString(createHash('sha256').update(secret).digest());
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

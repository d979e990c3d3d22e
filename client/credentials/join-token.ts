/**
 * The text of a join token: `roster_join_SETTINGS.SECRET.CHECKSUM`, where the settings are JSON in base64url. The secret
 * is not encoded, so that secret scanners and log redaction recognize it.
 */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { crc32 } from '../../core/util/crc32.ts';
import { isSecret, JOIN_TOKEN_PREFIX } from './token-secret.ts';

/** What a host needs to know about its cluster and pool. None of it is secret. */
export interface JoinSettings {
  /** The token's name. */
  readonly name: string;
  /** The user that enrolled hosts act as, which is also their pool. */
  readonly user: string;
  readonly endpoints: readonly string[];
  /** Identify the CAs that may sign a member's certificate. There are two during a rotation. */
  readonly caFingerprints: readonly string[];
}

export interface JoinToken extends JoinSettings {
  readonly secret: string;
}

export function formatJoinToken({ name, user, endpoints, caFingerprints, secret }: JoinToken): string {
  const settings = Buffer.from(JSON.stringify({ name, user, endpoints, caFingerprints })).toString('base64url');
  return appendChecksum(`${JOIN_TOKEN_PREFIX}${settings}.${secret}`);
}

/** Ignores white space, because editors and email wrap long lines. Errors never quote `text`. */
export function parseJoinToken(text: string): JoinToken {
  const token = text.replace(/\s/g, '');
  if (token === '') throw invalidTokenError('it is empty');
  if (isSecret(token)) throw invalidTokenError('it contains an API token; use --token-file instead');
  if (!token.startsWith(JOIN_TOKEN_PREFIX)) {
    throw invalidTokenError(`it does not start with "${JOIN_TOKEN_PREFIX}"; use rosterctl token create --join`);
  }
  const [head = '', secret = ''] = token.split('.');
  if (appendChecksum(`${head}.${secret}`) !== token) {
    throw invalidTokenError('the token is incomplete, has a typo or is followed by other text; copy it again');
  }
  const settings = parseJoinSettings(Buffer.from(head.slice(JOIN_TOKEN_PREFIX.length), 'base64url').toString());
  if (settings !== undefined && isSecret(secret)) return { ...settings, secret };
  throw invalidTokenError('the token has an unknown format; upgrade Roster on this host');
}

/** Returns undefined unless `json` has all the settings. Other fields are ignored, so that later versions can add some. */
export function parseJoinSettings(json: string): JoinSettings | undefined {
  try {
    const { name, user, endpoints, caFingerprints } = JSON.parse(json) as Record<string, unknown>;
    const isValid = typeof name === 'string' && typeof user === 'string' && isList(endpoints) && isList(caFingerprints);
    return isValid ? { name, user, endpoints, caFingerprints } : undefined;
  } catch {
    return undefined;
  }
}

const isList = (value: unknown): value is string[] =>
  Array.isArray(value) && value.length > 0 && value.every((each) => typeof each === 'string');

const appendChecksum = (body: string): string =>
  `${body}.${(crc32(Buffer.from(body)) >>> 0).toString(16).padStart(8, '0')}`;

const invalidTokenError = (text: string): Error => otherError(GrpcStatus.INVALID_ARGUMENT, text);

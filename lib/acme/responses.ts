/** Validates the CA's resources (RFC 8555, section 7.1, and RFC 9773). Unknown fields are ignored. */
import { CERTIFICATE_PATTERN } from '../tls/trust-anchors.ts';
import { AcmeError, type ChallengeType, type Order } from './authority.ts';
import { parseObject, toArray, toObject } from './json.ts';
import { describeProblem } from './problems.ts';
import type { HttpResponse } from './transport.ts';

export const URL_LENGTH_MAX = 2_048;
/** An order for one host normally has one. */
export const AUTHORIZATIONS_MAX = 8;
const ORDER_STATUSES = ['pending', 'ready', 'processing', 'valid', 'invalid'] as const;
const AUTHORIZATION_STATUSES = ['pending', 'valid', 'invalid', 'deactivated', 'expired', 'revoked'] as const;
const RFC_3339 = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/i;

export interface AcmeDirectory {
  readonly newNonce: string;
  readonly newAccount: string;
  readonly newOrder: string;
  readonly renewalInfo: string | undefined;
  readonly revokeCert: string | undefined;
  readonly requiresExternalAccount: boolean;
}

interface Challenge {
  readonly url: string;
  readonly isPending: boolean;
  readonly token: string | undefined;
}

export interface Authorization {
  readonly status: (typeof AUTHORIZATION_STATUSES)[number];
  /** The challenge of the requested type. */
  readonly challenge: Challenge | undefined;
  /** Why a challenge failed. */
  readonly error: string | undefined;
}

export function isHttpsUrl(value: unknown): value is string {
  if (typeof value !== 'string' || value.length > URL_LENGTH_MAX || !/^https:\/\/[!-~]+$/i.test(value)) return false;
  if (!URL.canParse(value)) return false;
  const { username, password } = new URL(value);
  return username === '' && password === '';
}

export function parseDirectory(body: string): AcmeDirectory {
  const { newNonce, newAccount, newOrder, renewalInfo, revokeCert, meta } = parseObject(body);
  return {
    newNonce: requireUrl(newNonce, 'directory', 'newNonce'),
    newAccount: requireUrl(newAccount, 'directory', 'newAccount'),
    newOrder: requireUrl(newOrder, 'directory', 'newOrder'),
    renewalInfo: isHttpsUrl(renewalInfo) ? renewalInfo : undefined,
    revokeCert: isHttpsUrl(revokeCert) ? revokeCert : undefined,
    requiresExternalAccount: toObject(meta).externalAccountRequired === true,
  };
}

/** An absolute URL is returned unchanged, because signatures must repeat it exactly. */
export function parseLocation({ headers: { location } }: HttpResponse, requestUrl: string, resource: string): string {
  const isRelative = location && !URL.canParse(location) && URL.canParse(location, requestUrl);
  return requireUrl(isRelative ? new URL(location, requestUrl).href : location, resource, 'Location');
}

/** Returns the account's contacts. */
export function parseAccount(body: string): readonly unknown[] {
  const { status, contact } = parseObject(body);
  if (status === 'deactivated' || status === 'revoked')
    throw new AcmeError('rejected', `the ACME account is ${status}`);
  return toArray(contact);
}

export function parseOrder(body: string, url: string): Order {
  const order = parseObject(body);
  // Pebble passes the status of a deactivated authorization on to its order.
  const status = order.status === 'deactivated' ? 'invalid' : ORDER_STATUSES.find((known) => known === order.status);
  if (status === undefined) throw createMalformedError('order', 'it has no known status');
  const authorizations = toArray(order.authorizations);
  if (authorizations.length > AUTHORIZATIONS_MAX || (status === 'pending' && authorizations.length === 0)) {
    throw createMalformedError('order', `it has ${authorizations.length} authorizations`);
  }
  return {
    url,
    status,
    authorizationUrls: authorizations.map((value) => requireUrl(value, 'order', 'an authorization')),
    finalizeUrl: requireUrl(order.finalize, 'order', 'finalize'),
    certificateUrl: status === 'valid' ? requireUrl(order.certificate, 'order', 'certificate') : undefined,
    error: status === 'invalid' ? describeProblem(order.error) : undefined,
  };
}

export function parseAuthorization(body: string, type?: ChallengeType): Authorization {
  const authorization = parseObject(body);
  const status = AUTHORIZATION_STATUSES.find((known) => known === authorization.status);
  if (status === undefined) throw createMalformedError('authorization', 'it has no known status');
  const challenges = toArray(authorization.challenges).map(toObject);
  const own = type && challenges.find((challenge) => challenge.type === type);
  return {
    status,
    challenge: own && {
      url: requireUrl(own.url, 'challenge', 'url'),
      isPending: own.status === 'pending',
      token: typeof own.token === 'string' ? own.token : undefined,
    },
    error: describeProblem(challenges.find(({ error }) => error)?.error),
  };
}

/** Rejects anything but certificates, so that a CA cannot substitute the private key (RFC 8555, section 11.4). */
export function parseChain(body: string): string {
  const blocks = body.match(CERTIFICATE_PATTERN) ?? [];
  if (blocks.length === 0 || blocks.length !== body.split('-----BEGIN').length - 1) {
    throw new AcmeError('failed', 'the CA sent a certificate chain that does not consist of PEM certificates');
  }
  return `${blocks.join('\n')}\n`;
}

export function parseRenewalWindow(body: string): { startMs: number; endMs: number } | undefined {
  const { start, end } = toObject(parseObject(body).suggestedWindow);
  const [startMs, endMs] = [parseTimestamp(start), parseTimestamp(end)];
  return startMs < endMs ? { startMs, endMs } : undefined;
}

function parseTimestamp(value: unknown): number {
  return typeof value === 'string' && RFC_3339.test(value) ? Date.parse(value) : Number.NaN;
}

function requireUrl(value: unknown, resource: string, field: string): string {
  if (!isHttpsUrl(value)) throw createMalformedError(resource, `${field} is not an https URL`);
  return value;
}

function createMalformedError(resource: string, reason: string): AcmeError {
  return new AcmeError('unavailable', `the CA sent an invalid ${resource}: ${reason}`);
}

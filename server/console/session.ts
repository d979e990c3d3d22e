/**
 * The console session: a cookie with the user's login token, plus a request token that pages must echo in a header.
 * Other sites can make a browser send the cookie but cannot read the request token. Both checks are stateless, so a
 * session is valid on every member.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Context } from 'hono';
import { getCookie } from 'hono/cookie';
import { ALL_KEYS, type Permit } from '../../core/auth/permit.ts';
import type { KeyRange } from '../../core/auth/ranges.ts';
import { fromByteString, toBase64 } from '../../core/util/bytes.ts';
import { NAME_KEY, NAME_MAX } from '../../model/store-name.ts';
import { isSecure } from '../api/http/access-control.ts';
import type { RpcContext } from '../api/rpc/context.ts';
import { readConnection } from './guards.ts';

interface Login {
  readonly user: string;
  /** The auth token issued by the store. */
  readonly token: string;
}

export interface CookieSession {
  /** The cookie value. Every visitor has one, even before logging in. */
  readonly cookie: string;
  readonly login: Login | undefined;
}

/** Header that carries the request token. */
export const REQUEST_TOKEN_HEADER = 'x-roster-token';
const RANDOM_BYTES = 18;

/** Cookies are not scoped by port, so the name includes the cluster ID to distinguish clusters on the same host. */
export function buildCookieName(clusterId: bigint): string {
  return `roster-${clusterId.toString(16)}`;
}

export function readSession(c: Context, name: string): CookieSession | undefined {
  const cookie = getCookie(c, name);
  if (cookie === undefined || cookie === '') return undefined;
  const [, user, token] = cookie.split('~');
  if (user === undefined || token === undefined) return { cookie, login: undefined };
  return { cookie, login: { user: Buffer.from(user, 'base64url').toString('utf8'), token } };
}

/** Starts a session and sets its cookie. Without a login, the cookie only binds the request token to this browser. */
export function startSession(c: Context, name: string, login?: Login): CookieSession {
  const random = randomBytes(RANDOM_BYTES).toString('base64url');
  const identity = login === undefined ? '' : `~${Buffer.from(login.user).toString('base64url')}~${login.token}`;
  const cookie = random + identity;
  const secure = isSecure(readConnection(c)) || c.req.header('x-forwarded-proto') === 'https';
  // Omitting Path scopes the cookie to the API directory, even behind a proxy that adds a prefix.
  c.header('Set-Cookie', `${name}=${cookie}; HttpOnly; SameSite=Strict${secure ? '; Secure' : ''}`);
  return { cookie, login };
}

export function deriveRequestToken({ cookie }: CookieSession): string {
  return createHash('sha256').update(`roster console ${cookie}`).digest('base64url');
}

export function isRequestToken(session: CookieSession, sent: string | undefined): boolean {
  const [expected, given] = [Buffer.from(deriveRequestToken(session)), Buffer.from(sent ?? '')];
  return expected.length === given.length && timingSafeEqual(expected, given);
}

/** Returns the cluster's display name, or '' if none is set. The name is visible before login. */
export function readClusterName({ machine }: Pick<RpcContext, 'machine'>): string {
  const result = machine.store.range(NAME_KEY, '');
  const value = typeof result === 'object' && 'kvs' in result ? result.kvs[0]?.value : undefined;
  if (value === undefined) return '';
  const text = Buffer.from(value).toString('utf8').replace(/\p{C}/gu, ' ').trim();
  return [...text].slice(0, NAME_MAX).join('');
}

export function hasFullAccess(authEnabled: boolean, permit: Permit | undefined): boolean {
  return !authEnabled || permit?.isRoot === true;
}

/**
 * Describes the user's permissions, so that the page offers only actions that the store will allow. Each key range is a
 * base64 pair: the start key and the exclusive end key, which is null if the range is unbounded.
 */
export function describePermissions(authEnabled: boolean, permit: Permit | undefined): object {
  const encodeRanges = (ranges: readonly KeyRange[]) =>
    ranges.map(({ from, to }) => [from, to].map((key) => (key === undefined ? null : toBase64(fromByteString(key)))));
  return {
    root: hasFullAccess(authEnabled, permit),
    reads: encodeRanges(authEnabled ? (permit?.readableRanges ?? []) : ALL_KEYS),
    writes: encodeRanges(authEnabled ? (permit?.writableRanges ?? []) : ALL_KEYS),
  };
}

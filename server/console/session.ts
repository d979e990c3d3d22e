/**
 * The console's session: a cookie with the user's login token, and the request token that pages must send back in a
 * header. Pages of other sites can make a browser send the cookie, but cannot read the request token. Both are checked
 * without stored state, so a session continues on every member.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Context } from 'hono';
import { getCookie } from 'hono/cookie';
import { EVERYTHING, type Permit } from '../../core/auth/permit.ts';
import type { KeyRange } from '../../core/auth/ranges.ts';
import { fromByteString, toBase64 } from '../../core/util/bytes.ts';
import { NAME_KEY, NAME_MAX } from '../../model/store-name.ts';
import { isSecure } from '../api/http/access-control.ts';
import type { RpcContext } from '../api/rpc/context.ts';
import { connectionOf } from './guards.ts';

export interface Login {
  readonly user: string;
  /** Login token of the store. */
  readonly token: string;
}

export interface Session {
  /** Value of the cookie; every visitor has one. */
  readonly cookie: string;
  readonly login: Login | undefined;
}

/** Header that carries the request token. */
export const REQUEST_TOKEN = 'x-roster-token';
const RANDOM_BYTES = 18;

/** Cookies ignore ports, so the name tells clusters on one machine apart. */
export function cookieName(clusterId: bigint): string {
  return `roster-${clusterId.toString(16)}`;
}

export function sessionOf(c: Context, name: string): Session | undefined {
  const cookie = getCookie(c, name);
  if (cookie === undefined || cookie === '') return undefined;
  const [, user, token] = cookie.split('~');
  if (user === undefined || token === undefined) return { cookie, login: undefined };
  return { cookie, login: { user: Buffer.from(user, 'base64url').toString('utf8'), token } };
}

/** Sends the cookie of a new session. Without a login it only ties the request token to this browser. */
export function newSession(c: Context, name: string, login?: Login): Session {
  const random = randomBytes(RANDOM_BYTES).toString('base64url');
  const identity = login === undefined ? '' : `~${Buffer.from(login.user).toString('base64url')}~${login.token}`;
  const cookie = random + identity;
  const secure = isSecure(connectionOf(c)) || c.req.header('x-forwarded-proto') === 'https';
  // Without a path, the cookie belongs to the folder of the API, also behind a proxy that adds a prefix.
  c.header('Set-Cookie', `${name}=${cookie}; HttpOnly; SameSite=Strict${secure ? '; Secure' : ''}`);
  return { cookie, login };
}

export function requestToken({ cookie }: Session): string {
  return createHash('sha256').update(`roster console ${cookie}`).digest('base64url');
}

export function isRequestToken(session: Session, sent: string | undefined): boolean {
  const [expected, given] = [Buffer.from(requestToken(session)), Buffer.from(sent ?? '')];
  return expected.length === given.length && timingSafeEqual(expected, given);
}

/** The name that people have given the store; '' if there is none. It is shown before the login. */
export function storeName({ machine }: Pick<RpcContext, 'machine'>): string {
  const result = machine.store.range(NAME_KEY, '');
  const value = typeof result === 'object' && 'kvs' in result ? result.kvs[0]?.value : undefined;
  if (value === undefined) return '';
  const text = Buffer.from(value).toString('utf8').replace(/\p{C}/gu, ' ').trim();
  return [...text].slice(0, NAME_MAX).join('');
}

/**
 * What the user may do, so that the page offers nothing that the store refuses. Ranges of keys are pairs in base64: the
 * first key, and the exclusive end, which is null if there is none.
 */
export function permissions(authEnabled: boolean, permit: Permit | undefined): object {
  const told = (ranges: readonly KeyRange[]) =>
    ranges.map(({ from, to }) => [from, to].map((key) => (key === undefined ? null : toBase64(fromByteString(key)))));
  return {
    root: !authEnabled || permit?.isRoot === true,
    reads: told(authEnabled ? (permit?.readable ?? []) : EVERYTHING),
    writes: told(authEnabled ? (permit?.writable ?? []) : EVERYTHING),
  };
}

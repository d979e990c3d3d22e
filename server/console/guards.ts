/**
 * Request guards for the console: cross-site request checks, and write restrictions while
 * authentication is disabled. They inspect only headers and addresses; the store enforces permissions.
 */
import type { Context } from 'hono';
import type { HttpEnvironment } from '../api/http/access-control.ts';
import { isLoopbackPage } from '../api/http/browser-origin.ts';

export type ConsoleMode = 'read-only' | 'on';

/** Why the console is read-only. Undefined means that it is writable. */
export type ReadOnlyReason = 'flag' | 'remote';

/** Connection details that a listener adds to a request's environment. */
export interface ConnectionEnvironment extends HttpEnvironment {
  readonly incoming?: HttpEnvironment['incoming'] & { readonly url?: string };
  /** Set instead of `incoming` for HTTP/2 streams. */
  readonly target?: string;
  readonly webSocket?: true;
}

export function readConnection(c: Context): ConnectionEnvironment {
  return (c.env ?? {}) as ConnectionEnvironment;
}

/** Headers added by proxies. */
const PROXY_HEADERS = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip', 'via'];

const LOOPBACK = /^(?:::ffff:)?127\.\d{1,3}\.\d{1,3}\.\d{1,3}$|^::1$/;

/** Whether the browser reports that the request came from another site or port. */
export function isCrossOrigin(c: Context): boolean {
  const site = c.req.header('sec-fetch-site');
  return site !== undefined && site !== 'same-origin' && site !== 'none';
}

/** While authentication is disabled, everyone has full access, so only browsers on the same host may make changes. */
export function findReadOnlyReason(c: Context, mode: ConsoleMode, authEnabled: boolean): ReadOnlyReason | undefined {
  if (mode === 'read-only') return 'flag';
  return authEnabled || isLocal(c) ? undefined : 'remote';
}

/** A proxy on the same host also connects from a loopback address, and may add no header that gives it away. */
function isLocal(c: Context): boolean {
  if (PROXY_HEADERS.some((name) => c.req.header(name) !== undefined) || !isLoopbackPage(c)) return false;
  const { incoming, remote } = readConnection(c);
  // Every browser sends this over HTTP/1.1. Proxies drop or replace it, so a remote client cannot forge it.
  if (incoming !== undefined && c.req.header('connection')?.toLowerCase() !== 'keep-alive') return false;
  const address = remote ?? (incoming?.socket as { remoteAddress?: string } | undefined)?.remoteAddress;
  return address !== undefined && LOOPBACK.test(address);
}

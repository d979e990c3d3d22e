/** What the agent knows about the caller of a request. */
import type { HttpBindings } from '@hono/node-server';
import type { Context } from 'hono';
import { isLocalRequest, isSocketRequest } from '../../../lib/http/peer.ts';

const verifiedRequests = new WeakSet<Context>();

const findIncoming = (context: Context) => (context.env as HttpBindings | undefined)?.incoming;

/** Called when the store has accepted the request's token. */
export function markVerified(context: Context): void {
  verifiedRequests.add(context);
}

/** Whether the caller has a valid token, or has passed the file permissions of a Unix socket. */
export function isTrusted(context: Context): boolean {
  const incoming = findIncoming(context);
  return verifiedRequests.has(context) || (incoming !== undefined && isSocketRequest(incoming));
}

export function isLocal(context: Context): boolean {
  const incoming = findIncoming(context);
  return incoming !== undefined && isLocalRequest(incoming);
}

/** Tells where a request comes from. */
import type { IncomingMessage } from 'node:http';

const LOOPBACK = /^(?:::1$|(?:::ffff:)?127\.)/;
/** A reverse proxy on this host connects from a local address on behalf of others. */
const FORWARDING_HEADER = /^(?:forwarded|x-forwarded-.*|x-real-ip|via)$/;

/** Recorded by the listener, because a closed TCP connection has no address either. */
const socketRequests = new WeakSet<IncomingMessage>();

export function markSocketRequest(request: IncomingMessage): void {
  socketRequests.add(request);
}

/** Whether the request arrived on a Unix socket. */
export const isSocketRequest = (request: IncomingMessage): boolean => socketRequests.has(request);

/** Whether a process on this host has made the request for itself. */
export function isLocalRequest(request: IncomingMessage): boolean {
  if (Object.keys(request.headers).some((name) => FORWARDING_HEADER.test(name))) return false;
  if (isSocketRequest(request)) return true;
  const { remoteAddress, localAddress } = request.socket;
  return remoteAddress !== undefined && (LOOPBACK.test(remoteAddress) || remoteAddress === localAddress);
}

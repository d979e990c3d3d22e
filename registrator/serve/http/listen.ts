/** Serves a Hono app on one of the agent's addresses. */
import { getRequestListener } from '@hono/node-server';
import type { Hono } from 'hono';
import type { ListenAddress } from '../../../lib/http/address.ts';
import { type Listener, type ListenerOptions, listenHttp } from '../../../lib/http/listener.ts';

/** Grants the agent's user and group access to the socket. */
const SOCKET_MODE = 0o660;

export function serveApp(app: Hono, address: ListenAddress, options: ListenerOptions = {}): Promise<Listener> {
  const respond = getRequestListener(app.fetch, { hostname: 'localhost' });
  return listenHttp((request, response) => void respond(request, response), address, {
    socketMode: SOCKET_MODE,
    ...options,
  });
}

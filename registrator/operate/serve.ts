/** Opens the HTTP servers of the agent, on a TCP port or a unix socket. */
import { lstatSync, rmSync } from 'node:fs';
import { chmod } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createSecureServer, type Server } from 'node:https';
import { connect } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import type { Hono } from 'hono';
import { refuseForeignPages } from '../../lib/host/foreign-pages.ts';
import { type Logger, silentLogger } from '../../lib/host/log.ts';
import { followTls, readTls, type TlsFiles } from './certificate.ts';

/** A TCP address, or the path of a unix socket. */
export type HttpAddress = { readonly host: string; readonly port: number } | { readonly path: string };

export interface HttpEndpoints {
  /** The port, or 0 for a unix socket. */
  readonly port: number;
  close(): Promise<void>;
}

/** Default limit on open connections. Further ones are closed at once. */
export const CONNECTIONS_MAX = 1_000;
/**
 * Milliseconds after which an idle connection is closed. It is longer than the 90 s of Go's clients: if the server closes
 * first, the next request of a client can get lost, such as a heartbeat.
 */
const IDLE_MS = 100_000;
/** The owner and the group of the agent may use its socket. */
const SOCKET_MODE = 0o660;

export interface ServeOptions {
  readonly connectionsMax?: number;
  /** Serve HTTPS with this certificate, except on a unix socket. */
  readonly tls?: TlsFiles | undefined;
  readonly log?: Logger;
}

/**
 * `allowedHosts`: see {@link refuseForeignPages}. Rejects if the server cannot listen on the address, or cannot use the
 * certificate.
 */
export async function serveHttp(
  app: Hono,
  address: HttpAddress,
  allowedHosts: readonly string[] = [],
  { connectionsMax = CONNECTIONS_MAX, tls, log = silentLogger }: ServeOptions = {},
): Promise<HttpEndpoints> {
  const respond = getRequestListener(app.fetch, { hostname: 'localhost' });
  const answer: RequestListener = (request, response) => void respond(request, response);
  // No browser can reach a unix socket.
  const guarded = 'path' in address ? answer : refuseForeignPages(answer, [address.host, ...allowedHosts]);
  const server = 'path' in address || tls === undefined ? createServer(guarded) : secured(guarded, tls, log);
  server.maxConnections = connectionsMax;
  server.keepAliveTimeout = IDLE_MS;
  const overSocket = 'path' in address;
  if (overSocket) {
    await removeStaleSocket(address.path);
    // Clients write anything here, some even the path of the socket, which is not a valid host.
    server.prependListener('request', (request) => {
      request.headers.host = 'localhost';
    });
  }
  await new Promise<void>((resolve, reject) => {
    // Stays, because a connection that cannot be accepted (too many open files) must not end the process.
    server.on('error', reject);
    // Many programs may connect at once, for example after a restart of the agent.
    server.listen({ ...address, backlog: connectionsMax }, () => resolve());
  });
  if (overSocket) await chmod(address.path, SOCKET_MODE);
  return {
    port: overSocket ? 0 : (server.address() as { port: number }).port,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

function secured(answer: RequestListener, files: TlsFiles, log: Logger): Server {
  const server = createSecureServer({ ...readTls(files), requestCert: files.clientCa !== undefined }, answer);
  followTls(server, files, log);
  return server;
}

/** Removes the socket file of a process that was killed. Throws if the file is something else, or in use. */
async function removeStaleSocket(path: string): Promise<void> {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) return;
  if (!found.isSocket()) throw new Error(`${path} exists and is not a socket`);
  const inUse = await new Promise<boolean>((resolve) => {
    const probe = connect(path, () => {
      probe.destroy();
      resolve(true);
    });
    // Any other error, such as a missing permission, may mean that a process listens.
    probe.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code !== 'ECONNREFUSED'));
  });
  if (inUse) throw new Error(`another process listens on ${path}`);
  rmSync(path, { force: true });
}

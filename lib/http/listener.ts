/** An HTTP listener on a TCP port or a Unix socket. */
import { lstatSync, rmSync } from 'node:fs';
import { chmod } from 'node:fs/promises';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { connect } from 'node:net';
import { shareConnectionBudget } from '../host/descriptor-limit.ts';
import { type Logger, silentLogger } from '../log/log.ts';
import { startListening } from '../net/listen.ts';
import type { ListenAddress } from './address.ts';
import { readTls, type TlsFiles, watchTlsFiles } from './certificate.ts';
import { withHostCheck } from './host-check.ts';
import { markSocketRequest } from './peer.ts';

/** Default limit on open connections. Additional connections are closed immediately. */
export const CONNECTIONS_MAX = 1_000;
/**
 * Longer than the 90 s idle timeout of Go's clients: if the server closes first, a client's next request, such as a
 * heartbeat, can be lost.
 */
const IDLE_TIMEOUT_MS = 100_000;

export interface ListenerOptions {
  /** Additional allowed Host headers: see {@link withHostCheck}. */
  readonly allowedHosts?: readonly string[];
  readonly connectionsMax?: number;
  /** Serves HTTPS with this certificate, except on a unix socket. */
  readonly tls?: TlsFiles | undefined;
  /** Permissions of a Unix socket. Determined by the umask by default. */
  readonly socketMode?: number;
  readonly log?: Logger;
}

export interface Listener {
  /** 0 for a unix socket. */
  readonly port: number;
  /** Also closes open connections. */
  close(): Promise<void>;
}

/** Rejects if the address or the certificate cannot be used. */
export async function listenHttp(
  handler: RequestListener,
  address: ListenAddress,
  options: ListenerOptions = {},
): Promise<Listener> {
  const { connectionsMax = CONNECTIONS_MAX, socketMode } = options;
  const isSocket = 'path' in address;
  if (isSocket) await removeStaleSocket(address.path);
  const server = isSocket ? createSocketServer(handler) : createTcpServer(handler, address.host, options);
  server.maxConnections = connectionsMax;
  shareConnectionBudget(server);
  server.keepAliveTimeout = IDLE_TIMEOUT_MS;
  // Many clients may connect at once, for example after a restart.
  const port = await startListening(server, { ...address, backlog: connectionsMax });
  if (isSocket && socketMode !== undefined) await chmod(address.path, socketMode);
  return {
    port,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

/** Needs no Host check, because no browser can reach a unix socket. */
function createSocketServer(handler: RequestListener): Server {
  return createServer((request, response) => {
    // Clients send arbitrary values here, even the socket path, which is not a valid host.
    request.headers.host = 'localhost';
    markSocketRequest(request);
    handler(request, response);
  });
}

function createTcpServer(
  handler: RequestListener,
  host: string,
  { allowedHosts = [], tls, log = silentLogger }: ListenerOptions,
): Server {
  const checked = withHostCheck(handler, [host, ...allowedHosts]);
  if (tls === undefined) return createServer(checked);
  const server = createHttpsServer({ ...readTls(tls), requestCert: tls.clientCa !== undefined }, checked);
  watchTlsFiles(server, tls, log);
  return server;
}

/** Removes the socket file left by a killed process. Throws if the file is not a socket or is in use. */
async function removeStaleSocket(path: string): Promise<void> {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  if (!stats.isSocket()) throw new Error(`${path} exists and is not a socket`);
  const inUse = await new Promise<boolean>((resolve) => {
    const probe = connect(path, () => {
      probe.destroy();
      resolve(true);
    });
    // Any other error, such as permission denied, may mean that a process is listening.
    probe.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code !== 'ECONNREFUSED'));
  });
  if (inUse) throw new Error(`another process is already listening on ${path}`);
  rmSync(path, { force: true });
}

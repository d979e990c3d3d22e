/**
 * A peer listener socket, with or without TLS. Limits connections, handshakes and requests so that unknown clients
 * cannot exhaust the member's resources.
 */
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http';
import type { Server as NetServer, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { Logger } from '../../config/log.ts';
import { isSecureUrl } from '../../config/socket-address.ts';
import { RejectionLog } from '../../transport/tls/rejection-log.ts';
import { Tls } from '../../transport/tls/tls.ts';
import { createTlsServer } from '../../transport/tls/tls-server.ts';
import type { PeerLimits } from './limits.ts';

export interface PeerListenerOptions {
  readonly tls: Tls | undefined;
  readonly limits: PeerLimits;
  readonly log: Logger;
  /** Shared by all peer listeners, so that one limit covers them. */
  readonly sockets: Set<Socket>;
  readonly onRequest: RequestListener;
  readonly onUpgrade: (request: IncomingMessage, socket: Socket, head: Buffer) => void;
}

export class PeerListener {
  /**
   * Accepts connections. If it is not listening itself, it can receive connections accepted elsewhere through
   * 'connection' events.
   */
  readonly server: NetServer;
  readonly #options: PeerListenerOptions;
  readonly #http: Server;

  /** Throws a RosterError if the certificate cannot be used. */
  constructor(url: string, options: PeerListenerOptions) {
    this.#options = options;
    const { limits } = options;
    const http = {
      headersTimeout: limits.requestTimeoutMs,
      requestTimeout: limits.requestTimeoutMs,
      connectionsCheckingInterval: limits.requestCheckIntervalMs,
      maxHeaderSize: limits.headerBytesMax,
      noDelay: true,
    };
    this.#http = createServer(http, options.onRequest);
    this.server = isSecureUrl(url) ? this.#buildTlsServer(url) : this.#http;
    // Track the raw sockets, which with TLS exist before the handshake completes and even if it fails.
    this.server.prependListener('connection', (socket: Socket) => this.#onConnection(socket));
    this.#http.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) =>
      options.onUpgrade(request, socket as Socket, head),
    );
  }

  /** Stops accepting connections. Resolves once the owner of `sockets` has closed the existing connections. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      // The only possible error is that the server was not listening.
      this.server.close(() => resolve());
      this.#http.closeIdleConnections();
      if (this.#http !== this.server) this.#http.close(() => {});
    });
  }

  #onConnection(socket: Socket): void {
    const { sockets, limits } = this.#options;
    // Until an owner attaches its own listener, an error such as a connection reset would crash the process.
    socket.on('error', () => socket.destroy());
    if (sockets.size >= limits.connectionsMax) {
      socket.destroy();
      return;
    }
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
  }

  #buildTlsServer(url: string): NetServer {
    const { limits, log, tls = new Tls({}, {}) } = this.#options;
    const rejections = new RejectionLog(log, 'peer');
    let server: NetServer;
    try {
      server = createTlsServer({
        tls,
        limits: {
          handshakeTimeoutMs: limits.tlsHandshakeTimeoutMs,
          handshakesMax: limits.tlsHandshakesMax,
          handshakePatienceMs: limits.tlsHandshakePatienceMs,
        },
        onSecure: (socket) => this.#http.emit('connection', socket),
        onRejected: (rejection) => rejections.add(rejection),
      });
    } catch (error) {
      const text = `cannot listen for peers on ${url}: ${(error as Error).message}`;
      throw otherError(GrpcStatus.FAILED_PRECONDITION, text, { cause: error });
    }
    // The HTTP server never listens itself, but Node only starts tracking its connections on this event.
    this.#http.emit('listening');
    return server;
  }
}

/**
 * Serves HTTP/2 and HTTP/1.1 on one port, with or without TLS. ALPN or the first bytes determine a connection's
 * protocol, and the connection is then passed to an {@link Http2Connection} or to `onHttp1`.
 */

import { type AddressInfo, createServer as createNetServer, type Server, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { ignoreCommonName, markMissingCertificate, readCommonName } from '../../../lib/grpc/http2/common-name.ts';
import { type ConnectionEnd, Http2Connection, type Http2Options } from '../../../lib/grpc/http2/connection.ts';
import { CLIENT_PREFACE } from '../../../lib/grpc/http2/frames.ts';
import type { ConnectionRejection } from '../tls/rejection-log.ts';
import type { Tls } from '../tls/tls.ts';
import { createTlsServer } from '../tls/tls-server.ts';
import { HandshakeQueue, type RequestBacklog } from './handshake-queue.ts';

export interface ListenerLimits {
  /** Maximum number of open sockets of any kind. Additional sockets are closed as soon as they are accepted. */
  readonly connectionsMax: number;
  /**
   * Timeout for the bytes that identify the protocol, measured from the accept or, with TLS, from the end of the
   * handshake.
   */
  readonly firstBytesTimeoutMs: number;
  readonly tlsHandshakeTimeoutMs: number;
  /**
   * Maximum number of concurrent TLS handshakes. At the limit, a new handshake evicts the oldest if that has run for
   * `tlsHandshakePatienceMs`. Otherwise the new handshake is dropped.
   */
  readonly tlsHandshakesMax: number;
  readonly tlsHandshakePatienceMs: number;
  /** How long `close` waits for open requests before it closes their connections. */
  readonly closeGraceMs: number;
}

export const LISTENER_DEFAULTS: ListenerLimits = Object.freeze({
  connectionsMax: 20_000,
  firstBytesTimeoutMs: 10_000,
  tlsHandshakeTimeoutMs: 10_000,
  tlsHandshakesMax: 1000,
  tlsHandshakePatienceMs: 1000,
  closeGraceMs: 5_000,
});

export interface Http2ListenerOptions {
  /** If set, the port accepts TLS only. The listener selects the protocol by ALPN. */
  readonly tls?: Tls | undefined;
  /** TLS only: called when a client is rejected. */
  readonly onRejected?: (refusal: ConnectionRejection) => void;
  /** TLS only: handshakes queue behind these requests. */
  readonly requests?: RequestBacklog;
  readonly http2: Http2Options;
  /**
   * Called for each HTTP/1.1 connection with all of its bytes unread, ready for `httpServer.emit('connection',
   * socket)`.
   */
  readonly onHttp1: (socket: Duplex) => void;
  readonly limits?: Partial<ListenerLimits>;
  /** Called when an HTTP/2 connection closes. */
  readonly onEnd?: (remote: string, end: ConnectionEnd) => void;
}

export interface Http2Listener {
  /**
   * The underlying server. If it is not listening, connections accepted elsewhere can be passed to it as 'connection'
   * events.
   */
  readonly server: Server;
  /** Resolves once the server is accepting connections. Rejects with the system error, such as EADDRINUSE. */
  listen(port: number, host: string): Promise<AddressInfo>;
  /**
   * Stops accepting connections, sends GOAWAY on every HTTP/2 connection, and waits for open streams to finish and for
   * the owner of the HTTP/1.1 sockets to close them. Destroys any remaining sockets after `closeGraceMs`.
   */
  close(): Promise<void>;
  /** Stops accepting connections and destroys every socket. An earlier or later `close` call still resolves. */
  destroy(): void;
  /** Number of open sockets. */
  readonly connections: number;
  /** Bytes transferred on all sockets so far, including closed ones. */
  readonly bytes: { readonly received: number; readonly sent: number };
}

export function createListener(options: Http2ListenerOptions): Http2Listener {
  return new PortListener(options);
}

class PortListener implements Http2Listener {
  readonly #options: Http2ListenerOptions;
  readonly #limits: ListenerLimits;
  readonly server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #http2Connections = new Set<Http2Connection>();
  #closePromise: Promise<void> | undefined;
  /** Bytes transferred on closed sockets. */
  #receivedBytes = 0;
  #sentBytes = 0;

  constructor(options: Http2ListenerOptions) {
    this.#options = options;
    this.#limits = { ...LISTENER_DEFAULTS, ...options.limits };
    if (options.tls === undefined) {
      this.server = createNetServer({ noDelay: true }, (socket) => this.#sniff(socket));
    } else {
      const { tls, onRejected = () => {} } = options;
      const secure = createTlsServer({
        tls,
        limits: {
          handshakeTimeoutMs: this.#limits.tlsHandshakeTimeoutMs,
          handshakesMax: this.#limits.tlsHandshakesMax,
          handshakePatienceMs: this.#limits.tlsHandshakePatienceMs,
        },
        alpnProtocols: ['h2', 'http/1.1'],
        onSecure: (socket) => {
          // A certificate without a name is a proxy's, which must not vouch for its callers.
          if (tls.policy.isCertificateOptional && readCommonName(socket) === undefined) markMissingCertificate(socket);
          if (!tls.policy.nameIsUser) ignoreCommonName(socket);
          this.#onSecure(socket);
        },
        onRejected,
      });
      const handshakes = new HandshakeQueue((socket) => secure.emit('connection', socket), options.requests);
      this.server = createNetServer({ noDelay: true }, (socket) =>
        handshakes.add(socket, this.#limits.tlsHandshakeTimeoutMs),
      );
      this.server.once('close', () => secure.close());
    }
    // Track the raw sockets, which exist before the TLS handshake completes and even if it fails.
    this.server.prependListener('connection', (socket: Socket) => this.#onAccept(socket));
  }

  get connections(): number {
    return this.#sockets.size;
  }

  get bytes(): { received: number; sent: number } {
    let received = this.#receivedBytes;
    let sent = this.#sentBytes;
    for (const { bytesRead, bytesWritten } of this.#sockets) {
      received += bytesRead;
      sent += bytesWritten;
    }
    return { received, sent };
  }

  listen(port: number, host: string): Promise<AddressInfo> {
    return new Promise((resolve, reject) => {
      // This listener stays attached so that a failed accept (too many open files) does not crash the process.
      this.server.on('error', reject);
      this.server.listen(port, host, () => resolve(this.server.address() as AddressInfo));
    });
  }

  close(): Promise<void> {
    this.#closePromise ??= this.#close();
    return this.#closePromise;
  }

  async #close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.server.close(() => resolve()));
    for (const connection of this.#http2Connections) connection.shutdown();
    const grace = setTimeout(() => this.destroy(), this.#limits.closeGraceMs);
    await closed;
    for (const socket of this.#sockets) await new Promise((resolve) => socket.once('close', resolve));
    clearTimeout(grace);
  }

  destroy(): void {
    this.server.close();
    for (const connection of this.#http2Connections) connection.destroy();
    for (const socket of this.#sockets) socket.destroy();
  }

  #onAccept(socket: Socket): void {
    if (this.#sockets.size >= this.#limits.connectionsMax) {
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    socket.on('close', () => {
      this.#sockets.delete(socket);
      this.#receivedBytes += socket.bytesRead;
      this.#sentBytes += socket.bytesWritten;
    });
    // Until the socket's owner adds a listener, an error (such as a reset while sniffing) would crash the process.
    socket.on('error', () => socket.destroy());
  }

  #onSecure(socket: TLSSocket): void {
    if (socket.alpnProtocol === 'h2') this.#startHttp2(socket);
    else if (socket.alpnProtocol === 'http/1.1') this.#options.onHttp1(socket);
    else this.#sniff(socket);
  }

  /** Reads until the bytes either match or diverge from the HTTP/2 preface, then pushes them back onto the socket. */
  #sniff(socket: Socket): void {
    let seen: Buffer = Buffer.alloc(0);
    const timer = setTimeout(() => socket.destroy(), this.#limits.firstBytesTimeoutMs);
    const settle = (): void => {
      clearTimeout(timer);
      socket.off('data', onData);
      socket.off('close', settle);
    };
    const onData = (chunk: Buffer): void => {
      seen = seen.length === 0 ? chunk : Buffer.concat([seen, chunk]);
      const compared = Math.min(seen.length, CLIENT_PREFACE.length);
      const isHttp2 = seen.compare(CLIENT_PREFACE, 0, compared, 0, compared) === 0;
      if (isHttp2 && compared < CLIENT_PREFACE.length) return;
      settle();
      socket.pause();
      socket.unshift(seen);
      if (isHttp2) this.#startHttp2(socket);
      else this.#options.onHttp1(socket);
      socket.resume();
    };
    socket.on('data', onData);
    socket.on('close', settle);
  }

  #startHttp2(socket: Socket): void {
    const connection = new Http2Connection(socket, this.#options.http2);
    this.#http2Connections.add(connection);
    connection.onClose = (end) => {
      this.#http2Connections.delete(connection);
      this.#options.onEnd?.(connection.remote, end);
    };
    if (this.#closePromise !== undefined) connection.shutdown();
  }
}

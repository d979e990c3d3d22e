/**
 * One port for HTTP/2 and HTTP/1.1, with or without TLS. ALPN or the first bytes determine the protocol of a
 * connection, which is then passed to an {@link Http2Connection} or to `onHttp1`.
 */

import { type AddressInfo, createServer as createNetServer, type Server, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { ignoreCommonName } from '../../../lib/grpc/http2/common-name.ts';
import { type ConnectionEnd, Http2Connection, type Http2Options } from '../../../lib/grpc/http2/connection.ts';
import { CLIENT_PREFACE } from '../../../lib/grpc/http2/frames.ts';
import type { Refusal } from '../tls/refusals.ts';
import type { Tls } from '../tls/tls.ts';
import { createTlsServer } from '../tls/tls-server.ts';
import { HandshakeQueue, type RequestBacklog } from './handshake-queue.ts';

export interface ListenerLimits {
  /** Open sockets of any kind; further ones are closed as soon as they are accepted. */
  readonly connectionsMax: number;
  /**
   * From accepting the connection (with TLS: from the end of the handshake) to the bytes that determine the protocol.
   */
  readonly firstBytesTimeoutMs: number;
  readonly tlsHandshakeTimeoutMs: number;
  /**
   * Concurrent TLS handshakes. At the limit, a new one replaces the oldest if that has lasted `tlsHandshakePatienceMs`,
   * and is dropped otherwise.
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

export interface ListenerOptions {
  /** If set, the port accepts TLS only. The listener selects the protocol by ALPN. */
  readonly tls?: Tls | undefined;
  /** With TLS: called when a client is refused. */
  readonly onRefused?: (refusal: Refusal) => void;
  /** With TLS: handshakes wait behind these requests. */
  readonly requests?: RequestBacklog;
  readonly http2: Http2Options;
  /** Called for each HTTP/1.1 connection, with all of its bytes unread: for `httpServer.emit('connection', socket)`. */
  readonly onHttp1: (socket: Duplex) => void;
  readonly limits?: Partial<ListenerLimits>;
  /** Called when an HTTP/2 connection has ended. */
  readonly onEnd?: (remote: string, end: ConnectionEnd) => void;
}

export interface Listener {
  /**
   * Accepts the connections. A server that does not listen itself takes connections accepted elsewhere, as 'connection'
   * events.
   */
  readonly server: Server;
  /** Resolves once connections are accepted; rejects with the system's error, such as EADDRINUSE. */
  listen(port: number, host: string): Promise<AddressInfo>;
  /**
   * Stops accepting, sends GOAWAY on every HTTP/2 connection, and waits for open streams to end and for the owner of
   * the HTTP/1.1 sockets to close them. Destroys what is left after `closeGraceMs`.
   */
  close(): Promise<void>;
  /** Stops accepting and destroys every socket. A call of `close`, earlier or later, still resolves. */
  destroy(): void;
  /** Number of open sockets. */
  readonly connections: number;
  /** Bytes transferred on all sockets so far, including closed ones. */
  readonly bytes: { readonly received: number; readonly sent: number };
}

export function createListener(options: ListenerOptions): Listener {
  return new PortListener(options);
}

class PortListener implements Listener {
  readonly #options: ListenerOptions;
  readonly #limits: ListenerLimits;
  readonly server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #http2 = new Set<Http2Connection>();
  #closing: Promise<void> | undefined;
  /** Bytes transferred on sockets that are closed. */
  #receivedBytes = 0;
  #sentBytes = 0;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#limits = { ...LISTENER_DEFAULTS, ...options.limits };
    if (options.tls === undefined) {
      this.server = createNetServer({ noDelay: true }, (socket) => this.#sniff(socket));
    } else {
      const { tls, onRefused = () => {} } = options;
      const secure = createTlsServer({
        tls,
        limits: {
          handshakeTimeoutMs: this.#limits.tlsHandshakeTimeoutMs,
          handshakesMax: this.#limits.tlsHandshakesMax,
          handshakePatienceMs: this.#limits.tlsHandshakePatienceMs,
        },
        alpnProtocols: ['h2', 'http/1.1'],
        onSecure: (socket) => {
          if (!tls.policy.nameIsUser) ignoreCommonName(socket);
          this.#secured(socket);
        },
        onRefused,
      });
      const handshakes = new HandshakeQueue((socket) => secure.emit('connection', socket), options.requests);
      this.server = createNetServer({ noDelay: true }, (socket) =>
        handshakes.add(socket, this.#limits.tlsHandshakeTimeoutMs),
      );
      this.server.once('close', () => secure.close());
    }
    // The raw sockets: with TLS they exist before the handshake ends, and even if it fails.
    this.server.prependListener('connection', (socket: Socket) => this.#accepted(socket));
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
      // Stays, because a connection that cannot be accepted (too many open files) must not end the process.
      this.server.on('error', reject);
      this.server.listen(port, host, () => resolve(this.server.address() as AddressInfo));
    });
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.server.close(() => resolve()));
    for (const connection of this.#http2) connection.shutdown();
    const grace = setTimeout(() => this.destroy(), this.#limits.closeGraceMs);
    await closed;
    for (const socket of this.#sockets) await new Promise((resolve) => socket.once('close', resolve));
    clearTimeout(grace);
  }

  destroy(): void {
    this.server.close();
    for (const connection of this.#http2) connection.destroy();
    for (const socket of this.#sockets) socket.destroy();
  }

  #accepted(socket: Socket): void {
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
    // Until an owner adds its listener, an error here (such as a reset while sniffing) would end the process.
    socket.on('error', () => socket.destroy());
  }

  #secured(socket: TLSSocket): void {
    if (socket.alpnProtocol === 'h2') this.#startHttp2(socket);
    else if (socket.alpnProtocol === 'http/1.1') this.#options.onHttp1(socket);
    else this.#sniff(socket);
  }

  /** Reads until the bytes either match HTTP/2's preface or differ from it, and puts them back. */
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
    this.#http2.add(connection);
    connection.onClose = (end) => {
      this.#http2.delete(connection);
      this.#options.onEnd?.(connection.remote, end);
    };
    if (this.#closing !== undefined) connection.shutdown();
  }
}

/**
 * A TLS server that only hands off authorized connections. It limits the duration and number of handshakes, checks the
 * client certificate after each handshake, and picks up new credentials immediately.
 */
import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { checkPeerAddress } from './address-check.ts';
import { checkClientCertificate, readClientCertificate } from './certificate-check.ts';
import type { ConnectionRejection } from './rejection-log.ts';
import { REVOKED_REASON } from './revoked-names.ts';
import type { Tls } from './tls.ts';

export interface HandshakeLimits {
  /** Measured from accepting the connection to completing the handshake. */
  readonly handshakeTimeoutMs: number;
  /**
   * Maximum number of concurrent handshakes. At the limit, a new handshake evicts the oldest if that has run for
   * `handshakePatienceMs`. Otherwise the new handshake is dropped.
   */
  readonly handshakesMax: number;
  readonly handshakePatienceMs: number;
}

export interface TlsServerOptions {
  readonly tls: Tls;
  readonly limits: HandshakeLimits;
  /** In order of preference. If omitted, ALPN is disabled. */
  readonly alpnProtocols?: string[];
  /** Called after the handshake if the client may connect. */
  readonly onSecure: (socket: TLSSocket) => void;
  readonly onRejected: (refusal: ConnectionRejection) => void;
}

/** Creates the server without starting to listen. Throws Node's error if the certificate is unusable. */
export function createTlsServer(options: TlsServerOptions): Server {
  const { tls, limits, alpnProtocols } = options;
  const handshakes = new HandshakeTracker(limits);
  const server = createServer(
    {
      ...tls.serverOptions(),
      ...(alpnProtocols === undefined ? {} : { ALPNProtocols: alpnProtocols }),
      handshakeTimeout: limits.handshakeTimeoutMs,
      noDelay: true,
    },
    (socket) => {
      // Without a listener, any later error (such as a reset) would crash the process.
      socket.on('error', () => socket.destroy());
      checkClient(socket, options, () => handshakes.finish(socket));
    },
  );
  // This event delivers raw sockets, before the handshake starts.
  server.prependListener('connection', (socket: Socket) => {
    const remote = getRemoteAddress(socket);
    if (!handshakes.begin(socket)) options.onRejected({ remote, reason: 'too many concurrent TLS handshakes' });
  });
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket) => {
    options.onRejected({ remote: getRemoteAddress(socket), ...describeHandshakeError(error, limits, tls) });
    socket.destroy();
  });
  const stop = tls.onReplace(() => server.setSecureContext(tls.serverOptions()));
  server.once('close', stop);
  return server;
}

function checkClient(socket: TLSSocket, { tls, onSecure, onRejected }: TlsServerOptions, onDone: () => void): void {
  // Read now, because a destroyed socket has no address.
  const remote = getRemoteAddress(socket);
  const certificate = readClientCertificate(socket, tls);
  // Only the description is kept for the life of the connection, because the certificate is much larger.
  const reject = createRejecter(socket, { remote, ...describeCertificate(certificate) }, onRejected);
  const rejectRevoked = reject.bind(undefined, REVOKED_REASON);
  const settle = (reason: string | undefined): void => {
    onDone();
    if (reason !== undefined) reject(reason);
    else if (certificate !== undefined && tls.revokedNames?.admit(socket, certificate, rejectRevoked) === false)
      rejectRevoked();
    else if (!socket.destroyed) onSecure(socket);
  };
  const reason = checkClientCertificate(socket, certificate, tls);
  if (reason !== undefined || !tls.policy.checkAddress || certificate === undefined) settle(reason);
  else void checkPeerAddress(remote, certificate).then(settle);
}

function createRejecter(
  socket: TLSSocket,
  client: Omit<ConnectionRejection, 'reason'>,
  onRejected: TlsServerOptions['onRejected'],
): (reason: string) => void {
  return (reason) => {
    const { remote, ...names } = client;
    onRejected({ remote, reason, ...names });
    socket.destroy();
  };
}

function describeCertificate(
  certificate: Partial<ReturnType<TLSSocket['getPeerCertificate']>> | undefined,
): Partial<ConnectionRejection> {
  const { subject, issuer } = certificate ?? {};
  return {
    ...(subject && { subject: formatDistinguishedName(subject) }),
    ...(issuer && { issuer: formatDistinguishedName(issuer) }),
  };
}

function formatDistinguishedName(name: object): string {
  return Object.entries(name)
    .map(([type, value]) => `${type}=${String(value)}`)
    .join(', ');
}

function getRemoteAddress(socket: Socket): string {
  return socket.remoteAddress ?? 'unknown';
}

/** Describes an OpenSSL or Node error code for a failed handshake. */
function describeHandshakeError(
  error: NodeJS.ErrnoException,
  limits: HandshakeLimits,
  tls: Tls,
): Pick<ConnectionRejection, 'reason' | 'harmless'> {
  // OpenSSL 3.2 renamed the SSLv3 alerts.
  const code = error.code?.replace('SSL/TLS_ALERT', 'SSLV3_ALERT');
  switch (code) {
    case 'ECONNRESET':
    case 'EPIPE':
      return { reason: 'the client disconnected during the handshake', harmless: true };
    case 'ERR_TLS_HANDSHAKE_TIMEOUT':
      return { reason: `the TLS handshake took longer than ${limits.handshakeTimeoutMs} ms` };
    case 'ERR_SSL_HTTP_REQUEST':
    case 'ERR_SSL_WRONG_VERSION_NUMBER':
      return { reason: 'the client is not using TLS: it must connect with an https:// URL' };
    case 'ERR_SSL_UNSUPPORTED_PROTOCOL':
      return { reason: 'the client supports none of the allowed TLS versions (--tls-min-version, --tls-max-version)' };
    case 'ERR_SSL_NO_SHARED_CIPHER':
      return { reason: 'the client supports none of the allowed cipher suites (--cipher-suites)' };
    case 'ERR_SSL_TLSV1_ALERT_UNKNOWN_CA':
      return { reason: "the client does not trust the CA that signed this member's certificate" };
    // Go clients send this alert for every kind of certificate problem.
    case 'ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE':
    case 'ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED':
      return { reason: `the client rejected this member's certificate: ${diagnoseCertificate(tls, code)}` };
    default:
      return { reason: `the TLS handshake failed: ${(error as { reason?: string }).reason ?? error.message}` };
  }
}

function diagnoseCertificate({ credentials: { own } }: Tls, code: string): string {
  const { validFrom, validTo } = own === undefined ? {} : new X509Certificate(own.cert);
  if (validTo !== undefined && Date.parse(validTo) < Date.now()) {
    return `it expired on ${validTo}. Replace the certificate file; no restart is needed`;
  }
  if (validFrom !== undefined && Date.parse(validFrom) > Date.now()) return `it is not valid before ${validFrom}`;
  return code === 'ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED'
    ? 'the CA certificate has expired, or the clocks are out of sync'
    : 'its CA is not trusted, or it is not valid for the requested host';
}

/**
 * Tracks handshakes in progress, oldest first. They are keyed by remote address, which a TLS socket shares with its
 * underlying raw socket.
 */
class HandshakeTracker {
  readonly #limits: HandshakeLimits;
  readonly #pendingHandshakes = new Map<string, { socket: Socket; startedMs: number }>();

  constructor(limits: HandshakeLimits) {
    this.#limits = limits;
  }

  /** Returns false and closes `socket` if too many handshakes are in progress. */
  begin(socket: Socket): boolean {
    if (socket.destroyed) return true;
    const nowMs = performance.now();
    if (this.#pendingHandshakes.size >= this.#limits.handshakesMax) {
      const [key, oldest] = this.#pendingHandshakes.entries().next().value!;
      if (nowMs - oldest.startedMs < this.#limits.handshakePatienceMs) {
        socket.destroy();
        return false;
      }
      this.#pendingHandshakes.delete(key);
      oldest.socket.destroy();
    }
    const key = toSocketKey(socket);
    const handshake = { socket, startedMs: nowMs };
    this.#pendingHandshakes.set(key, handshake);
    socket.once('close', () => {
      if (this.#pendingHandshakes.get(key) === handshake) this.#pendingHandshakes.delete(key);
    });
    return true;
  }

  finish(socket: TLSSocket): void {
    this.#pendingHandshakes.delete(toSocketKey(socket));
  }
}

function toSocketKey(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort}`;
}

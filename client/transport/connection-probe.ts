/**
 * Diagnoses a connection failure when gRPC gives no reason. Reconnects, sends only the HTTP/2 preface, and inspects the
 * server's reaction. Never sends a request or a token.
 */
import { X509Certificate } from 'node:crypto';
import net from 'node:net';
import tls from 'node:tls';
import { buildTlsOptions } from '../../lib/tls/pem.ts';
import { allowsPurpose } from '../../lib/tls/trust-anchors.ts';
import { type Address, toSocketAddress } from './address.ts';
import { buildTlsConnectOptions, type ManagedTlsOptions, type TlsOptions } from './tls.ts';

/** The client connection preface with an empty SETTINGS frame (RFC 9113, 3.4). */
const CLIENT_PREFACE = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);
const TLS_ALERT = 0x15;
const SETTINGS_FRAME = 4;

export const TLS_REQUIRED = 'the server expects TLS on this port, but the client connected without TLS';
export const TLS_NOT_ENABLED = 'the server does not use TLS on this port';
export const CLIENT_CERT_REQUIRED = 'the server requires a client certificate';
export const CLIENT_CERT_REJECTED = 'the server rejected the client certificate';
export const UNTRUSTED_SERVER = 'the server certificate is not trusted';
export const HOSTNAME_MISMATCH = 'the server certificate does not match the host';

interface ProbeResult {
  /** Whether the TCP connection and the TLS handshake, if any, are complete. */
  connected: boolean;
  /** The first bytes received; empty if there were none. */
  answer: Buffer;
  /** The error that closed the connection. Absent if the server responded or closed the connection cleanly. */
  error?: NodeJS.ErrnoException;
  timedOut?: true;
}

/**
 * Returns the reason as a sentence without a trailing period. Finishes by `deadline` (epoch ms), but allows at least
 * 100 ms.
 */
export async function diagnoseConnectionFailure(
  address: Address,
  options: TlsOptions,
  deadline: number,
): Promise<string> {
  const remainingMs = () => Math.max(deadline - Date.now(), 100);
  return address.secure ? probeTls(address, options, remainingMs) : probePlaintext(address, remainingMs);
}

async function probePlaintext(address: Address, remainingMs: () => number): Promise<string> {
  const { connected, answer, error, timedOut } = await sendPreface(
    net.connect(toSocketAddress(address)),
    'connect',
    remainingMs(),
  );
  if (timedOut) return 'no response';
  if (answer.length === 0) {
    if (!connected) return error?.message ?? 'the server closed the connection';
    // Some TLS servers close the connection cleanly when a client does not start a handshake.
    const secure = tls.connect({ ...toSocketAddress(address), rejectUnauthorized: false, ALPNProtocols: ['h2'] });
    const handshake = await sendPreface(secure, 'secureConnect', remainingMs());
    const isTls = handshake.connected || /SSL alert/.test(handshake.error?.message ?? '');
    return isTls ? TLS_REQUIRED : 'the server closed the connection';
  }
  if (answer[0] === TLS_ALERT || /HTTP request to an HTTPS server/i.test(answer.toString('latin1')))
    return TLS_REQUIRED;
  return isHttp2(answer)
    ? 'the connection failed, but the server is now responding'
    : 'the server does not support HTTP/2 on this port';
}

async function probeTls(address: Address, options: ManagedTlsOptions, remainingMs: () => number): Promise<string> {
  const socket = tls.connect({
    ...toSocketAddress(address),
    ...buildTlsConnectOptions(address.host, options),
    ALPNProtocols: ['h2'],
  });
  const { connected, answer, error, timedOut } = await sendPreface(socket, 'secureConnect', remainingMs());
  if (answer.length > 0)
    return isHttp2(answer)
      ? 'the connection failed, but the server is now responding'
      : 'the server does not support HTTP/2 on this port';
  if (timedOut) return 'no response';
  const { code = '', message = '' } = error ?? {};
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return `${HOSTNAME_MISMATCH}: ${(error as { reason?: string }).reason ?? message}`.replace(/[ :.]+$/, '');
  }
  const alert = /alert ([a-z ]+)/i.exec(message)?.[1];
  // In TLS 1.3, the server checks the client's certificate after the client has finished its handshake.
  if (connected || /certificate|unknown ca/.test(alert ?? ''))
    return describeCertificateRejection(buildTlsOptions(options), alert);
  if (/SSL routines.*(?:wrong version number|packet length|unexpected message)/.test(message)) return TLS_NOT_ENABLED;
  if (alert !== undefined) return `the server aborted the TLS handshake: ${alert}`;
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') {
    return `${UNTRUSTED_SERVER}: ${message} (${await describeValidity(address, options, remainingMs())})`;
  }
  if (/^(?:DEPTH_|SELF_|UNABLE_)/.test(code) && options.unknownCaRemedy !== undefined) {
    return `${UNTRUSTED_SERVER}: ${message}; ${options.unknownCaRemedy}`;
  }
  if (/^(?:CERT_|DEPTH_|SELF_|UNABLE_|INVALID_CA|PATH_|CRL_|ERR_TLS_)/.test(code)) {
    return `${UNTRUSTED_SERVER}: ${message}`;
  }
  if (error !== undefined && !/disconnected before secure|ECONNRESET/.test(message)) return takeFirstLine(message);
  // Some plaintext servers close the connection cleanly when a client starts a TLS handshake.
  const plain = await sendPreface(net.connect(toSocketAddress(address)), 'connect', remainingMs());
  return isHttp2(plain.answer) ? TLS_NOT_ENABLED : 'the server closed the connection during the TLS handshake';
}

/** Reconnects, because a failed handshake reveals no certificate. The unverified server gets no client certificate. */
async function describeValidity(address: Address, options: TlsOptions, timeoutMs: number): Promise<string> {
  const { ca } = buildTlsOptions(options);
  const { servername } = buildTlsConnectOptions(address.host, options);
  const socket = tls.connect({
    ...toSocketAddress(address),
    ca,
    servername,
    rejectUnauthorized: false,
    ALPNProtocols: ['h2'],
  });
  const chain = new Set<tls.DetailedPeerCertificate>();
  socket.once('secureConnect', () => {
    // A root is its own issuer.
    for (let each = socket.getPeerCertificate(true); each && !chain.has(each); each = each.issuerCertificate)
      chain.add(each);
  });
  await sendPreface(socket, 'secureConnect', timeoutMs);
  const now = new Date();
  const invalid = [...chain].find(({ valid_from, valid_to }) => now < new Date(valid_from) || now > new Date(valid_to));
  const validity = invalid === undefined ? '' : `it is valid from ${invalid.valid_from} to ${invalid.valid_to}; `;
  // Only the date, because callers log each distinct reason.
  return `${validity}check this host's clock, which says ${now.toISOString().slice(0, 10)}`;
}

function describeCertificateRejection({ cert }: TlsOptions, alert: string | undefined): string {
  if (cert === undefined) return CLIENT_CERT_REQUIRED;
  try {
    const certificate = new X509Certificate(Buffer.from(cert as string));
    const { validTo, validFrom, subject, issuer } = certificate;
    if (Date.parse(validTo) < Date.now()) return `${CLIENT_CERT_REJECTED}: it expired on ${validTo}`;
    if (Date.parse(validFrom) > Date.now()) return `${CLIENT_CERT_REJECTED}: it is not valid until ${validFrom}`;
    if (!allowsPurpose(certificate, 'client')) {
      return `${CLIENT_CERT_REJECTED}: its extended key usage does not allow client authentication`;
    }
    const names = `${joinLines(subject)}, issued by ${joinLines(issuer)}`;
    return `${CLIENT_CERT_REJECTED} (${names})${alert === undefined ? '' : `: ${alert}`}`;
  } catch {
    return CLIENT_CERT_REJECTED;
  }
}

const joinLines = (name: string | undefined): string => (name ?? '').replaceAll('\n', ', ');
const takeFirstLine = (text: string): string => text.trim().split('\n')[0]!;

function isHttp2(response: Buffer): boolean {
  return response.length >= 4 && response[3] === SETTINGS_FRAME && response[0] === 0;
}

/** Sends the preface once `ready` fires, and waits for the first data, error or close event. */
function sendPreface(socket: net.Socket, ready: 'connect' | 'secureConnect', timeoutMs: number): Promise<ProbeResult> {
  return new Promise((resolve) => {
    let connected = false;
    const end = (outcome: Partial<ProbeResult>) => {
      clearTimeout(timer);
      socket.destroy();
      resolve({ connected, answer: Buffer.alloc(0), ...outcome });
    };
    const timer = setTimeout(() => end({ timedOut: true }), timeoutMs);
    socket.once(ready, () => {
      connected = true;
      socket.write(CLIENT_PREFACE);
    });
    socket.once('data', (response: Buffer) => end({ answer: response }));
    socket.on('error', (error) => end({ error }));
    socket.once('close', () => end({}));
  });
}

/**
 * Diagnoses a connection failure when gRPC gives no reason. Reconnects, sends only the HTTP/2 preface, and inspects the
 * server's reaction. Never sends a request or a token.
 */
import { X509Certificate } from 'node:crypto';
import net from 'node:net';
import tls from 'node:tls';
import { pemOptions } from '../../lib/host/pem.ts';
import { allowsPurpose } from '../../lib/host/trust-anchors.ts';
import { type Address, socketAddress } from './address.ts';
import { connectionOptions, type TlsOptions } from './tls.ts';

/** The client connection preface with an empty SETTINGS frame (RFC 9113, 3.4). */
const GREETING = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);
const TLS_ALERT = 0x15;
const SETTINGS_FRAME = 4;

export const SPEAKS_TLS = 'the server expects TLS on this port, but the client connected without TLS';
export const SPEAKS_NO_TLS = 'the server does not use TLS on this port';
export const WANTS_CERTIFICATE = 'the server requires a client certificate';
export const REFUSES_CERTIFICATE = 'the server rejected the client certificate';
export const UNTRUSTED_SERVER = 'the server certificate is not trusted';
export const OTHER_NAME = 'the server certificate does not match the host';

interface Outcome {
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
export async function whyNotConnected(address: Address, options: TlsOptions, deadline: number): Promise<string> {
  const left = () => Math.max(deadline - Date.now(), 100);
  return address.secure ? withTls(address, options, left) : withoutTls(address, left);
}

async function withoutTls(address: Address, left: () => number): Promise<string> {
  const { connected, answer, error, timedOut } = await greet(net.connect(socketAddress(address)), 'connect', left());
  if (timedOut) return 'no response';
  if (answer.length === 0) {
    if (!connected) return error?.message ?? 'the server closed the connection';
    // Some TLS servers close the connection cleanly when a client does not start a handshake.
    const secure = tls.connect({ ...socketAddress(address), rejectUnauthorized: false, ALPNProtocols: ['h2'] });
    const shaken = await greet(secure, 'secureConnect', left());
    const isTls = shaken.connected || /SSL alert/.test(shaken.error?.message ?? '');
    return isTls ? SPEAKS_TLS : 'the server closed the connection';
  }
  if (answer[0] === TLS_ALERT || /HTTP request to an HTTPS server/i.test(answer.toString('latin1'))) return SPEAKS_TLS;
  return isHttp2(answer)
    ? 'the connection failed, but the server is now responding'
    : 'the server does not support HTTP/2 on this port';
}

async function withTls(address: Address, options: TlsOptions, left: () => number): Promise<string> {
  const socket = tls.connect({
    ...socketAddress(address),
    ...connectionOptions(address.host, options),
    ALPNProtocols: ['h2'],
  });
  const { connected, answer, error, timedOut } = await greet(socket, 'secureConnect', left());
  if (answer.length > 0)
    return isHttp2(answer)
      ? 'the connection failed, but the server is now responding'
      : 'the server does not support HTTP/2 on this port';
  if (timedOut) return 'no response';
  const { code = '', message = '' } = error ?? {};
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return `${OTHER_NAME}: ${(error as { reason?: string }).reason ?? message}`.replace(/[ :.]+$/, '');
  }
  const alert = /alert ([a-z ]+)/i.exec(message)?.[1];
  // In TLS 1.3, the server checks the client's certificate after the client has finished its handshake.
  if (connected || /certificate|unknown ca/.test(alert ?? '')) return refusal(pemOptions(options), alert);
  if (/SSL routines.*(?:wrong version number|packet length|unexpected message)/.test(message)) return SPEAKS_NO_TLS;
  if (alert !== undefined) return `the server aborted the TLS handshake: ${alert}`;
  if (/^(?:CERT_|DEPTH_|SELF_|UNABLE_|INVALID_CA|PATH_|CRL_|ERR_TLS_)/.test(code)) {
    return `${UNTRUSTED_SERVER}: ${message}`;
  }
  if (error !== undefined && !/disconnected before secure|ECONNRESET/.test(message)) return firstLine(message);
  // Some plaintext servers close the connection cleanly when a client starts a TLS handshake.
  const plain = await greet(net.connect(socketAddress(address)), 'connect', left());
  return isHttp2(plain.answer) ? SPEAKS_NO_TLS : 'the server closed the connection during the TLS handshake';
}

function refusal({ cert }: TlsOptions, alert: string | undefined): string {
  if (cert === undefined) return WANTS_CERTIFICATE;
  try {
    const certificate = new X509Certificate(Buffer.from(cert as string));
    const { validTo, validFrom, subject, issuer } = certificate;
    if (Date.parse(validTo) < Date.now()) return `${REFUSES_CERTIFICATE}: it expired on ${validTo}`;
    if (Date.parse(validFrom) > Date.now()) return `${REFUSES_CERTIFICATE}: it is not valid until ${validFrom}`;
    if (!allowsPurpose(certificate, 'client')) {
      return `${REFUSES_CERTIFICATE}: its extended key usage does not allow client authentication`;
    }
    const names = `${oneLine(subject)}, issued by ${oneLine(issuer)}`;
    return `${REFUSES_CERTIFICATE} (${names})${alert === undefined ? '' : `: ${alert}`}`;
  } catch {
    return REFUSES_CERTIFICATE;
  }
}

const oneLine = (name: string | undefined): string => (name ?? '').replaceAll('\n', ', ');
const firstLine = (text: string): string => text.trim().split('\n')[0]!;

function isHttp2(answer: Buffer): boolean {
  return answer.length >= 4 && answer[3] === SETTINGS_FRAME && answer[0] === 0;
}

/** Sends the preface once `ready` fires, and waits for the first data, error or close event. */
function greet(socket: net.Socket, ready: 'connect' | 'secureConnect', limitMs: number): Promise<Outcome> {
  return new Promise((resolve) => {
    let connected = false;
    const end = (outcome: Partial<Outcome>) => {
      clearTimeout(timer);
      socket.destroy();
      resolve({ connected, answer: Buffer.alloc(0), ...outcome });
    };
    const timer = setTimeout(() => end({ timedOut: true }), limitMs);
    socket.once(ready, () => {
      connected = true;
      socket.write(GREETING);
    });
    socket.once('data', (answer: Buffer) => end({ answer }));
    socket.on('error', (error) => end({ error }));
    socket.once('close', () => end({}));
  });
}

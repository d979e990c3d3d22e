/**
 * A single attempt to connect to a member: TCP, TLS and the WebSocket handshake. Produces a connection or a failure
 * reason. Retries are handled in peer-link.ts.
 */
import type { IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { WebSocket } from 'ws';
import type { Identity } from '../../config/identity.ts';
import { isSecureUrl, resolveRequestTarget } from '../../config/socket-address.ts';
import { dialOptions, type Tls } from '../../transport/tls/tls.ts';
import {
  buildHandshakeHeaders,
  type ExclusionReason,
  formatRejection,
  HANDOVER_HEADER,
  type HandshakeInfo,
  LANE_PATHS,
  type Lane,
  parseExclusionReason,
} from './handshake.ts';
import type { PeerLimits } from './limits.ts';

interface DialTarget {
  readonly url: string;
  readonly lane: Lane;
  readonly to: bigint;
  readonly handshakeInfo: HandshakeInfo;
}

export interface DialedConnection {
  readonly socket: WebSocket;
  /** The underlying socket. */
  readonly raw: Socket;
  /** The tickets that the member has handed over (tickets.ts). */
  readonly handover: string | undefined;
}

export interface DialFailure {
  readonly text: string;
  /** Set if the peer reports that this member must stop. */
  readonly exclusionReason: ExclusionReason | undefined;
}

/** The dialed member sends only pongs and a close frame. */
const INCOMING_BYTES_MAX = 1024;

/**
 * Masking protects proxies from bytes chosen by browser scripts (RFC 6455 section 10.3), which is not a threat between
 * members. In JavaScript it costs 12 ns per byte across both ends, ten times more than everything else. A zero key
 * leaves the data unchanged.
 */
function generateZeroMask(mask: Buffer): void {
  mask.fill(0);
}

/**
 * Calls `done` once, asynchronously, with an open connection or a failure reason. The returned function cancels the
 * attempt, after which `done` is not called. An error on the open connection closes it and emits 'close'.
 */
export function dial(
  target: DialTarget,
  identity: Identity,
  tls: Tls | undefined,
  limits: PeerLimits,
  done: (result: DialedConnection | DialFailure) => void,
): () => void {
  let settled = false;
  const settle = (result: DialedConnection | DialFailure): void => {
    if (settled) return;
    settled = true;
    clearTimeout(timer);
    done(result);
  };
  let socket: WebSocket | undefined;
  const fail = (text: string, verdict?: ExclusionReason): void => {
    settle({ text, exclusionReason: verdict });
    socket?.terminate();
  };
  const timer = setTimeout(() => fail(`no response within ${limits.dialTimeoutMs} ms`), limits.dialTimeoutMs);
  const cancel = (): void => {
    settled = true;
    clearTimeout(timer);
    socket?.terminate();
  };
  try {
    const { url, socketPath } = resolveRequestTarget(target.url, LANE_PATHS[target.lane]);
    const secure = isSecureUrl(target.url) ? dialOptions(tls) : undefined;
    socket = new WebSocket(url, {
      headers: buildHandshakeHeaders(identity, target.to, target.handshakeInfo),
      perMessageDeflate: false,
      maxPayload: INCOMING_BYTES_MAX,
      generateMask: generateZeroMask,
      ...secure,
      ...(socketPath === undefined ? {} : { createConnection: () => connectUnixSocket(socketPath, secure) }),
    });
  } catch (error) {
    // The URL or the certificate is invalid.
    const { message } = error as Error;
    queueMicrotask(() => fail(message));
    return cancel;
  }
  socket.on('error', (error) => fail(describeDialError(error)));
  socket.once('upgrade', ({ socket: raw, headers }) =>
    socket!.once('open', () => settle({ socket: socket!, raw, handover: headers[HANDOVER_HEADER]?.toString() })),
  );
  socket.once('unexpected-response', (_request, response: IncomingMessage) => {
    const { statusCode, headers } = response;
    readText(response, limits.refusalBytesMax, (text) => {
      const verdict = parseExclusionReason(statusCode, headers, identity.memberId);
      fail(formatRejection(statusCode, text), verdict);
    });
  });
  return cancel;
}

const RENEW_CERT_HINT = "renew that member's --peer-cert-file; it is reloaded without a restart";

/** Suggested fixes for the OpenSSL errors that reject a peer's certificate. */
const REMEDIES: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: RENEW_CERT_HINT,
  CERT_NOT_YET_VALID: 'check the clocks on both hosts',
  CERT_REVOKED: RENEW_CERT_HINT,
  DEPTH_ZERO_SELF_SIGNED_CERT: 'add the issuing CA to --peer-trusted-ca-file',
  SELF_SIGNED_CERT_IN_CHAIN: 'add the issuing CA to --peer-trusted-ca-file',
  UNABLE_TO_GET_ISSUER_CERT: 'add the issuing CA to --peer-trusted-ca-file',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'add the issuing CA to --peer-trusted-ca-file',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'add the issuing CA to --peer-trusted-ca-file',
};

function describeDialError({ message, code = '' }: NodeJS.ErrnoException): string {
  const remedy = REMEDIES[code];
  return remedy === undefined ? message : `${message}: ${remedy}`;
}

/** If `secure` is set, connects with TLS and requires a certificate for localhost. */
function connectUnixSocket(path: string, secure: ConnectionOptions | undefined): Socket {
  return secure === undefined ? connect({ path }) : connectTls({ ...secure, path, servername: 'localhost' });
}

/** Reads up to `bytesMax` bytes of the body, subject to the dial timeout. */
function readText(response: IncomingMessage, bytesMax: number, done: (text: string) => void): void {
  let bytes: Buffer = Buffer.alloc(0);
  const finish = (): void => {
    response.removeAllListeners('data');
    done(bytes.toString('utf8', 0, bytesMax));
  };
  response.on('data', (chunk: Buffer) => {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.length >= bytesMax) finish();
  });
  response.on('error', () => {});
  response.once('close', finish);
}

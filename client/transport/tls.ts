/**
 * TLS settings for connections to an endpoint. Unless verification is disabled, the server certificate must be signed
 * by one of the given CAs or, by default, a system CA.
 */

import { isIP } from 'node:net';
import nodeTls, {
  type ConnectionOptions,
  checkServerIdentity,
  createSecureContext,
  type SecureContext,
} from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { buildTlsOptions, checkPem, type Pem } from '../../lib/host/pem.ts';

/** The certificates and verification settings for encrypted connections. */
export interface TlsOptions extends Pem {
  /** Accepts any certificate. For testing only, because it offers no protection against impersonation. */
  insecureSkipVerify?: boolean;
}

/** For settings whose CAs the user did not supply, so the remedy for an unknown CA is not obvious. */
export interface ManagedTlsOptions extends TlsOptions {
  readonly unknownCaRemedy?: string;
}

type Verification = Pick<ConnectionOptions, 'rejectUnauthorized' | 'checkServerIdentity'>;

/**
 * With older OpenSSL versions, a handshake that starts with P-256 costs both sides less than half as much, which
 * determines how quickly a fleet reconnects. From 3.5 on, the default is a post-quantum group and is left unchanged.
 */
function chooseKeyExchange(): string {
  if (nodeTls.DEFAULT_ECDH_CURVE !== 'auto' || !/^3\.[0-4]\./.test(process.versions.openssl))
    return nodeTls.DEFAULT_ECDH_CURVE;
  return 'P-256:X25519:P-384:P-521:X448:ffdhe2048:ffdhe3072:ffdhe4096:ffdhe6144:ffdhe8192';
}

const contexts = new WeakMap<TlsOptions, { readonly pem: Pem; readonly context: SecureContext }>();

/**
 * Throws if the certificates are invalid. They are reparsed only when they change, because parsing would otherwise
 * dominate the cost of each reconnect attempt.
 */
export function loadSecureContext(tls: TlsOptions, pem = buildTlsOptions(tls)): SecureContext {
  const cached = contexts.get(tls);
  if (cached !== undefined && isDeepStrictEqual(cached.pem, pem)) return cached.context;
  checkPem(pem);
  const context = createSecureContext({ ...pem, ecdhCurve: chooseKeyExchange() });
  contexts.set(tls, { pem, context });
  return context;
}

/** Builds the node:tls options for a new connection to `host`. An IPv6 address includes its brackets. */
export function buildTlsConnectOptions(host: string, tls: TlsOptions): ConnectionOptions {
  const pem = buildTlsOptions(tls);
  return {
    // An HTTPS agent uses these fields to key its connection pool.
    ...pem,
    secureContext: loadSecureContext(tls, pem),
    ...buildVerificationOptions(host, tls),
    // RFC 6066 does not allow an IP address as the server name.
    ...(parseIpAddress(host) === undefined && { servername: host }),
  };
}

function buildVerificationOptions(host: string, tls: TlsOptions): Verification {
  if (tls.insecureSkipVerify) return { rejectUnauthorized: false, checkServerIdentity: () => undefined };
  const address = parseIpAddress(host);
  if (address === undefined) return {};
  // The certificate must be valid for the address, not for the name that was sent.
  return { checkServerIdentity: (_name, cert) => checkServerIdentity(address, cert) };
}

/**
 * Returns `host` as an IP address, or undefined if it is not one. The zone is dropped because it is local to this host,
 * so no certificate includes it.
 */
function parseIpAddress(host: string): string | undefined {
  const address = host.replace(/^\[([^%]*)(?:%.*)?\]$/, '$1');
  return isIP(address) === 0 ? undefined : address;
}

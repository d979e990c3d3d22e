/**
 * TLS settings for connections to an endpoint. Unless verification is disabled, the server certificate must be signed
 * by one of the given CAs or, by default, a system CA.
 */

import nodeTls, { type ConnectionOptions, createSecureContext, type SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { buildTlsOptions, checkPem, type Pem } from '../../lib/tls/pem.ts';
import { buildServerNameOptions } from '../../lib/tls/server-name.ts';

/** The certificates and verification settings for encrypted connections. */
export interface TlsOptions extends Pem {
  /** Accepts any certificate. For testing only, because it offers no protection against impersonation. */
  insecureSkipVerify?: boolean;
}

/** For settings whose CAs the user did not supply, so the remedy for an unknown CA is not obvious. */
export interface ManagedTlsOptions extends TlsOptions {
  readonly unknownCaRemedy?: string;
}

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
    ...buildServerNameOptions(host),
    ...(tls.insecureSkipVerify && { rejectUnauthorized: false, checkServerIdentity: () => undefined }),
  };
}

/**
 * TLS settings for connections to an endpoint. Unless verification is disabled, the server certificate must be signed
 * by one of the given CAs or, by default, a system CA.
 */

import { type ConnectionOptions, createSecureContext, type SecureContext } from 'node:tls';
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

const contexts = new WeakMap<TlsOptions, { readonly pem: Pem; readonly context: SecureContext }>();

/**
 * Throws if the certificates are invalid. They are reparsed only when they change, because parsing would otherwise
 * dominate the cost of each reconnect attempt.
 */
export function loadSecureContext(tls: TlsOptions, pem = buildTlsOptions(tls)): SecureContext {
  const cached = contexts.get(tls);
  if (cached !== undefined && isDeepStrictEqual(cached.pem, pem)) return cached.context;
  checkPem(pem);
  const context = createSecureContext(pem);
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

/**
 * TLS connections to an endpoint, and which certificate the server must have: one signed by the given authorities or
 * those of the system, unless verification is turned off.
 */

import { isIP } from 'node:net';
import nodeTls, {
  type ConnectionOptions,
  checkServerIdentity,
  createSecureContext,
  type SecureContext,
} from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { checkPem, type Pem, pemOptions } from '../../lib/host/pem.ts';

export interface TlsOptions extends Pem {
  /** Accepts any certificate. For tests only: it gives no protection against an impostor. */
  insecureSkipVerify?: boolean;
}

type Verification = Pick<ConnectionOptions, 'rejectUnauthorized' | 'checkServerIdentity'>;

/**
 * With older OpenSSL, a handshake that starts with P-256 costs both sides less than half, which decides how fast a fleet
 * reconnects. From 3.5, the default is a post-quantum group, and stays.
 */
function chooseKeyExchange(): string {
  if (nodeTls.DEFAULT_ECDH_CURVE !== 'auto' || !/^3\.[0-4]\./.test(process.versions.openssl))
    return nodeTls.DEFAULT_ECDH_CURVE;
  return 'P-256:X25519:P-384:P-521:X448:ffdhe2048:ffdhe3072:ffdhe4096:ffdhe6144:ffdhe8192';
}

const contexts = new WeakMap<TlsOptions, { readonly pem: Pem; readonly context: SecureContext }>();

/**
 * Throws if the certificates are invalid. They are parsed only when they have changed, because that would otherwise be
 * most of the cost of each attempt to reconnect.
 */
export function loadSecureContext(tls: TlsOptions, pem = pemOptions(tls)): SecureContext {
  const known = contexts.get(tls);
  if (known !== undefined && isDeepStrictEqual(known.pem, pem)) return known.context;
  checkPem(pem);
  const context = createSecureContext({ ...pem, ecdhCurve: chooseKeyExchange() });
  contexts.set(tls, { pem, context });
  return context;
}

/** The options of node:tls for a new connection to `host`. An IPv6 address includes its brackets. */
export function connectionOptions(host: string, tls: TlsOptions): ConnectionOptions {
  const pem = pemOptions(tls);
  return {
    // An HTTPS agent tells its connections apart by these.
    ...pem,
    secureContext: loadSecureContext(tls, pem),
    ...verification(host, tls),
    // RFC 6066 allows no address as a server name.
    ...(addressOf(host) === undefined && { servername: host }),
  };
}

function verification(host: string, tls: TlsOptions): Verification {
  if (tls.insecureSkipVerify) return { rejectUnauthorized: false, checkServerIdentity: () => undefined };
  const address = addressOf(host);
  if (address === undefined) return {};
  // The certificate must be valid for the address, not for the name that was sent.
  return { checkServerIdentity: (_name, cert) => checkServerIdentity(address, cert) };
}

/**
 * `host` as an IP address, or undefined. The zone is dropped: it has a meaning on this machine only, so no certificate
 * has it.
 */
function addressOf(host: string): string | undefined {
  const address = host.replace(/^\[([^%]*)(?:%.*)?\]$/, '$1');
  return isIP(address) === 0 ? undefined : address;
}

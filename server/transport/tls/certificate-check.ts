/**
 * Checks a certificate after the TLS handshake: its chain, revocation and allowed names. Returns a readable reason for
 * each rejection. OpenSSL has already verified the signatures.
 */
import { X509Certificate } from 'node:crypto';
import { checkServerIdentity, type DetailedPeerCertificate, type PeerCertificate, type TLSSocket } from 'node:tls';
import { allowsPurpose } from '../../../lib/tls/trust-anchors.ts';
import type { TlsVerifySettings } from './policy.ts';

/** Maximum chain depth checked for revocation. Real chains are shorter. */
const CHAIN_LENGTH_MAX = 16;

/**
 * Returns undefined if client certificates are not required. The full chain is only fetched for revocation checks,
 * because Node reparses every certificate in it.
 */
export function readClientCertificate(
  socket: TLSSocket,
  { policy, credentials }: TlsVerifySettings,
): PeerCertificate | undefined {
  return policy.demandCertificate ? socket.getPeerCertificate(credentials.revoked !== undefined) : undefined;
}

/** Returns the reason to reject a client after the handshake, or undefined if it may connect. */
export function checkClientCertificate(
  socket: TLSSocket,
  certificate: PeerCertificate | undefined,
  tls: TlsVerifySettings,
): string | undefined {
  if (!tls.policy.demandCertificate) return undefined;
  // Without a client certificate, Node returns an empty object.
  if (certificate?.raw === undefined)
    return tls.policy.isCertificateOptional ? undefined : 'the client presented no certificate';
  if (!socket.authorized && !isPinned(certificate, tls))
    return describeChainError(String(socket.authorizationError), certificate);
  return checkRevocation(certificate as DetailedPeerCertificate, tls) ?? checkAllowedNames(certificate, tls);
}

/** Whether the CA file lists the client's own certificate, which a Node.js server accepts only if it is self-signed. */
function isPinned({ raw }: PeerCertificate, { credentials: { ca = [] } }: TlsVerifySettings): boolean {
  const certificate = new X509Certificate(raw);
  const isCurrent = Date.parse(certificate.validFrom) <= Date.now() && Date.now() <= Date.parse(certificate.validTo);
  return ca.includes(certificate.toString()) && isCurrent && allowsPurpose(certificate, 'client');
}

/** Returns an error if the certificate is not valid for the dialed server, or undefined if it is. */
export function checkServerCertificate(
  host: string,
  certificate: PeerCertificate,
  tls: TlsVerifySettings,
): Error | undefined {
  const identityError = checkServerIdentity(host, certificate);
  if (identityError !== undefined) return identityError;
  const reason = checkRevocation(certificate as DetailedPeerCertificate, tls) ?? checkAllowedNames(certificate, tls);
  return reason === undefined ? undefined : new Error(reason);
}

/** Describes an OpenSSL chain verification error code (X509_V_ERR_*). */
function describeChainError(code: string, certificate: PeerCertificate): string {
  switch (code) {
    case 'CERT_HAS_EXPIRED':
      return `the client certificate (valid until ${certificate.valid_to}) or a CA in its chain has expired`;
    case 'CERT_NOT_YET_VALID':
      return `the client certificate is not valid before ${certificate.valid_from}; check the clock on this host`;
    case 'INVALID_PURPOSE':
      return 'the certificate is not valid for client authentication: its extended key usage lacks clientAuth';
    case 'UNABLE_TO_GET_ISSUER_CERT':
    case 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY':
    case 'UNABLE_TO_VERIFY_LEAF_SIGNATURE':
    case 'SELF_SIGNED_CERT_IN_CHAIN':
    case 'DEPTH_ZERO_SELF_SIGNED_CERT':
    case 'CERT_SIGNATURE_FAILURE':
    case 'CERT_UNTRUSTED':
      return 'the client certificate was not signed by a CA in the trusted CA file';
    default:
      return `the client certificate could not be verified: ${code}`;
  }
}

function checkRevocation(certificate: DetailedPeerCertificate, tls: TlsVerifySettings): string | undefined {
  const { revoked } = tls.credentials;
  if (revoked === undefined) return undefined;
  let current: DetailedPeerCertificate | undefined = certificate;
  for (let depth = 0; depth < CHAIN_LENGTH_MAX && current?.raw !== undefined; depth++) {
    if (revoked.has(current.raw)) return `the certificate with serial number ${current.serialNumber} is revoked`;
    // The root CA is its own issuer.
    if (current.issuerCertificate === current) return undefined;
    current = current.issuerCertificate;
  }
  return undefined;
}

/**
 * Enforces etcd's --peer-cert-allowed-* and --client-cert-allowed-hostname flags. They apply in both directions, so a
 * dialed member also needs an allowed name.
 */
function checkAllowedNames(certificate: PeerCertificate, { policy }: TlsVerifySettings): string | undefined {
  const { allowedCn, allowedHostname } = policy;
  if (allowedCn.length === 0 && allowedHostname.length === 0) return undefined;
  const { CN } = (certificate.subject ?? {}) as { CN?: string | string[] };
  if (typeof CN === 'string' && allowedCn.includes(CN)) return undefined;
  if (allowedHostname.some((host) => checkServerIdentity(host, certificate) === undefined)) return undefined;
  return 'the certificate does not match any allowed common name or hostname';
}

import { X509Certificate } from 'node:crypto';
import type { Tls } from './tls.ts';

/** Whether the peer port demands a certificate, and rejects those of clients. */
export function trustsOnlyPeers(client: Tls | undefined, peer: Tls | undefined): boolean {
  if (peer === undefined || (peer.credentials.ca ?? []).length === 0) return false;
  if (peer.policy.allowedCn.length > 0 || peer.policy.allowedHostname.length > 0) return true;
  const parseCas = (tls: Tls | undefined) => (tls?.credentials.ca ?? []).map((pem) => new X509Certificate(pem));
  const peerCas = parseCas(peer);
  return !parseCas(client).some((ca) => peerCas.some((trusted) => isTrustedThrough(ca, trusted)));
}

/** Compares keys, so that reissued and intermediate CA certificates also match. */
function isTrustedThrough(ca: X509Certificate, trusted: X509Certificate): boolean {
  return ca.publicKey.equals(trusted.publicKey) || (ca.issuer === trusted.subject && ca.verify(trusted.publicKey));
}

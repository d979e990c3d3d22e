/** Detects a peer port that accepts client certificates. Peers have full access, regardless of user permissions. */
import { X509Certificate } from 'node:crypto';
import type { ListenerTls } from './certificates.ts';
import type { Problem } from './problem.ts';

export function findPeerTrustProblems(sides: readonly ListenerTls[]): Problem[] {
  const [client, peer] = ['client', 'peer'].map((name) => sides.find(({ side }) => side === name)?.tls);
  if (client === undefined || peer === undefined) return [];
  if ((client.credentials.ca ?? []).length > 0 && (peer.credentials.ca ?? []).length === 0) {
    const text =
      'certificates are required for clients but not for peers, so anyone who can reach the peer port can read and modify all keys';
    const remedy = 'Set --peer-trusted-ca-file to a CA that signs only peer certificates (docs/tls.md).';
    return [{ name: 'peer_port_accepts_clients', severity: 'warning', text, remedy }];
  }
  if (peer.policy.allowedCn.length > 0 || peer.policy.allowedHostname.length > 0) return [];
  const [clientCas, peerCas] = [client, peer].map(({ credentials: { ca = [] } }) =>
    ca.map((pem) => new X509Certificate(pem)),
  );
  if (!clientCas!.some((ca) => peerCas!.some((trusted) => isTrustedThrough(ca, trusted)))) return [];
  return [
    {
      name: 'peer_port_accepts_clients',
      severity: 'warning',
      text: '--peer-trusted-ca-file and --trusted-ca-file share a CA, so anyone with a client certificate can impersonate a member and read or modify all keys',
      remedy:
        "Restart each member with --peer-cert-allowed-cn set to the members' common names, or use a separate CA for peers (docs/tls.md).",
    },
  ];
}

/** Compares keys, so that reissued and intermediate CA certificates also match. */
function isTrustedThrough(ca: X509Certificate, trusted: X509Certificate): boolean {
  return ca.publicKey.equals(trusted.publicKey) || (ca.issuer === trusted.subject && ca.verify(trusted.publicKey));
}

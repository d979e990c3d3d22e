/** Fetches a cluster's CA certificates, and identifies them by fingerprint. */
import { createHash, X509Certificate } from 'node:crypto';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { CERTIFICATE_PATTERN } from '../../lib/tls/trust-anchors.ts';
import { Client } from '../etcd/client.ts';
import { CredentialCalls } from '../etcd/credentials.ts';
import type { TlsOptions } from '../transport/tls.ts';

/** A rotation needs two. This many abbreviated fingerprints fit in a check-in. */
export const AUTHORITIES_MAX = 8;
const ABBREVIATED_LENGTH = 12;
const RESPONSE_BYTES_MAX = 1024 * 1024;
/** Members queue the TLS handshakes when a whole fleet starts. */
const FETCH_MS_MAX = 30_000;

/** Certificates in PEM format, by the SHA-256 of their DER encoding in base64url. */
export type Authorities = ReadonlyMap<string, string>;

/** Skips everything but valid certificates, and re-encodes those, so that the result has no unverified text. */
export function parseAuthorities(pem: string): Authorities {
  const authorities = new Map<string, string>();
  for (const [block] of pem.matchAll(CERTIFICATE_PATTERN)) {
    try {
      const certificate = new X509Certificate(block);
      authorities.set(createHash('sha256').update(certificate.raw).digest('base64url'), certificate.toString());
    } catch {
      // Node.js ignores such a certificate too.
    }
  }
  return authorities;
}

export const formatAuthorities = (authorities: Authorities): string => [...authorities.values()].join('');

/** Returns the `ca_digest` that a host reports. It lists the CAs separately, because having an extra one is harmless. */
export const formatCaDigest = (authorities: Authorities): string => abbreviateFingerprints(authorities).join();

export function hasAuthorities(caDigest: string, authorities: Authorities): boolean {
  return abbreviateFingerprints(authorities).every((fingerprint) => caDigest.split(',').includes(fingerprint));
}

function abbreviateFingerprints(authorities: Authorities): string[] {
  return [...authorities.keys()].slice(-AUTHORITIES_MAX).map((each) => each.slice(0, ABBREVIATED_LENGTH));
}

/** Returns the CAs that have one of the fingerprints. The server is unverified, so it is sent no credential. */
export async function fetchPinnedAuthorities(
  endpoints: readonly string[],
  fingerprints: readonly string[],
  signal: AbortSignal,
): Promise<Authorities> {
  const offered = await fetchAuthorities(endpoints, { insecureSkipVerify: true }, signal);
  const pinned = new Map([...offered].filter(([fingerprint]) => fingerprints.includes(fingerprint)));
  if (pinned.size > 0) return pinned;
  throw otherError(
    GrpcStatus.FAILED_PRECONDITION,
    "the server's CA does not match the join token; check the endpoints, or restart with a token that was created after the last CA rotation",
  );
}

/** Rejects unless a host that trusts only `authorities` can connect. */
export async function checkAuthorities(
  endpoints: readonly string[],
  authorities: Authorities,
  signal: AbortSignal,
): Promise<void> {
  // Without any CA, the connection would trust the system's.
  if (authorities.size === 0) throw otherError(GrpcStatus.FAILED_PRECONDITION, 'the member has no --trusted-ca-file');
  await fetchAuthorities(endpoints, { ca: formatAuthorities(authorities) }, signal);
}

async function fetchAuthorities(
  endpoints: readonly string[],
  tls: TlsOptions,
  signal: AbortSignal,
): Promise<Authorities> {
  const connection = { receiveBytesMax: RESPONSE_BYTES_MAX };
  const client = new Client({ endpoints, tls, connection, timeoutMs: FETCH_MS_MAX });
  try {
    return parseAuthorities(await new CredentialCalls(client).fetchCaBundle({ signal }));
  } finally {
    client.close();
  }
}

/**
 * Makes every certificate in a CA file a trust anchor, as in Go, and therefore in etcd and Kubernetes. OpenSSL trusts only
 * chains that end in a self-signed root, and adding the root would also admit the certificates of sibling CAs.
 */
import { X509Certificate } from 'node:crypto';

export const CERTIFICATE_PATTERN = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;
/** Roster backdates the certificates that it issues, to tolerate clock skew. */
export const BACKDATE_MS = 3_600_000;
const ANY_PURPOSE = '2.5.29.37.0';
/** The extended key usages of TLS, with their DER encodings. */
const PURPOSES = {
  server: { oid: '1.3.6.1.5.5.7.3.1', der: Buffer.from('06082b06010505070301', 'hex') },
  client: { oid: '1.3.6.1.5.5.7.3.2', der: Buffer.from('06082b06010505070302', 'hex') },
};
type Purpose = keyof typeof PURPOSES;

export interface TrustOptions {
  readonly ca: string;
  /** Lets a client trust a server's own certificate. Node's servers ignore the option. */
  readonly allowPartialTrustChain: true;
}

/** Parsing a bundle takes milliseconds, and every connection uses the same bundle. */
const cache = new Map<string, TrustOptions>();
const CACHED_BUNDLES_MAX = 8;

/** Builds the node:tls options that trust the certificates in `pem`. */
export function buildTrustOptions(pem: string): TrustOptions {
  const cached = cache.get(pem);
  if (cached !== undefined) return cached;
  if (cache.size === CACHED_BUNDLES_MAX) cache.clear();
  const options = { ca: pem.replace(CERTIFICATE_PATTERN, markTrusted), allowPartialTrustChain: true } as const;
  cache.set(pem, options);
  return options;
}

/** Whether the certificate's extended key usage, if it has one, permits this side of a connection. */
export function allowsPurpose({ keyUsage }: X509Certificate, purpose: Purpose): boolean {
  return keyUsage?.some((oid) => oid === ANY_PURPOSE || oid === PURPOSES[purpose].oid) ?? true;
}

/** Appends OpenSSL's trust settings to an intermediate CA; see openssl-x509(1). They override its extended key usage. */
function markTrusted(block: string): string {
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(block);
  } catch {
    return block;
  }
  const purposes = (['server', 'client'] as const).filter((purpose) => allowsPurpose(certificate, purpose));
  if (!certificate.ca || certificate.checkIssued(certificate) || purposes.length === 0) return block;
  const settings = encodeDerSequence(
    encodeDerSequence(Buffer.concat(purposes.map((purpose) => PURPOSES[purpose].der))),
  );
  const lines = Buffer.concat([certificate.raw, settings])
    .toString('base64')
    .replace(/.{64}(?!$)/g, '$&\n');
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}\n-----END TRUSTED CERTIFICATE-----`;
}

/** A DER SEQUENCE of fewer than 128 bytes. */
function encodeDerSequence(content: Buffer): Buffer {
  return Buffer.concat([Buffer.of(0x30, content.length), content]);
}

import { AuthorityKeyIdentifierExtension, X509Certificate } from '../certificates/x509.ts';
import { CERTIFICATE_PATTERN } from '../tls/trust-anchors.ts';

/** The RFC 9773 ID of the first certificate in `pem`. Undefined if it is unreadable or has no authority key ID. */
export function computeCertificateId(pem: string): string | undefined {
  const [block] = pem.match(CERTIFICATE_PATTERN) ?? [];
  if (block === undefined) return undefined;
  try {
    const certificate = new X509Certificate(block);
    const keyId = certificate.getExtension(AuthorityKeyIdentifierExtension)?.keyId;
    if (!keyId) return undefined;
    // The library omits the zero byte that keeps a DER integer positive.
    const serial = certificate.serialNumber.replace(/^(?=[89a-f])/i, '00');
    return [keyId, serial].map((hex) => Buffer.from(hex, 'hex').toString('base64url')).join('.');
  } catch {
    return undefined;
  }
}

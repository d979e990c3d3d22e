/** Recognizes the certificates that some proxy or every browser would reject, although they are well-formed. */
import type { X509Certificate } from 'node:crypto';

const CURVES = ['prime256v1', 'secp384r1', 'secp521r1'];
/** A longer key spells out its curve's parameters instead of naming the curve. */
const NAMED_CURVE_KEY_BYTES_MAX = 160;
/** TLS server authentication, and any purpose. */
const SERVER_USAGES = ['1.3.6.1.5.5.7.3.1', '2.5.29.37.0'];
/** MD5 with RSA, SHA-1 with RSA, and SHA-1 with ECDSA. */
const WEAK_SIGNATURES = ['1.2.840.113549.1.1.4', '1.2.840.113549.1.1.5', '1.2.840.10045.4.1'];

export const isSelfSigned = (certificate: X509Certificate): boolean => certificate.verify(certificate.publicKey);

/** Nobody verifies the signature of a root. */
export const hasWeakSignature = (certificate: X509Certificate): boolean =>
  WEAK_SIGNATURES.includes(certificate.signatureAlgorithmOid) && !isSelfSigned(certificate);

export function findUsabilityFault(leaf: X509Certificate): string | undefined {
  const { publicKey } = leaf;
  const hasNamedCurve =
    CURVES.includes(publicKey.asymmetricKeyDetails?.namedCurve ?? '') &&
    publicKey.export({ type: 'spki', format: 'der' }).length <= NAMED_CURVE_KEY_BYTES_MAX;
  if (publicKey.asymmetricKeyType !== 'rsa' && !hasNamedCurve)
    return 'the key must be RSA, or ECDSA with the named curve P-256, P-384 or P-521';
  if (hasWeakSignature(leaf)) return 'the certificate is signed with SHA-1 or MD5';
  const usages: readonly string[] | undefined = leaf.keyUsage;
  const isForServers = usages?.some((usage) => SERVER_USAGES.includes(usage)) ?? true;
  return isForServers ? undefined : 'the certificate is not valid for server authentication';
}

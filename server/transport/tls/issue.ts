/** Creates X.509 certificates with P-256 keys. The library is slow to load, so servers import this file on demand. */
import { createPrivateKey, generateKeyPairSync, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import * as x509 from '../../../lib/certificates/x509.ts';
import { toAddressBytes } from '../../../lib/net/ip-address.ts';
import { BACKDATE_MS } from '../../../lib/tls/trust-anchors.ts';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const DAY_MS = 86_400_000;

/** A certificate and its private key, in PEM format. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

export interface CertificateRequest {
  readonly subject: { readonly CN: string } | { readonly O: string };
  readonly usage: 'ca' | readonly ('serverAuth' | 'clientAuth')[];
  /** DNS names and IP addresses. */
  readonly hosts?: readonly string[];
  readonly validityDays: number;
}

/** Issues a certificate that never outlives its issuer. Without an issuer, the certificate is self-signed. */
export async function issueCertificate(
  { subject, usage, hosts = [], validityDays }: CertificateRequest,
  issuer?: KeyPair,
  nowMs = Date.now(),
): Promise<KeyPair> {
  const { privateKey: key, publicKey } = generateKeyPairSync('ec', {
    namedCurve: ALGORITHM.namedCurve,
    publicKeyEncoding: { type: 'spki', format: 'der' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  });
  const parent = issuer && new x509.X509Certificate(issuer.cert);
  const parentKeyId = parent?.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const signingKey = createPrivateKey(issuer?.key ?? key).export({ type: 'pkcs8', format: 'der' });
  const name = new x509.Name(Object.entries(subject).map(([type, utf8String]) => ({ [type]: [{ utf8String }] })));
  const names = hosts.map(toGeneralName);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: name,
    issuer: parent?.subjectName ?? name,
    notBefore: new Date(nowMs - BACKDATE_MS),
    notAfter: new Date(Math.min(nowMs + validityDays * DAY_MS, parent?.notAfter.getTime() ?? Number.POSITIVE_INFINITY)),
    publicKey,
    signingKey: await webcrypto.subtle.importKey('pkcs8', signingKey, ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
    extensions: [
      ...buildUsageExtensions(usage),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      ...(parentKeyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(parentKeyId)]),
      ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
    ],
  });
  return { cert: `${certificate.toString('pem').trimEnd()}\n`, key };
}

function toGeneralName(host: string): x509.JsonGeneralName {
  if (isIP(host) !== 6) return { type: isIP(host) === 4 ? 'ip' : 'dns', value: host };
  // The library misreads IPv6 addresses that end in dotted notation.
  return { type: 'ip', value: toAddressBytes(host).toString('hex').match(/.{4}/g)!.join(':') };
}

function buildUsageExtensions(usage: CertificateRequest['usage']): x509.Extension[] {
  const { keyCertSign, cRLSign, digitalSignature } = x509.KeyUsageFlags;
  if (usage === 'ca') {
    return [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(keyCertSign | cRLSign, true),
    ];
  }
  return [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(usage.map((purpose) => x509.ExtendedKeyUsage[purpose])),
  ];
}

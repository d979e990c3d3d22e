/**
 * A bundle is a directory that holds the TLS files of one member or user. `roster tls` writes it, and services read it.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { isIP, SocketAddress } from 'node:net';
import { resolve } from 'node:path';
import { readAndParseFile, setupError } from './files.ts';

/** The client port and the peer port have separate CAs. These are the prefixes of their file and flag names. */
export const TLS_PREFIXES = ['', 'peer-'] as const;
export type TlsPrefix = (typeof TLS_PREFIXES)[number];

export interface CertificateSubject {
  readonly kind: 'member' | 'client';
  readonly name: string;
  /** A member's DNS names and IP addresses. */
  readonly hosts: readonly string[];
}

export function listTlsPrefixes(kind: CertificateSubject['kind']): readonly TlsPrefix[] {
  return kind === 'member' ? TLS_PREFIXES : [''];
}

export function resolveBundleFiles(
  directory: string,
  prefix: TlsPrefix = '',
): { ca: string; cert: string; key: string } {
  const path = (name: string) => resolve(directory, `${prefix}${name}.pem`);
  return { ca: path('ca'), cert: path('cert'), key: path('key') };
}

/** Returns at least one certificate. */
export function readCertificates(path: string): X509Certificate[] {
  return readAndParseFile(path, (text) => {
    const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
    if (blocks === null) throw new Error('no certificate in PEM format');
    return blocks.map((block) => new X509Certificate(block));
  });
}

export function readCertificate(directory: string, prefix: TlsPrefix = ''): X509Certificate {
  return readCertificates(resolveBundleFiles(directory, prefix).cert)[0]!;
}

export function readSubject(directory: string): CertificateSubject {
  const kind = existsSync(resolveBundleFiles(directory, 'peer-').cert) ? 'member' : 'client';
  const { subject, subjectAltName = '' } = readCertificate(directory, kind === 'member' ? 'peer-' : '');
  const hosts = [...subjectAltName.matchAll(/(?:DNS|IP Address):([^,\s]+)/g)].map(([, address]) =>
    isIP(address!) === 6 ? new SocketAddress({ address, family: 'ipv6' }).address : address!,
  );
  return { kind, name: /^CN=(.*)$/m.exec(subject)?.[1] ?? '', hosts };
}

/** Throws a RosterError unless a service could use the bundle. A member's certificates must cover `address`. */
export function checkBundle(directory: string, kind: CertificateSubject['kind'], address?: string): void {
  if (readSubject(directory).kind !== kind) {
    throw setupError(`${directory} does not contain a ${kind} certificate; create one with roster tls ${kind}`);
  }
  for (const prefix of listTlsPrefixes(kind)) {
    const { ca, cert, key } = resolveBundleFiles(directory, prefix);
    const certificate = readCertificate(directory, prefix);
    readCertificates(ca);
    if (!certificate.checkPrivateKey(readAndParseFile(key, createPrivateKey))) {
      throw setupError(`${key} does not match ${cert}; copy the directory again`);
    }
    if (Date.parse(certificate.validTo) < Date.now()) throw setupError(`${cert} has expired; run roster tls renew`);
    if (address !== undefined && !(isIP(address) ? certificate.checkIP(address) : certificate.checkHost(address))) {
      throw setupError(`${cert} is not valid for ${address}; reissue it with roster tls member NAME=${address}`);
    }
  }
}

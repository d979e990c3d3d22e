/**
 * Self-signed certificates for --auto-tls and --peer-auto-tls. They are created once, in the same place as etcd's
 * (fixtures/client and fixtures/peer in the data directory), and replaced when they are about to expire or do not match
 * the hosts.
 */
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join, resolve } from 'node:path';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';
import type { KeyPair } from './issue.ts';

/** A certificate that expires sooner than this is replaced at the next start. */
const RENEW_BEFORE_MS = 86_400_000;

export interface SelfSignedFiles {
  readonly certFile: string;
  readonly keyFile: string;
  /** Expiration date of the new certificate, or undefined if an existing certificate was reused. */
  readonly expiresAt?: Date;
}

/** Creates a certificate for these DNS names and IP addresses, usable by servers and clients. */
export async function createSelfSignedCertificate(
  hosts: readonly string[],
  validityYears: number,
  nowMs: number,
): Promise<KeyPair> {
  const { issueCertificate } = await import('./issue.ts');
  const usage = ['serverAuth', 'clientAuth'] as const;
  return issueCertificate(
    { subject: { O: 'roster' }, usage, hosts, validityDays: validityYears * 365 },
    undefined,
    nowMs,
  );
}

/**
 * Returns the certificate and key files in `directory`, creating them if they are missing or unusable. Throws a
 * RosterError if they cannot be written.
 */
export async function ensureSelfSignedFiles(
  directory: string,
  hosts: readonly string[],
  validityYears: number,
  nowMs: number,
): Promise<SelfSignedFiles> {
  const certFile = resolve(join(directory, 'cert.pem'));
  const keyFile = resolve(join(directory, 'key.pem'));
  if (isUsable(certFile, keyFile, hosts, nowMs)) return { certFile, keyFile };
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const { cert, key } = await createSelfSignedCertificate(hosts, validityYears, nowMs);
    replaceFileSync(keyFile, key, 0o600);
    replaceFileSync(certFile, cert, 0o600);
    return { certFile, keyFile, expiresAt: new Date(new X509Certificate(cert).validTo) };
  } catch (error) {
    const text = `cannot create a self-signed certificate in ${directory}: ${(error as Error).message}`;
    throw otherError(GrpcStatus.FAILED_PRECONDITION, text, { cause: error });
  }
}

function isUsable(certFile: string, keyFile: string, hosts: readonly string[], nowMs: number): boolean {
  if (!existsSync(certFile) || !existsSync(keyFile)) return false;
  try {
    const certificate = new X509Certificate(readFileSync(certFile));
    const coversHosts = hosts.every((host) =>
      isIP(host) === 0 ? certificate.checkHost(host) !== undefined : certificate.checkIP(host) !== undefined,
    );
    return coversHosts && Date.parse(certificate.validTo) - nowMs > RENEW_BEFORE_MS;
  } catch {
    return false;
  }
}

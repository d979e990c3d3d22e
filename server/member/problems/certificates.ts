/** Detects certificates that have expired or will expire soon, and updated TLS files that cannot be loaded. */
import { X509Certificate } from 'node:crypto';
import type { TlsCredentials } from '../../transport/tls/credentials.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import type { Problem } from './problem.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
/**
 * A certificate is expiring soon once its remaining validity is below both this duration and this fraction of its
 * lifetime.
 */
const EXPIRY_WARNING_MS = 14 * DAY_MS;
const EXPIRY_WARNING_FRACTION = 1 / 5;

const RELOAD_HINT = 'The member reloads TLS files without a restart.';

/** The validity period of a certificate in use, or of the CA that expires last. */
export interface CertificateValidity {
  /** The flag that specifies the certificate file. */
  readonly flag: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** The TLS configuration for either client or peer connections. */
export interface ListenerTls {
  readonly side: 'client' | 'peer';
  readonly tls: Tls | undefined;
}

const validityCache = new WeakMap<TlsCredentials, readonly CertificateValidity[]>();

export function listCertificateValidities({ side, tls }: ListenerTls): readonly CertificateValidity[] {
  if (tls === undefined) return [];
  const { credentials } = tls;
  let validities = validityCache.get(credentials);
  if (validities === undefined) {
    const prefix = side === 'peer' ? 'peer-' : '';
    const { own, dial, ca = [] } = credentials;
    const latestCa = ca
      .map((pem) => parseValidity(`${prefix}trusted-ca-file`, pem))
      .sort((a, b) => b.notAfterMs - a.notAfterMs)[0];
    validities = [
      ...(own === undefined ? [] : [parseValidity(`${prefix}cert-file`, own.cert)]),
      ...(dial === undefined ? [] : [parseValidity('peer-client-cert-file', dial.cert)]),
      // With several CAs, the older ones remain only for certificates that have not been renewed yet.
      ...(latestCa === undefined ? [] : [latestCa]),
    ];
    validityCache.set(credentials, validities);
  }
  return validities;
}

function parseValidity(flag: string, pem: string): CertificateValidity {
  const { validFrom, validTo } = new X509Certificate(pem);
  return { flag, notBeforeMs: Date.parse(validFrom), notAfterMs: Date.parse(validTo) };
}

export function findCertificateProblems(sides: readonly ListenerTls[], nowMs: number): Problem[] {
  return sides.flatMap((side) => [
    ...listCertificateValidities(side).flatMap((validity) => findValidityProblem(validity, nowMs) ?? []),
    ...findFileProblems(side, nowMs),
  ]);
}

/** Returns undefined if the certificate is valid and not expiring soon. */
export function findValidityProblem(
  { flag, notBeforeMs, notAfterMs }: CertificateValidity,
  nowMs: number,
): Problem | undefined {
  const subject = `the certificate in --${flag}`;
  const renew = `Renew the certificate. ${RELOAD_HINT}`;
  if (nowMs > notAfterMs) {
    return {
      name: 'certificate_ended',
      severity: 'wrong',
      text: `${subject} expired on ${formatUtcTime(notAfterMs)}`,
      remedy: renew,
    };
  }
  if (nowMs < notBeforeMs) {
    const text = `${subject} is not valid before ${formatUtcTime(notBeforeMs)}`;
    return { name: 'certificate_not_valid_yet', severity: 'wrong', text, remedy: 'Check the clock on this host.' };
  }
  if (notAfterMs - nowMs > Math.min(EXPIRY_WARNING_MS, (notAfterMs - notBeforeMs) * EXPIRY_WARNING_FRACTION))
    return undefined;
  return {
    name: 'certificate_ends',
    severity: 'warning',
    text: `${subject} expires on ${formatUtcTime(notAfterMs)}`,
    remedy: renew,
  };
}

function findFileProblems({ side, tls }: ListenerTls, nowMs: number): Problem[] {
  const found: Problem[] = [];
  if (tls?.reloadError !== undefined) {
    const text = `cannot load the updated ${side} TLS files, so the previous files remain in use: ${tls.reloadError}`;
    found.push({ name: 'tls_files_unusable', severity: 'wrong', text, remedy: `Fix the files. ${RELOAD_HINT}` });
  }
  const updateMs = tls?.credentials.revoked?.nextUpdateMs;
  if (updateMs !== undefined && updateMs < nowMs) {
    const text = `the revocation list in --${side}-crl-file has been out of date since ${formatUtcTime(updateMs)}`;
    const remedy = `Get an updated CRL from the CA so that recent revocations take effect. ${RELOAD_HINT}`;
    found.push({ name: 'revocation_list_outdated', severity: 'warning', text, remedy });
  }
  return found;
}

/** Formats a timestamp as `2027-01-31 12:00 UTC`. */
function formatUtcTime(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

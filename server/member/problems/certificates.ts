/** Detects certificates that have expired or will expire soon, and updated TLS files that cannot be loaded. */
import { X509Certificate } from 'node:crypto';
import type { Credentials } from '../../transport/tls/credentials.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import type { Problem } from './problem.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
/**
 * A certificate is expiring soon once its remaining validity is below both this duration and this fraction of its
 * lifetime.
 */
const SOON_MS = 14 * DAY_MS;
const SOON_PART = 1 / 5;

const RELOADED = 'The member reloads TLS files without a restart.';

/** The validity period of a certificate in use, or of the CA that expires last. */
export interface CertificateLife {
  /** The flag that specifies the certificate file. */
  readonly flag: string;
  readonly fromMs: number;
  readonly toMs: number;
}

/** The TLS configuration for either client or peer connections. */
export interface TlsSide {
  readonly side: 'client' | 'peer';
  readonly tls: Tls | undefined;
}

const lives = new WeakMap<Credentials, readonly CertificateLife[]>();

export function certificateLives({ side, tls }: TlsSide): readonly CertificateLife[] {
  if (tls === undefined) return [];
  const { credentials } = tls;
  let known = lives.get(credentials);
  if (known === undefined) {
    const prefix = side === 'peer' ? 'peer-' : '';
    const { own, dial, ca = [] } = credentials;
    const authority = ca.map((pem) => lifeOf(`${prefix}trusted-ca-file`, pem)).sort((a, b) => b.toMs - a.toMs)[0];
    known = [
      ...(own === undefined ? [] : [lifeOf(`${prefix}cert-file`, own.cert)]),
      ...(dial === undefined ? [] : [lifeOf('peer-client-cert-file', dial.cert)]),
      // With several CAs, the older ones remain only for certificates that have not been renewed yet.
      ...(authority === undefined ? [] : [authority]),
    ];
    lives.set(credentials, known);
  }
  return known;
}

function lifeOf(flag: string, pem: string): CertificateLife {
  const { validFrom, validTo } = new X509Certificate(pem);
  return { flag, fromMs: Date.parse(validFrom), toMs: Date.parse(validTo) };
}

export function certificateProblems(sides: readonly TlsSide[], nowMs: number): Problem[] {
  return sides.flatMap((one) => [
    ...certificateLives(one).flatMap((life) => lifeProblem(life, nowMs) ?? []),
    ...fileProblems(one, nowMs),
  ]);
}

/** Returns undefined if the certificate is valid and not expiring soon. */
export function lifeProblem({ flag, fromMs, toMs }: CertificateLife, nowMs: number): Problem | undefined {
  const what = `the certificate in --${flag}`;
  const renew = `Renew the certificate. ${RELOADED}`;
  if (nowMs > toMs) {
    return { name: 'certificate_ended', severity: 'wrong', text: `${what} expired on ${dateOf(toMs)}`, remedy: renew };
  }
  if (nowMs < fromMs) {
    const text = `${what} is not valid before ${dateOf(fromMs)}`;
    return { name: 'certificate_not_valid_yet', severity: 'wrong', text, remedy: 'Check the clock on this host.' };
  }
  if (toMs - nowMs > Math.min(SOON_MS, (toMs - fromMs) * SOON_PART)) return undefined;
  return { name: 'certificate_ends', severity: 'warning', text: `${what} expires on ${dateOf(toMs)}`, remedy: renew };
}

function fileProblems({ side, tls }: TlsSide, nowMs: number): Problem[] {
  const found: Problem[] = [];
  if (tls?.unusable !== undefined) {
    const text = `cannot load the updated ${side} TLS files, so the previous files remain in use: ${tls.unusable}`;
    found.push({ name: 'tls_files_unusable', severity: 'wrong', text, remedy: `Fix the files. ${RELOADED}` });
  }
  const updateMs = tls?.credentials.revoked?.nextUpdateMs;
  if (updateMs !== undefined && updateMs < nowMs) {
    const text = `the revocation list in --${side}-crl-file has been out of date since ${dateOf(updateMs)}`;
    const remedy = `Get an updated CRL from the CA so that recent revocations take effect. ${RELOADED}`;
    found.push({ name: 'revocation_list_outdated', severity: 'warning', text, remedy });
  }
  return found;
}

/** Formats a timestamp as `2027-01-31 12:00 UTC`. */
function dateOf(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

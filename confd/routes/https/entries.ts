/** Judges the certificate of each routed host, for the renderer's report. */
import {
  CERTIFICATE_STATES,
  type CertificateEntry,
  type CertificateSource,
  type CertificateState,
} from '../../../model/certificate-report.ts';
import { DAY_MS, findOverdueTime, type Validity } from '../../../model/certificates/validity.ts';
import { compareCodeUnits } from '../../../model/grouping.ts';
import type { Obstacle } from '../issuer/view.ts';
import type { ProbeState } from '../probing/host-probe.ts';

/** More distinct retry times would rewrite the report all the time. */
const RETRY_TIMES_MAX = 20;

export interface HostFacts {
  /** The host, or the wildcard whose certificate it uses. */
  readonly name: string;
  readonly certificate: (Validity & { readonly source: CertificateSource }) | undefined;
  /** Undefined if the handshake is not probed. */
  readonly probe: ProbeState | undefined;
  readonly isMuted: boolean;
  readonly isStaging?: boolean;
  readonly isRevoked?: boolean;
  /** For a host without a certificate: who is meant to provide one. */
  readonly provider: 'acme' | 'caddy' | undefined;
  /** Why the host has no certificate, or no new one. Undefined while that is only a matter of time. */
  readonly obstacle: Obstacle | undefined;
}

/** Returns undefined if there is nothing to report. */
export function judgeHost(facts: HostFacts, nowMs: number): CertificateEntry | undefined {
  const { name, certificate, probe, provider, obstacle, isMuted } = facts;
  const { retryAtMs } = obstacle ?? {};
  if (certificate === undefined) {
    if (obstacle !== undefined)
      return isMuted ? undefined : { name, state: 'missing', source: provider, detail: obstacle.reason, retryAtMs };
    return { name, state: provider === 'caddy' && probe === undefined ? 'unconfirmed' : 'pending', source: provider };
  }
  const { source, validFromMs, validToMs: expiresMs } = certificate;
  const remark = facts.isStaging ? 'browsers do not trust the staging CA' : undefined;
  const detail = obstacle === undefined ? remark : `not renewed yet: ${obstacle.reason}`;
  const entry = { name, source, expiresMs, ...(probe?.isServed && { isServed: true as const }), detail, retryAtMs };
  if (nowMs > expiresMs) return { ...entry, state: 'expired' };
  if (facts.isRevoked)
    return { ...entry, state: 'expired', detail: `it has been revoked${obstacle ? `; ${detail}` : ''}` };
  if (probe?.reason !== undefined) return { ...entry, state: 'unserved', detail: probe.reason };
  if (isExpiring(certificate, nowMs) && !isMuted) return { ...entry, state: 'expiring' };
  if (nowMs < validFromMs) return { ...entry, state: 'pending', detail: 'the certificate is not valid yet' };
  return { ...entry, state: probe === undefined ? 'unconfirmed' : probe.isServed ? 'valid' : 'pending' };
}

/** A certificate that a person may have to replace gets at least a day's notice. */
function isExpiring(certificate: NonNullable<HostFacts['certificate']>, nowMs: number): boolean {
  const isAutomatic = certificate.source === 'acme' || certificate.source === 'caddy';
  return nowMs >= findOverdueTime(certificate) || (!isAutomatic && nowMs >= certificate.validToMs - DAY_MS);
}

const rankState = (state: CertificateState): number => CERTIFICATE_STATES.indexOf(state);

/** Keeps the worst entry for each name, and sorts the worst first. */
export function mergeEntries(entries: readonly CertificateEntry[]): CertificateEntry[] {
  const byName = new Map<string, CertificateEntry>();
  const sorted = entries.toSorted(
    (a, b) => rankState(a.state) - rankState(b.state) || compareCodeUnits(a.name, b.name),
  );
  for (const entry of sorted) if (!byName.has(entry.name)) byName.set(entry.name, entry);
  const merged = [...byName.values()];
  const hasFewRetries = new Set(merged.flatMap(({ retryAtMs }) => retryAtMs ?? [])).size <= RETRY_TIMES_MAX;
  return hasFewRetries ? merged : merged.map((entry) => ({ ...entry, retryAtMs: undefined }));
}

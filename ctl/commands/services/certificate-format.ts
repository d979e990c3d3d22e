/** Describes certificates for `certificate list`, `route list` and `doctor`. */
import { type CertificateStatus, labelCertificateState } from '../../../model/fleet/certificate-status.ts';
import { formatAge, formatNameList, formatQuantity } from './format.ts';

export const GRANT_COMMAND = 'rosterctl user add USER --preset load-balancer';
export const GRANT_USER = "USER is the renderer's user or join pool";

const DAY_SECONDS = 86_400;

export function formatExpiry(expiresMs: number, nowMs: number): string {
  const seconds = Math.abs(expiresMs - nowMs) / 1000;
  const span = seconds < DAY_SECONDS ? formatAge(seconds) : formatQuantity(Math.floor(seconds / DAY_SECONDS), 'day');
  return expiresMs < nowMs ? `${span} ago` : `in ${span}`;
}

/** Starts with the label of the worst state. */
export function describeCertificate({ state, source, details, retryAtMs }: CertificateStatus, nowMs: number): string {
  const parts = details.map(({ state: own, nodes, text }) => {
    const place = nodes.length === 0 ? '' : ` on ${formatNameList(nodes)}`;
    return `${labelCertificateState({ state: own, source })}${place}${text ? `: ${text}` : ''}`;
  });
  if (details[0]?.state !== state) parts.unshift(labelCertificateState({ state, source }));
  if (retryAtMs !== undefined)
    parts.push(retryAtMs > nowMs ? `next attempt ${formatExpiry(retryAtMs, nowMs)}` : 'next attempt is due');
  return parts.join('; ');
}

const toIsoTime = (ms: number | undefined): string | null => (ms === undefined ? null : new Date(ms).toISOString());

export function certificateToJson(status: CertificateStatus): object {
  const { group, name, source = null, served, total, state, details } = status;
  return {
    group,
    host: name,
    source,
    expires: toIsoTime(status.expiresMs),
    served,
    total,
    state,
    status: labelCertificateState(status),
    details,
    nextAttempt: toIsoTime(status.retryAtMs),
  };
}

/** The one rule by which a host gets its certificate, whatever the source. */

import type { CertificateSummary } from '../../../model/certificates/records.ts';
import { findOverdueTime, isValidAt } from '../../../model/certificates/validity.ts';
import { parseHost, toWildcard } from '../../../model/routes/route.ts';

/**
 * Maps each DNS name to the key of its certificate: a valid one before one that is revoked, has expired or is not valid yet,
 * then one that is not overdue for renewal, then an exact name before a wildcard, then the latest expiry. A host whose
 * wildcard wins is omitted.
 */
export function chooseCertificates(
  certificates: ReadonlyMap<string, CertificateSummary & { readonly isRevoked?: true }>,
  nowMs: number,
): Map<string, string> {
  const grade = (key: string | undefined): number => {
    const certificate = certificates.get(key ?? '');
    if (certificate === undefined || certificate.isRevoked || !isValidAt(certificate, nowMs)) return 0;
    return nowMs < findOverdueTime(certificate) ? 2 : 1;
  };
  const ascending = [...certificates].sort(
    ([a, first], [b, second]) => grade(a) - grade(b) || first.validToMs - second.validToMs || (a < b ? -1 : 1),
  );
  const best = new Map(ascending.flatMap(([key, { names }]) => names.map((name) => [name, key] as const)));
  const isChosen = ([name, key]: [string, string]): boolean =>
    parseHost(name) === name && grade(key) >= grade(best.get(toWildcard(name)));
  return new Map([...best].filter(isChosen));
}

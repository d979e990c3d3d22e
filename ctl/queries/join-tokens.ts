/** Finds join tokens that a CA rotation has invalidated. The store does not know which CAs a token pins. */
import { X509Certificate } from 'node:crypto';
import { type Authorities, parseAuthorities } from '../../client/enrollment/ca-bundle.ts';
import type { CredentialCalls } from '../../client/etcd/credentials.ts';
import { isActive } from '../../core/auth/credential-rules.ts';
import { type Credential, CredentialKind } from '../../core/wire/credentials.ts';
import { BACKDATE_MS } from '../../lib/tls/trust-anchors.ts';

export const OUTDATED_TOKENS = "join tokens predate the cluster's CA and cannot enroll hosts";
export const OUTDATED_TOKENS_REMEDY = 'Replace them with rosterctl token create --join, and revoke the old ones.';

/** Returns the active join tokens that are older than every CA, and therefore cannot pin any of them. */
export async function findOutdatedTokens(
  calls: CredentialCalls,
  credentials: readonly Credential[],
  options: { signal: AbortSignal },
): Promise<Credential[]> {
  const tokens = credentials.filter((each) => each.kind === CredentialKind.values.JOIN && isActive(each, Date.now()));
  if (tokens.length === 0) return [];
  const oldestMs = findOldestIssueTime(parseAuthorities(await calls.fetchCaBundle(options)));
  return tokens.filter(({ created_ms }) => created_ms < oldestMs);
}

/** Returns 0 without a CA. Only `roster tls` is known to backdate, so other CAs get the benefit of the doubt. */
function findOldestIssueTime(authorities: Authorities): number {
  const times = [...authorities.values()].map((pem) => {
    const { subject, validFrom } = new X509Certificate(pem);
    return Date.parse(validFrom) + (/^CN=Roster CA [\da-f]{8}$/.test(subject) ? BACKDATE_MS : 0);
  });
  return times.length === 0 ? 0 : Math.min(...times);
}

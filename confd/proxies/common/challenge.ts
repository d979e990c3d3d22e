/**
 * The data with which a proxy answers HTTP-01 challenges. The answer is the token and the account's thumbprint, so it needs
 * neither a reload nor a running renderer, and only the holder of the account's key can use it.
 */
import type { Challenge } from '../../routes/https/site-certificates.ts';
import { escapeDots } from '../../routes/site-view.ts';
import { ACME_PATH } from './setup.ts';

/** nginx limits a word to 4 KiB. */
const DOMAINS_PER_PATTERN = 8;

export const ACME_PATTERN = escapeDots(ACME_PATH);
/** CAs accept a file in either as proof of control (CA/Browser Forum Baseline Requirements, 3.2.2.4.18 and 3.2.2.4.19). */
export const VALIDATION_PATHS = [ACME_PATH, '/.well-known/pki-validation/'] as const;
/** RFC 8555, section 8.3. Nothing else from the request is reflected. */
export const TOKEN_PATTERN = '[A-Za-z0-9_-]+';

export type ChallengeData = {
  /** Together, these match the hosts whose validation paths belong to Roster. */
  readonly patterns: readonly string[];
  readonly thumbprint: string;
};

export function describeChallenge({ domains, thumbprint }: Challenge): ChallengeData {
  const patterns: string[] = [];
  for (let at = 0; at < domains.length; at += DOMAINS_PER_PATTERN)
    patterns.push(
      `(?:[^ ]*[.])?(?:${domains
        .slice(at, at + DOMAINS_PER_PATTERN)
        .map(escapeDots)
        .join('|')})`,
    );
  return { patterns, thumbprint };
}

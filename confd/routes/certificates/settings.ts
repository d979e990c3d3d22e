/** What the user decides about certificates. */
import { DAY_MS } from '../../../model/certificates/validity.ts';

const HOUR_MS = 3_600_000;

export const LETS_ENCRYPT = 'https://acme-v02.api.letsencrypt.org/directory';
export const LETS_ENCRYPT_STAGING = 'https://acme-staging-v02.api.letsencrypt.org/directory';

/** Orders per account, new hosts per registered domain, certificates per host, and failed orders per host. */
export const LIMIT_NAMES = ['orders', 'domain', 'host', 'failures'] as const;
export type LimitName = (typeof LIMIT_NAMES)[number];

/** A token bucket that holds `count` tokens, and refills completely in `periodMs`. */
export interface Limit {
  readonly count: number;
  readonly periodMs: number;
}

export type Limits = Readonly<Partial<Record<LimitName, Limit>>>;

/** From https://letsencrypt.org/docs/rate-limits/. */
export const LETS_ENCRYPT_LIMITS: Limits = {
  orders: { count: 300, periodMs: 3 * HOUR_MS },
  domain: { count: 50, periodMs: 7 * DAY_MS },
  host: { count: 5, periodMs: 7 * DAY_MS },
  failures: { count: 5, periodMs: HOUR_MS },
};

export interface AcmeSettings {
  readonly email: string;
  readonly domains: readonly string[];
  readonly directory: string;
  readonly caFile: string | undefined;
  readonly skipsCheck: boolean;
  readonly limits: Limits;
  /** The part of `domains` that uses DNS challenges. Empty without `dns`. */
  readonly dnsDomains: readonly string[];
  readonly dns?: { readonly hook: string; readonly resolvers: readonly string[] } | undefined;
  readonly externalAccount?: { readonly keyId: string; readonly keyFile: string } | undefined;
}

export interface HttpsSettings {
  readonly group: string;
  /** Set if a flag asks for stored certificates, so that missing permissions are a failure. */
  readonly needsStore: boolean;
  readonly mutedDomains: readonly string[];
  readonly acme: AcmeSettings | undefined;
}

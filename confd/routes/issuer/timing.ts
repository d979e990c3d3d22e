/** The issuer's delays. They suit certificates that last for months, and shrink with shorter lifetimes. */
import type { RenewalWindow } from '../../../lib/acme/authority.ts';
import {
  DAY_MS,
  findDueTime,
  findOverdueTime,
  measureLifetime,
  type Validity,
} from '../../../model/certificates/validity.ts';

const SECOND_MS = 1_000;
const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** Assumed until the CA has issued a certificate. */
export const DEFAULT_LIFETIME_MS = 90 * DAY_MS;
/** Limit on a CA's Retry-After, which is the period of Let's Encrypt's longest limit. */
export const RETRY_AFTER_MS_MAX = 7 * DAY_MS;
/** Renewals fall on this many instants per lifetime. Let's Encrypt's window is as wide as the gap between two. */
const BATCHES_PER_LIFETIME = 50;

const backOff = (firstMs: number, failures: number, maxMs: number): number =>
  Math.min(firstMs * 2 ** (failures - 1), maxMs);

export class IssuerTiming {
  readonly #lifetimeMs: number;

  constructor(lifetimeMs: number) {
    this.#lifetimeMs = lifetimeMs;
  }

  /** How long an order waits for the load balancers to be able to answer. */
  get readinessMs(): number {
    return this.#scale(30 * SECOND_MS, 30);
  }

  /** How long another issuer may take to save the URL of an order that it has started. */
  get creationMs(): number {
    return this.#scale(MINUTE_MS, 20);
  }

  /** How long an issuer waits for the CA to complete an order. */
  get orderMs(): number {
    return this.#scale(HOUR_MS, 4);
  }

  /** How long a TXT record may take to reach all name servers of its zone. */
  get propagationMs(): number {
    return this.#scale(30 * MINUTE_MS, 4);
  }

  /** How long a TXT record may be invisible before that is reported. */
  get patienceMs(): number {
    return this.#scale(MINUTE_MS, 8);
  }

  /** The wait after a TXT record has appeared, because the CA may reach other instances of an anycast name server. */
  get settlingMs(): number {
    return this.#scale(5 * SECOND_MS, 100);
  }

  /** The minimum time between two certificates for a host, in case the CA keeps asking for a renewal. */
  get restMs(): number {
    return this.#scale(HOUR_MS, 10);
  }

  /** How long an issuer that cannot reach the CA stays in office. */
  get outageMs(): number {
    return this.#scale(10 * MINUTE_MS, 5);
  }

  afterFailedOrder(failures: number): number {
    return backOff(this.#scale(MINUTE_MS, 100), failures, this.#scale(DAY_MS, 30));
  }

  /** For test challenges and for calls, which cost no token. */
  afterFailedCall(failures: number): number {
    return backOff(this.#scale(2 * SECOND_MS, 100), failures, this.#scale(5 * MINUTE_MS, 30));
  }

  afterFailedSave(failures: number): number {
    return backOff(SECOND_MS, failures, this.#scale(30 * SECOND_MS, 100));
  }

  /** A validation or an issuance that has taken longer is polled less often. */
  betweenPolls(ageMs: number): number {
    return Math.min(Math.max(ageMs / 4, SECOND_MS / 2), this.#scale(MINUTE_MS, 60));
  }

  /** RFC 9773, section 4.3.2 suggests these bounds. */
  betweenAdvice(retryAfterMs = 6 * HOUR_MS): number {
    return Math.min(Math.max(retryAfterMs, MINUTE_MS), DAY_MS);
  }

  #scale(longestMs: number, fraction: number): number {
    return Math.min(longestMs, Math.max(this.#lifetimeMs / fraction, SECOND_MS));
  }
}

/**
 * Renews in the CA's window, or else when the certificate is due, and always before it is overdue. The time falls on a grid,
 * so that many renewals share a reload. `phase`, from 0 to 1, shifts the grid, which spreads the CA's load over its accounts.
 */
export function chooseRenewalTime(validity: Validity, window: RenewalWindow | undefined, phase: number): number {
  const stepMs = Math.max(measureLifetime(validity) / BATCHES_PER_LIFETIME, 1);
  const dueMs = findDueTime(validity);
  const { startMs, endMs } = window ?? { startMs: dueMs, endMs: dueMs + stepMs };
  const nearestMs = (Math.round((startMs + endMs) / 2 / stepMs - phase) + phase) * stepMs;
  const chosenMs = startMs <= nearestMs && nearestMs <= endMs ? nearestMs : startMs + phase * (endMs - startMs);
  return Math.floor(Math.min(chosenMs, findOverdueTime(validity)));
}

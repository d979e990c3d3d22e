/** What the issuer asks its driver to do, and what it learns in return. */
import type { AcmeError, ChallengeType, Order, RenewalWindow } from '../../../lib/acme/authority.ts';
import type { HookVerb, TxtRecord } from '../../../lib/acme/dns-challenge.ts';
import type { Certificate } from '../../../lib/certificates/certificate.ts';
import type { ConditionalWrite } from '../certificates/replica.ts';

/** What the issuer knows about an open order, beyond its record. A new issuer starts without it, and polls. */
export type OrderProgress =
  /** The tokens are spent, so this issuer may create the order. */
  | { readonly kind: 'reserved' }
  | { readonly kind: 'polled'; readonly order: Order; readonly txt?: TxtRecord }
  | { readonly kind: 'issued'; readonly certificate: Certificate }
  | { readonly kind: 'failed'; readonly reason: string; readonly retryAtMs?: number };

/** A step of the order `orderId`. */
export type OrderCall = { readonly host: string; readonly orderId: string } & (
  | { readonly kind: 'create'; readonly replaces: string | undefined }
  | { readonly kind: 'poll'; readonly url: string }
  /** Finds the TXT record that answers the order's DNS challenge. */
  | { readonly kind: 'locate'; readonly order: Order }
  | { readonly kind: 'validate'; readonly order: Order; readonly type: ChallengeType }
  | { readonly kind: 'finalize'; readonly order: Order; readonly key: string }
  | { readonly kind: 'download'; readonly url: string; readonly key: string }
);

/** It belongs to no host, so that a slow cleanup delays no certificate. */
export interface DnsCall {
  readonly kind: HookVerb | 'lookup';
  readonly host?: undefined;
  readonly challengeId: string;
  readonly txt: TxtRecord;
  /** Set for a cleanup that is not repeated if it fails. */
  readonly isLast: boolean;
}

export interface Save {
  readonly kind: 'save';
  readonly host?: string;
  readonly changes: readonly ConditionalWrite[];
  /** Logged if the changes are committed. */
  readonly event?: { readonly isFailure: boolean; readonly message: string; readonly fields: object };
}

export type Action =
  | OrderCall
  | DnsCall
  | Save
  | { readonly kind: 'connect'; readonly host?: undefined }
  /** Fetches a test challenge through the public name. */
  | { readonly kind: 'check'; readonly host: string }
  /** Asks the CA when to renew the certificate of version `versionId`. */
  | { readonly kind: 'advise'; readonly host: string; readonly versionId: string; readonly pem: string };

/** A number is the time at which to decide again. */
export type IssuerStep = Action | number;

/** Each action sets the fields that apply to it. */
export interface ActionResult {
  readonly error?: AcmeError;
  readonly isCommitted?: boolean;
  readonly checkFailure?: string | undefined;
  readonly dnsFailure?: string | undefined;
  readonly window?: RenewalWindow | undefined;
  readonly progress?: OrderProgress;
  readonly retryAfterMs?: number | undefined;
}

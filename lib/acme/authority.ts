/** What an issuer needs from a certificate authority that speaks ACME (RFC 8555 and RFC 9773). */

export type ChallengeType = 'http-01' | 'dns-01';

export interface Order {
  readonly url: string;
  readonly status: 'pending' | 'ready' | 'processing' | 'valid' | 'invalid';
  readonly authorizationUrls: readonly string[];
  readonly finalizeUrl: string;
  readonly certificateUrl?: string | undefined;
  /** Why the order or its challenge has failed. Some CAs keep such an order pending (RFC 8555, section 8.2). */
  readonly error?: string | undefined;
  readonly retryAfterMs?: number | undefined;
}

/** In Unix milliseconds. `startMs` precedes `endMs`. */
export interface RenewalWindow {
  readonly startMs: number;
  readonly endMs: number;
  /** When to ask again. */
  readonly retryAfterMs?: number | undefined;
  /** Identifies the certificate in the order that replaces it. */
  readonly certificateId: string;
}

/**
 * - `unavailable`: there was no usable response, or the CA is down for everyone. The request may have had its effect.
 * - `rate-limited`: the CA rejected the request because of a limit.
 * - `failed`: the CA could not handle this request, but may handle the same one later.
 * - `rejected`: repeating the request will not help.
 */
export type AcmeErrorKind = 'unavailable' | 'rate-limited' | 'failed' | 'rejected';

export class AcmeError extends Error {
  override readonly name = 'AcmeError';
  readonly kind: AcmeErrorKind;
  readonly retryAfterMs: number | undefined;

  constructor(kind: AcmeErrorKind, message: string, retryAfterMs?: number) {
    super(message);
    this.kind = kind;
    this.retryAfterMs = retryAfterMs;
  }
}

/** Limit on the duration of each call, including its retries. */
export const CALL_TIMEOUT_MS = 30_000;

/** Every call rejects with an {@link AcmeError}, and creates at most one order. */
export interface Authority {
  /** The CA's clock, from the Date header of its last response. The local clock if it has sent none. */
  nowMs(): number;
  /** Reads the directory, and finds or creates the account. Later calls do so again if the CA has forgotten it. */
  connect(): Promise<void>;
  /** `replaces` is a {@link RenewalWindow.certificateId}. */
  createOrder(host: string, replaces?: string): Promise<Order>;
  readOrder(url: string): Promise<Order>;
  /** Returns the token of a pending order's DNS-01 challenge. */
  readDnsToken(order: Order): Promise<string>;
  /**
   * Asks the CA to validate the challenge of each pending authorization. Call this once per order: Let's Encrypt
   * shows a challenge as pending while it validates it, and counts each repeat that fails against its limits.
   */
  requestValidation(order: Order, type: ChallengeType): Promise<{ readonly retryAfterMs?: number | undefined }>;
  /** `key` is the certificate's private key, in PEM format. */
  finalizeOrder(order: Order, host: string, key: string): Promise<Order>;
  /** Returns the chain in PEM format. */
  downloadCertificate(url: string): Promise<string>;
  /** Resolves with undefined if the CA offers no valid suggestion for the first certificate in `pem`. */
  readRenewalWindow(pem: string): Promise<RenewalWindow | undefined>;
}

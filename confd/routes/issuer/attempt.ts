/** What this issuer has learned about an open order beyond its record, and when it may ask the CA again. */
import type { TxtRecord } from '../../../lib/acme/dns-challenge.ts';
import { DAY_MS } from '../../../model/certificates/validity.ts';
import type { ActionResult, OrderCall, OrderProgress } from './actions.ts';
import type { IssuerTiming } from './timing.ts';

export class Attempt {
  readonly orderId: string;
  #progress: OrderProgress | undefined;
  #notBeforeMs = 0;
  #failure: { readonly count: number; readonly reason: string } | undefined;
  /** Counts only the pauses between calls, so that an outage or a change of issuer makes no order time out. */
  #waitedMs = 0;
  #hasRequestedValidation = false;

  constructor(orderId: string, progress?: OrderProgress) {
    this.orderId = orderId;
    this.#progress = progress;
  }

  get progress(): OrderProgress | undefined {
    return this.#progress;
  }

  /** Set once the DNS challenge has been located. */
  get txt(): TxtRecord | undefined {
    return this.#progress?.kind === 'polled' ? this.#progress.txt : undefined;
  }

  get notBeforeMs(): number {
    return this.#notBeforeMs;
  }

  get hasRequestedValidation(): boolean {
    return this.#hasRequestedValidation;
  }

  /** Why the current step is being retried. */
  get failure(): string | undefined {
    return this.#failure?.reason;
  }

  record({ kind }: OrderCall, result: ActionResult, nowMs: number, timing: IssuerTiming): void {
    const { error, progress } = result;
    const retryAfterMs = (error ?? result).retryAfterMs ?? 0;
    // The time that the validation took must not cost a certificate that the CA is already issuing.
    if (kind === 'finalize' && progress?.kind === 'polled' && progress.order.status === 'processing')
      this.#waitedMs = 0;
    const hasTimedOut = this.#waitedMs >= timing.orderMs;
    this.#progress = progress;
    if (error !== undefined) {
      // A failed request may have created an order, so it is never repeated without a new token.
      if (kind === 'create' || error.kind === 'rejected' || hasTimedOut)
        this.#progress = { kind: 'failed', reason: error.message, retryAtMs: nowMs + retryAfterMs };
      this.#failure = { count: (this.#failure?.count ?? 0) + 1, reason: error.message };
      this.#pause(nowMs, timing.afterFailedCall(this.#failure.count), retryAfterMs);
      return;
    }
    // A successful poll says nothing about the step that has failed, unless polling is all that is left to do.
    if (kind !== 'poll' || this.#isLeftToAuthority(kind, progress)) this.#failure = undefined;
    if (kind === 'validate') this.#hasRequestedValidation = true;
    if (!this.#isLeftToAuthority(kind, progress)) return;
    if (hasTimedOut) this.#progress = { kind: 'failed', reason: 'the CA has not completed the order in time' };
    this.#pause(nowMs, timing.betweenPolls(this.#waitedMs), retryAfterMs);
  }

  #pause(nowMs: number, delayMs: number, retryAfterMs: number): void {
    this.#waitedMs += delayMs;
    this.#notBeforeMs = nowMs + Math.max(delayMs, Math.min(retryAfterMs, DAY_MS));
  }

  #isLeftToAuthority(kind: OrderCall['kind'], progress: OrderProgress | undefined): boolean {
    if (progress?.kind !== 'polled') return kind === 'validate';
    const { status, error } = progress.order;
    if (kind === 'finalize') return status !== 'valid' && status !== 'invalid';
    return status === 'processing' || (status === 'pending' && this.#hasRequestedValidation && error === undefined);
  }
}

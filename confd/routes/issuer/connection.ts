/** Whether the issuer can use the CA. A failure that is not about one host pauses all calls, so it costs the others nothing. */
import type { AcmeError } from '../../../lib/acme/authority.ts';
import { DAY_MS } from '../../../model/certificates/validity.ts';
import type { Action } from './actions.ts';
import type { PauseName } from './budget.ts';
import type { Step } from './order.ts';
import { CONNECTION_MS, ORDER_PAUSE_MS_MAX, type Timing } from './timing.ts';

/** A single failure may be a lost packet. */
const REPORTED_FAILURES_MIN = 3;

export class Connection {
  /** Until when the CA has asked not to be called. */
  readonly pauses: Record<PauseName, number> = { calls: 0, orders: 0 };
  #hasClock = false;
  #isUsable = false;
  #isConnecting = false;
  #nextMs = Number.NEGATIVE_INFINITY;
  #outage: { readonly sinceMs: number; readonly failures: number; readonly error: AcmeError } | undefined;

  /** Until the CA has responded, the time is the local clock's, which must not reach a record. */
  get hasClock(): boolean {
    return this.#hasClock;
  }

  get isUsable(): boolean {
    return this.#isUsable;
  }

  get problem(): string | undefined {
    const outage = this.#outage;
    if (outage === undefined || this.#isUsable) return undefined;
    const isCertain = outage.error.kind === 'rejected' || outage.error.retryAfterMs !== undefined;
    return isCertain || outage.failures >= REPORTED_FAILURES_MIN ? outage.error.message : undefined;
  }

  measureOutage(nowMs: number): number {
    return this.#outage === undefined || this.#isUsable ? 0 : nowMs - this.#outage.sinceMs;
  }

  decide(nowMs: number): Step | undefined {
    if (this.#isConnecting) return undefined;
    return nowMs < this.#nextMs ? this.#nextMs : { kind: 'connect' };
  }

  begin(): void {
    this.#isConnecting = true;
  }

  record({ kind }: Action, error: AcmeError | undefined, nowMs: number, timing: Timing): void {
    if (kind === 'connect') this.#isConnecting = false;
    const retryAfterMs = Math.min(error?.retryAfterMs ?? 0, DAY_MS);
    if (error !== undefined && (kind === 'connect' || error.kind === 'unavailable')) {
      if (retryAfterMs > 0) this.pauses.calls = Math.max(this.pauses.calls, nowMs + retryAfterMs);
      // Calls that were in progress together count as one failure.
      if (kind !== 'connect' && !this.#isUsable) return;
      const { sinceMs = nowMs, failures = 0 } = this.#outage ?? {};
      this.#outage = { sinceMs, failures: failures + 1, error };
      this.#isUsable = false;
      this.#nextMs = nowMs + Math.max(timing.afterFailedCall(failures + 1), retryAfterMs);
    } else if (kind === 'connect') {
      this.#hasClock = this.#isUsable = true;
      this.#outage = undefined;
      this.#nextMs = nowMs + CONNECTION_MS;
    } else if (kind === 'create' && error?.kind === 'rate-limited')
      this.pauses.orders = nowMs + Math.min(retryAfterMs || ORDER_PAUSE_MS_MAX, ORDER_PAUSE_MS_MAX);
  }
}

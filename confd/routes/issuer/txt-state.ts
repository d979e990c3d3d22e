/** What this issuer knows about one TXT record, from its creation to its removal. */
import { HOOK_TIMEOUT_MS, type TxtRecord } from '../../../lib/acme/dns-challenge.ts';
import type { DnsCall } from './actions.ts';
import type { IssuerTiming } from './timing.ts';

/** With the backoff of failed orders, these span more than eight hours. */
export const CLEANUP_ATTEMPTS_MAX = 10;

/**
 * - `claimed`: this issuer has saved the record, and is about to run the hook.
 * - `inherited`: another issuer has saved the record. Its hook may not have run, or may still be running.
 * - `failed`: the hook has failed, or the record has not appeared in time. It may exist nevertheless.
 * - `removed`: nothing is left to do in the DNS.
 */
type Stage = 'claimed' | 'inherited' | 'presented' | 'visible' | 'failed' | 'removed';

export class TxtState {
  readonly id: string;
  readonly txt: TxtRecord;
  #stage: Stage;
  #sinceMs: number;
  #notBeforeMs = 0;
  #reason: string | undefined;
  #isRetired = false;
  #failedCleanups = 0;
  #cleanupFailure: string | undefined;

  constructor(id: string, txt: TxtRecord, stage: 'claimed' | 'inherited', nowMs: number) {
    this.id = id;
    this.txt = txt;
    this.#stage = stage;
    this.#sinceMs = nowMs;
  }

  get stage(): Stage {
    return this.#stage;
  }

  get notBeforeMs(): number {
    return this.#notBeforeMs;
  }

  /** Why the record has failed, or is late. */
  get reason(): string | undefined {
    return this.#reason;
  }

  /** Whether no order may rely on the record any longer. */
  get isRetired(): boolean {
    return this.#isRetired;
  }

  /** A failed cleanup frees the name, because some hooks always fail for a record that does not exist. */
  get holdsName(): boolean {
    return this.#stage !== 'removed' && this.#failedCleanups === 0;
  }

  get isLastCleanup(): boolean {
    return this.#failedCleanups === CLEANUP_ATTEMPTS_MAX - 1;
  }

  /** Set while a failed cleanup is being retried. */
  get leftover(): string | undefined {
    if (this.#stage === 'removed' || this.#cleanupFailure === undefined) return undefined;
    return `cannot remove the TXT record ${this.txt.name} (attempt ${this.#failedCleanups} of ${CLEANUP_ATTEMPTS_MAX}): ${this.#cleanupFailure}`;
  }

  /** Explains a wait for this record, or for its hook. */
  describeWait(): string {
    if (this.#stage === 'inherited')
      return `waiting up to two minutes for the previous issuer's DNS hook for ${this.txt.name}`;
    if (this.#stage === 'claimed' || this.#isRetired)
      return `waiting for the DNS hook, which is busy with ${this.txt.name}`;
    return `waiting for another order that uses the TXT record ${this.txt.name}`;
  }

  get nextCall(): DnsCall['kind'] | undefined {
    if (this.#stage === 'removed') return undefined;
    if (this.#isRetired) return 'cleanup';
    if (this.#stage === 'claimed') return 'present';
    return this.#stage === 'inherited' || this.#stage === 'presented' ? 'lookup' : undefined;
  }

  /** Must not be called while a call for the record is in progress. */
  retire(): void {
    if (this.#isRetired) return;
    this.#isRetired = true;
    // A cleanup must not overtake the hook of the other issuer.
    this.#notBeforeMs = this.#stage === 'inherited' ? this.#sinceMs + HOOK_TIMEOUT_MS : 0;
    if (this.#stage === 'claimed') this.#stage = 'removed';
  }

  record(kind: DnsCall['kind'], failure: string | undefined, nowMs: number, timing: IssuerTiming): void {
    if (kind === 'cleanup') this.#cleanupFailure = failure;
    if (kind === 'lookup') this.#recordLookup(failure, nowMs, timing);
    else if (kind === 'present') {
      this.#stage = failure === undefined ? 'presented' : 'failed';
      this.#reason = failure;
      this.#sinceMs = nowMs;
    } else if (failure === undefined || ++this.#failedCleanups === CLEANUP_ATTEMPTS_MAX) this.#stage = 'removed';
    else this.#notBeforeMs = nowMs + timing.afterFailedOrder(this.#failedCleanups);
  }

  #recordLookup(failure: string | undefined, nowMs: number, timing: IssuerTiming): void {
    if (failure === undefined) {
      this.#stage = 'visible';
      this.#reason = undefined;
      this.#notBeforeMs = nowMs + timing.settlingMs;
      return;
    }
    const ageMs = nowMs - this.#sinceMs;
    this.#notBeforeMs = nowMs + timing.betweenPolls(ageMs);
    if (this.#stage === 'presented' && ageMs >= timing.patienceMs)
      this.#reason = `the TXT record ${this.txt.name} is not visible: ${failure}; with split DNS, set --acme-dns-resolver`;
    if (this.#stage === 'inherited' && ageMs >= HOOK_TIMEOUT_MS) this.retire();
    else if (this.#stage === 'presented' && ageMs >= timing.propagationMs) this.#stage = 'failed';
  }
}

/** What the issuer remembers about a host. It is lost with the issuer, at no cost to the limits. */
import type { RecordPath } from '../../../model/certificates/record-keys.ts';
import type { OpenOrder, OrderRecord } from '../../../model/certificates/records.ts';
import { toWildcard } from '../../../model/routes/route.ts';
import type { Action, ActionResult } from './actions.ts';
import { Attempt } from './attempt.ts';
import { type CertificateDemand, findRegisteredDomain } from './budget.ts';
import { Renewal } from './renewal.ts';
import type { IssuerTiming } from './timing.ts';
import type { Obstacle } from './view.ts';

/** How long a passed test challenge counts. */
const CHECK_VALID_MS = 300_000;

/** The outcome of the last test challenge. */
interface Check {
  readonly failure?: string;
  /** Consecutive failures. */
  readonly failures: number;
  readonly staleAtMs: number;
}

const UNCHECKED: Check = { failures: 0, staleAtMs: 0 };

export interface OpenHost {
  readonly state: HostIssuance;
  readonly record: OrderRecord;
  readonly order: OpenOrder;
  readonly attempt: Attempt;
  /** Unset if the host has lost its route, or has got another certificate. Its order then rests. */
  readonly isWanted: boolean;
}

export class HostIssuance implements CertificateDemand {
  readonly host: string;
  readonly domain: string;
  readonly registerPath: RecordPath<'acme'>;
  readonly recordPath: RecordPath<'orders'>;
  /** Undefined if the host is a wildcard itself. */
  readonly wildcard: { readonly host: string; readonly registerPath: RecordPath<'acme'> } | undefined;
  /** The last service that had the route. */
  service = '';
  readonly renewal = new Renewal();
  check = UNCHECKED;
  /** Since when the host has been waiting for the load balancers to be able to answer its challenge. */
  waitingSinceMs: number | undefined;
  obstacle: Obstacle | undefined;
  #attempt: Attempt | undefined;

  constructor(host: string) {
    this.host = host;
    this.domain = findRegisteredDomain(host);
    this.registerPath = `acme/${host}`;
    this.recordPath = `orders/${host}`;
    const wildcard = toWildcard(host);
    this.wildcard = wildcard === host ? undefined : { host: wildcard, registerPath: `acme/${wildcard}` };
  }

  /** If a record with this random ID appears, the tokens have been spent, even if the store's response is lost. */
  expect(orderId: string): void {
    this.#attempt = new Attempt(orderId, { kind: 'reserved' });
  }

  /** Returns the attempt at the order that the record names, which may be another issuer's. */
  follow(orderId: string): Attempt {
    if (this.#attempt?.orderId !== orderId) this.#attempt = new Attempt(orderId);
    return this.#attempt;
  }

  stopWaiting(): void {
    this.check = UNCHECKED;
    this.waitingSinceMs = this.obstacle = undefined;
  }

  record(action: Action, result: ActionResult, nowMs: number, timing: IssuerTiming): void {
    if (action.kind === 'check') this.#recordCheck(result.checkFailure, nowMs, timing);
    else if (action.kind === 'advise') this.renewal.record(action.versionId, result, nowMs, timing);
    else if ('orderId' in action && action.orderId === this.#attempt?.orderId)
      this.#attempt.record(action, result, nowMs, timing);
  }

  #recordCheck(reason: string | undefined, nowMs: number, timing: IssuerTiming): void {
    const failures = this.check.failures + 1;
    const failure = `http://${this.host} does not reach these load balancers: ${reason}`;
    this.check =
      reason === undefined
        ? { failures: 0, staleAtMs: nowMs + CHECK_VALID_MS }
        : { failure, failures, staleAtMs: nowMs + timing.afterFailedCall(failures) };
  }
}

/** Maintains an instance's status report for one configuration in the store. */
import { randomUUID } from 'node:crypto';
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { Backoff } from '../../lib/async/wait.ts';
import type { SubscriberReport } from '../../model/releases/report.ts';
import type { RolloutMember } from '../../model/rollouts/records.ts';
import type { EtcdClient } from '../kv/api.ts';
import { DENIED_RETRY_MS, isDenial } from '../kv/denial.ts';
import { ManagedKeys } from '../presence/kept-keys.ts';
import type { DesiredKeys } from '../presence/lease-writer.ts';

export const REPORT_TTL_SECONDS = 30;
const RETRY_MIN_MS = 1_000;
/** A user who may only read is always denied, so retry only rarely. */
const DENIED_REPORT_RETRY_MS = 10 * DENIED_RETRY_MS;
const RETRY_MAX_MS = 10_000;
const PROCESS_ID = randomUUID();

export interface SubscriberKeyOptions {
  readonly signal?: AbortSignal;
  onDenied?(): void;
}

export class SubscriberKey extends ManagedKeys {
  key: string;
  protected override readonly title: string;
  readonly #backoff: DenialBackoff;
  readonly #onDenied: (() => void) | undefined;
  #text = '';

  constructor(client: EtcdClient, key: string, { signal, onDenied }: SubscriberKeyOptions = {}) {
    const backoff = new DenialBackoff(RETRY_MIN_MS, RETRY_MAX_MS);
    super(client, { ttlSeconds: REPORT_TTL_SECONDS, ...(signal && { signal }) }, { backoff });
    this.key = key;
    this.title = `key ${key}`;
    this.#backoff = backoff;
    this.#onDenied = onDenied;
  }

  get isDenied(): boolean {
    return isDenial(this.problem);
  }

  update(report: Omit<SubscriberReport, 'process'> & { readonly rollout?: RolloutMember }): void {
    const text = JSON.stringify({ ...report, process: PROCESS_ID });
    if (text === this.#text) return;
    this.#text = text;
    this.reconcile();
  }

  /** With `leaveKey`, the key remains until its lease expires, so that a successor can take it over. */
  override close(leaveKey = false): Promise<void> {
    return leaveKey ? this.handOver() : super.close();
  }

  protected override wanted(): DesiredKeys {
    return new Map([[this.key, Buffer.from(this.#text)]]);
  }

  /** Handles only key conflicts and denials. Other errors are store problems, which are reported elsewhere. */
  protected override reportProblem(problem: Error, previous: Error | undefined): void {
    // Workers on one host often share an instance name, but each needs its own key to show that it survived a canary.
    const isTaken = problem instanceof RosterError && problem.status === GrpcStatus.ALREADY_EXISTS;
    if (isTaken && !this.key.endsWith(PROCESS_ID)) {
      this.key += `@${PROCESS_ID}`;
      this.reconcile();
    }
    this.#backoff.isDenied = isDenial(problem);
    if (isDenial(problem) && !isDenial(previous)) this.#onDenied?.();
  }
}

class DenialBackoff extends Backoff {
  isDenied = false;

  override next(): number {
    return this.isDenied ? DENIED_REPORT_RETRY_MS : super.next();
  }
}

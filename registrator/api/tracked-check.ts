/** A check of a registered service together with its last result, which callers of the API can read. */

import { messageOf } from '../../lib/host/log.ts';
import { type Check, type CheckState, CheckWarning, type ProbeState, Verdict } from '../health/check.ts';
import type { Heartbeats } from '../health/heartbeats.ts';

export type CheckStatus = 'passing' | 'warning' | 'critical';

/** What a check does: Consul's names. */
export type CheckKind = 'http' | 'tcp' | 'grpc' | 'script' | 'ttl';

export interface TrackedOptions {
  /** Unique on this agent. */
  readonly id: string;
  readonly kind: CheckKind;
  readonly check: Check;
  /** Called after every result. */
  readonly onResult: (tracked: TrackedCheck) => void;
  readonly deregisterAfterMs?: number | undefined;
  /** For a check with a TTL: the key under which its heartbeats are recorded. */
  readonly heartbeat?: string | undefined;
}

export class TrackedCheck {
  readonly id: string;
  readonly kind: CheckKind;
  /** Equal for two checks that do the same. */
  readonly key: string;
  /** The service is deregistered when the check has been critical for so long. */
  deregisterAfterMs: number | undefined;
  /** The check to run; it records its results here. */
  readonly check: Check;
  readonly #heartbeat: string | undefined;
  readonly #onResult: TrackedOptions['onResult'];
  readonly #verdict: Verdict;
  #hasResult = false;
  #warned = false;
  #output = '';
  #criticalSinceMs = performance.now();

  constructor({ id, kind, check, heartbeat, onResult, deregisterAfterMs }: TrackedOptions) {
    const { text, details } = check.probe;
    this.id = id;
    this.kind = kind;
    this.deregisterAfterMs = deregisterAfterMs;
    this.#heartbeat = heartbeat;
    this.#onResult = onResult;
    this.#verdict = new Verdict(check);
    const run = async (timeoutMs: number, signal?: AbortSignal): Promise<void> => {
      try {
        await check.probe.run(timeoutMs, signal);
      } catch (error) {
        // A canceled probe says nothing about the service.
        if (signal?.aborted) throw error;
        this.#warned = error instanceof CheckWarning;
        this.#record(this.#warned, messageOf(error));
        throw error;
      }
      // With a TTL, the last report decides.
      if (heartbeat === undefined) this.#warned = false;
      this.#record(true, heartbeat === undefined ? '' : this.#output);
    };
    const save = (): ProbeState => ({
      ...check.probe.save?.(),
      result: { warning: this.#warned, output: this.#output },
    });
    const restore = (state: CheckState): void => {
      check.probe.restore?.(state);
      // A status that was reported to this process is newer.
      if (this.#hasResult) return;
      this.#verdict.restore(state.health);
      this.#warned = state.result?.warning ?? false;
      this.#output = state.result?.output ?? '';
    };
    // Two equal checks of a service are told apart by the id, so that both get results.
    this.check = { ...check, probe: { ...check.probe, text, details: [id, details], run, save, restore } };
    this.key = JSON.stringify(this.check);
  }

  get status(): CheckStatus {
    if (this.#verdict.health !== 'up') return 'critical';
    return this.#warned ? 'warning' : 'passing';
  }

  /** Why the last probe failed, or the text of the last report; empty if it passed. */
  get output(): string {
    return this.#output;
  }

  /** Whether callers report the status of this check. */
  get hasTtl(): boolean {
    return this.#heartbeat !== undefined;
  }

  /** Milliseconds since the check last passed, or since it was created; 0 while it passes. */
  get criticalMs(): number {
    return this.status === 'critical' ? performance.now() - this.#criticalSinceMs : 0;
  }

  /** Records a status that the service has reported itself. Has no effect on checks without a TTL. */
  report(status: CheckStatus, output: string, heartbeats: Heartbeats): void {
    if (this.#heartbeat === undefined) return;
    heartbeats.beat(this.#heartbeat, status === 'critical' ? output || 'the service reported a failure' : '');
    this.#warned = status === 'warning';
    this.#record(status !== 'critical', output);
  }

  #record(passed: boolean, output: string): void {
    const changed = this.#verdict.count(passed);
    this.#hasResult = true;
    this.#output = output;
    if (changed && !passed) this.#criticalSinceMs = performance.now();
    this.#onResult(this);
  }
}

/** A registered service's check and its latest result, which API clients can read. */

import { type Check, type CheckState, CheckWarning, HealthTracker, type Probe } from '../../../health-checks/check.ts';
import { type CheckContext, type CheckDefinition, makeCheck } from '../../../health-checks/definition.ts';
import { Heartbeats, NO_HEARTBEAT_MESSAGE, REPORTED_FAILURE_MESSAGE } from '../../../health-checks/heartbeats.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { findLocalError } from '../../../lib/net/local-errors.ts';
import type { CheckResult, CheckStatus } from '../../../model/services/check-result.ts';
import type { RegisteredCheck } from '../../definitions/native/registration.ts';
import { sanitizeText } from '../../service/sanitize-text.ts';
import { type AgentService, fullName } from '../../service/service.ts';

/** A TTL probe only reads memory, so a short interval costs little. */
const TTL_INTERVAL_MS = 100;

export interface TrackedCheckOptions {
  readonly service: AgentService;
  readonly context: CheckContext;
  /**
   * True if the registration was restored from a previous agent process, in which case its initial status does not
   * start a new TTL.
   */
  readonly isRestored: boolean;
  /** Called after every result. `hasChanged` refers to {@link TrackedCheck.published}. */
  readonly onResult: (tracked: TrackedCheck, hasChanged: boolean) => void;
}

export class TrackedCheck {
  /** Unique on this agent. */
  readonly id: string;
  /** Identical for checks that behave the same. */
  readonly key: string;
  /** The check to run. It records its results in this object. */
  readonly check: Check;
  /** May be replaced by a definition with the same {@link key}. */
  registered: RegisteredCheck;
  readonly #options: TrackedCheckOptions;
  /** Private to this check, so that no heartbeat outlives it. */
  readonly #heartbeats = new Heartbeats();
  readonly #healthTracker: HealthTracker;
  #resultCount = 0;
  #isInherited = false;
  #isWarning: boolean;
  #failures = 0;
  #output = '';
  #publishedOutput = '';
  #criticalSinceMs = performance.now();
  #resolveFirstResult = (): void => {};
  /** Resolves with the first result, or when the check is closed. */
  readonly firstResult = new Promise<void>((resolve) => {
    this.#resolveFirstResult = resolve;
  });

  constructor(registered: RegisteredCheck, options: TrackedCheckOptions) {
    const { id, definition, place, status } = registered;
    const { service, context, isRestored } = options;
    let check = makeCheck(definition, { ...service, ip: service.consul?.hostname ?? service.ip, ...place }, context);
    if (definition.ttl !== undefined) {
      const probe = this.#heartbeats.probe(fullName(service), definition.ttl, check.initiallyUp && !isRestored);
      check = { ...check, intervalMs: TTL_INTERVAL_MS, probe };
    }
    this.id = id;
    this.registered = registered;
    this.#options = options;
    this.#healthTracker = new HealthTracker(check);
    this.#isWarning = status === 'warning';
    this.check = { ...check, probe: this.#observe(check.probe) };
    this.key = JSON.stringify(this.check);
  }

  get status(): CheckStatus {
    if (this.#healthTracker.health !== 'up') return 'critical';
    return this.#isWarning || this.#failures >= (this.registered.warnAfter ?? Number.POSITIVE_INFINITY)
      ? 'warning'
      : 'passing';
  }

  /** The last probe's error (empty if it passed), or the output of the last report. */
  get output(): string {
    return this.#output;
  }

  get result(): CheckResult {
    const { id, name = `Service '${this.#options.service.name}' check`, notes = '', definition } = this.registered;
    return { id, name, status: this.status, notes, output: this.#output, type: getCheckType(definition) };
  }

  /** The result with the first output seen in the current status, so that output changes alone cause no writes. */
  get published(): CheckResult {
    return { ...this.result, output: this.#publishedOutput };
  }

  /** Whether this is a TTL check, whose status is reported by API clients. */
  get hasTtl(): boolean {
    return this.registered.definition.ttl !== undefined;
  }

  /** Whether the check has been critical for so long that its service must be deregistered. */
  get isOverdue(): boolean {
    const { deregisterAfterMs = Number.POSITIVE_INFINITY } = this.registered;
    return this.status === 'critical' && performance.now() - this.#criticalSinceMs >= deregisterAfterMs;
  }

  /** Records a status reported by the service itself. Has no effect on non-TTL checks. */
  report(status: CheckStatus, output: string): void {
    if (!this.hasTtl) return;
    this.#heartbeats.recordHeartbeat(
      fullName(this.#options.service),
      status === 'critical' ? output || REPORTED_FAILURE_MESSAGE : '',
    );
    this.#record(status, output, true);
  }

  /** A redefined check keeps its status until its first result, as in Consul. */
  inherit(previous: TrackedCheck): void {
    if (this.hasTtl) this.report(previous.status, previous.output);
    else {
      this.#adopt(previous.#healthTracker.health, previous.status === 'warning', previous.output);
      this.#isInherited = true;
    }
  }

  close(): void {
    this.#resolveFirstResult();
  }

  #observe(probe: Probe): Probe {
    return {
      ...probe,
      // Include the ID to distinguish identical checks on one service, so that both get results.
      details: [this.id, probe.details],
      run: (timeoutMs, signal) => this.#run(probe, timeoutMs, signal),
      inheritedHealth: () => (this.#isInherited ? this.#healthTracker.health : undefined),
      save: () => ({ ...probe.save?.(), result: { warning: this.#isWarning, output: this.#output } }),
      restore: (state) => {
        probe.restore?.(state);
        // A status reported to this process is newer than the saved status.
        if (this.#resultCount > 0) return;
        this.#adopt(state.health, state.result?.warning ?? false, state.result?.output ?? '');
        // Deferred because the health monitor is still starting this check.
        queueMicrotask(() => this.#options.onResult(this, true));
      },
    };
  }

  async #run(probe: Probe, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const results = this.#resultCount;
    // Ignore the result if the probe was canceled, or if a newer heartbeat arrived while it ran.
    const isCurrent = (): boolean => !signal?.aborted && results === this.#resultCount;
    try {
      await probe.run(timeoutMs, signal);
    } catch (error) {
      const output = toErrorMessage(error);
      if (isCurrent() && findLocalError(error) === undefined)
        this.#record(error instanceof CheckWarning ? 'warning' : 'critical', output);
      throw error;
    }
    if (!isCurrent()) return;
    if (this.hasTtl) this.#record(this.#isWarning ? 'warning' : 'passing', this.#output);
    else this.#record('passing', '');
  }

  #adopt(health: CheckState['health'], isWarning: boolean, output: string): void {
    this.#healthTracker.restore(health);
    this.#isWarning = isWarning;
    this.#output = output;
    this.#publishedOutput = sanitizeText(output);
  }

  #record(result: CheckStatus, output: string, isReported = false): void {
    const [status, publishedOutput] = [this.status, this.#publishedOutput];
    const hasFailed = result === 'critical';
    if (this.#healthTracker.record(!hasFailed, isReported) && hasFailed) this.#criticalSinceMs = performance.now();
    if (!hasFailed) this.#isWarning = result === 'warning';
    this.#failures = hasFailed ? this.#failures + 1 : 0;
    this.#resultCount++;
    this.#resolveFirstResult();
    // Consul clients expect to read back only the output that they sent.
    const isPlaceholder =
      this.#options.service.consul !== undefined && [NO_HEARTBEAT_MESSAGE, REPORTED_FAILURE_MESSAGE].includes(output);
    this.#output = isPlaceholder ? '' : output.slice(0, this.registered.outputCharsMax);
    const isFirstOutput = publishedOutput === '' && this.#output !== '' && result === status;
    if (this.status !== status || isFirstOutput) this.#publishedOutput = sanitizeText(this.#output);
    this.#options.onResult(this, this.status !== status || this.#publishedOutput !== publishedOutput);
  }
}

/** Returns Consul's name for the check type. */
function getCheckType(definition: CheckDefinition): string {
  return (['ttl', 'http', 'tcp', 'grpc'] as const).find((type) => definition[type] !== undefined) ?? 'script';
}

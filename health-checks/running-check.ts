/** Runs a check until it is closed. The first probe starts immediately, and probes never overlap. */
import { findLocalError } from '../lib/net/local-errors.ts';
import {
  type Check,
  type CheckFailure,
  type CheckState,
  CheckWarning,
  type Health,
  HealthTracker,
  InconclusiveResult,
  ReportedFailure,
} from './check.ts';

/**
 * Maximum random fraction added to or subtracted from each interval, so that a host's checks do not run in lockstep.
 */
const JITTER_RATIO = 0.1;
/** Caps the interval until the first success, so that a new service is registered quickly. */
const START_INTERVAL_MS = 1_000;

export interface RunningCheckOptions {
  /** This check's state from the previous agent process. */
  readonly savedState?: CheckState | undefined;
  /** Called after every heartbeat, which changes the state even if the health stays the same. */
  readonly onNews?: (() => void) | undefined;
  /** Called after every probe that could not run. */
  readonly onLocalError?: ((code: string) => void) | undefined;
}

export class RunningCheck {
  readonly #check: Check;
  readonly #onChange: () => void;
  readonly #onLocalError: RunningCheckOptions['onLocalError'];
  readonly #healthTracker: HealthTracker;
  readonly #startedMs = performance.now();
  #resolveInitialResult: () => void = () => {};
  #probeCount = 0;
  #hasPassed = false;
  #reason = '';
  #isInconclusive = false;
  #localError: string | undefined;
  #failure: CheckFailure | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isProbing = false;
  /** An update arrived after the current probe started, so its result may be stale. */
  #needsRerun = false;
  /** The current probe started before {@link recheck}, so its result is discarded. */
  #isProbeStale = false;
  /** No probe has passed since {@link recheck}. */
  #isRechecking = false;
  readonly #closeController = new AbortController();
  /** Number of probes after which {@link initialResult} resolves. */
  #probesNeeded: number;
  readonly #unsubscribe: (() => void) | undefined;
  /** Resolves after enough probes for a healthy service to become `up`, or when the check is closed. */
  readonly initialResult = new Promise<void>((resolve) => {
    this.#resolveInitialResult = resolve;
  });

  /** `onChange` is called whenever `health` or `isInconclusive` changes. */
  constructor(check: Check, onChange: () => void, { savedState, onNews, onLocalError }: RunningCheckOptions = {}) {
    this.#check = check;
    this.#onChange = onChange;
    this.#onLocalError = onLocalError;
    this.#healthTracker = new HealthTracker(check);
    this.#probesNeeded = check.rise;
    const inherited = check.probe.inheritedHealth?.();
    if (savedState !== undefined) this.#restore(savedState);
    else if (inherited !== undefined) this.#healthTracker.restore(inherited === 'up' ? 'up' : 'starting');
    void this.#probe();
    this.#unsubscribe = check.probe.onNews?.(() => {
      onNews?.();
      this.#probeSoon();
    });
  }

  get health(): Health {
    return this.#healthTracker.health;
  }

  /** Whether the check is only presumed to be `up`, until its first result. */
  get isUnconfirmed(): boolean {
    return this.#healthTracker.isUnconfirmed;
  }

  /** Whether the check is `up` only because its last probe had no evidence of a failure. */
  get isInconclusive(): boolean {
    return this.#isInconclusive;
  }

  /** Why the last probe failed; empty if it passed. */
  get reason(): string {
    return this.#reason;
  }

  /** Undefined unless the check is failing. Keeps the initial output for as long as the failure lasts. */
  get failure(): CheckFailure | undefined {
    return this.#failure;
  }

  /**
   * An error code such as `EMFILE`, set while the agent lacks the resources to run a probe. The previous result is
   * retained in the meantime.
   */
  get localError(): string | undefined {
    return this.#localError;
  }

  save(): CheckState {
    // Otherwise an agent in a crash loop would renew a restored `up` forever.
    const isPresumed = this.isUnconfirmed || (this.health === 'up' && this.#hasPassed && this.#probeCount === 0);
    return { ...this.#check.probe.save?.(), health: isPresumed ? 'unconfirmed' : this.health, failure: this.#failure };
  }

  /** Probes immediately. An `up` state is unconfirmed until the result arrives. */
  recheck(): void {
    if (this.health === 'up' && this.#hasPassed) this.#healthTracker.restore('unconfirmed');
    this.#isProbeStale = this.#isProbing;
    this.#isRechecking = true;
    this.#probeSoon();
  }

  close(): void {
    this.#closeController.abort();
    this.#unsubscribe?.();
    clearTimeout(this.#timer);
    this.#resolveInitialResult();
  }

  #restore(saved: CheckState): void {
    this.#check.probe.restore?.(saved);
    this.#healthTracker.restore(saved.health);
    this.#failure = saved.failure;
    this.#hasPassed = this.health === 'up';
    if (this.health !== 'starting') this.#probesNeeded = 1;
  }

  #probeSoon(): void {
    clearTimeout(this.#timer);
    if (this.#isProbing) this.#needsRerun = true;
    else void this.#probe();
  }

  async #probe(): Promise<void> {
    const { probe, timeoutMs, intervalMs } = this.#check;
    const startedMs = performance.now();
    this.#isProbing = true;
    this.#needsRerun = false;
    this.#isProbeStale = false;
    let reason = '';
    let localError: string | undefined;
    let isReported = false;
    let isInconclusive = false;
    try {
      await probe.run(timeoutMs, this.#closeController.signal);
    } catch (error) {
      localError = findLocalError(error);
      isReported = error instanceof ReportedFailure;
      isInconclusive = error instanceof InconclusiveResult;
      if (!(error instanceof CheckWarning))
        reason = error instanceof Error ? error.message || error.name : String(error);
    }
    if (reason === '') this.#hasPassed = true;
    this.#isProbing = false;
    if (this.#closeController.signal.aborted) return;
    if (this.#isProbeStale) return this.#probeSoon();
    this.#localError = localError;
    if (localError === undefined) this.#recordResult(reason, isReported, isInconclusive);
    else this.#onLocalError?.(localError);
    if (this.#needsRerun) {
      void this.#probe();
      return;
    }
    const delayMs = this.#hasPassed && !this.#isRechecking ? intervalMs : Math.min(intervalMs, START_INTERVAL_MS);
    const jitter = 1 - JITTER_RATIO + 2 * JITTER_RATIO * Math.random();
    this.#timer = setTimeout(() => void this.#probe(), Math.max(0, delayMs * jitter - (performance.now() - startedMs)));
  }

  /** `reason` is empty if the probe passed. */
  #recordResult(reason: string, isReported: boolean, isInconclusive: boolean): void {
    const { probe, graceMs } = this.#check;
    const wasInconclusive = this.#isInconclusive;
    if (reason === '') this.#isInconclusive = isInconclusive;
    if (reason === '') this.#isRechecking = false;
    this.#reason = reason;
    const isServing = this.#hasPassed || (isReported && this.health === 'up');
    const shouldCount = isServing || performance.now() - this.#startedMs >= graceMs;
    if (shouldCount && this.#healthTracker.record(reason === '', isReported)) {
      const check = probe.title ?? probe.text;
      this.#failure = reason === '' ? undefined : { check, sinceMs: Date.now(), output: reason };
      this.#onChange();
    } else if (this.#isInconclusive !== wasInconclusive) this.#onChange();
    if (++this.#probeCount >= this.#probesNeeded) this.#resolveInitialResult();
  }
}

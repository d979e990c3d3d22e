/** Defines health checks and how their results determine a service's health. The probes are in probes.ts. */

/** A single test of whether a service is healthy. */
export interface Probe {
  /** Human-readable description. Two probes are identical if their descriptions and details match. */
  readonly text: string;
  /** Shorter description that omits potentially secret arguments, for publishing to the store. Defaults to `text`. */
  readonly title?: string;
  /** Additional settings that distinguish the probe. They may contain secrets and are never displayed. */
  readonly details?: unknown;
  /**
   * Resolves if the service is healthy. Otherwise, or after `timeoutMs`, rejects with the reason. A {@link
   * CheckWarning} rejection keeps the service in rotation. `signal` is aborted when the result is no longer needed.
   */
  run(timeoutMs: number, signal?: AbortSignal): Promise<void>;
  /**
   * Calls `listener` when the result may have changed, so the caller need not wait for the next run. Returns an
   * unsubscribe function.
   */
  onNews?(listener: () => void): () => void;
  /** Returns the health of the check being replaced, which applies until new results change it. */
  inheritedHealth?(): Health | undefined;
  /** Returns the state that the probe keeps between runs. */
  save?(): ProbeState;
  /** Called before the first run with this check's state from the previous agent process. */
  restore?(state: CheckState): void;
}

export interface TtlHeartbeat {
  /** Milliseconds on the host's monotonic clock, which all processes share until the next boot. */
  readonly atMs: number;
  /** Empty if the service reported that it is healthy. */
  readonly failure: string;
}

interface ProbeState {
  readonly heartbeat?: TtlHeartbeat | undefined;
  /** The last result that API clients can read. */
  readonly result?: { readonly warning: boolean; readonly output: string } | undefined;
}

/** The state of a check that survives an agent restart. */
export interface CheckState extends ProbeState {
  /**
   * `unconfirmed` means that the check was `up`, but possibly long ago, so the next result alone determines the health.
   */
  readonly health: Health | 'unconfirmed';
  readonly failure?: CheckFailure | undefined;
}

/** A problem that does not make the service unhealthy. */
export class CheckWarning extends Error {
  override name = 'CheckWarning';
}

/** The probe could not tell whether the service is healthy. The service stays in rotation, as unchecked. */
export class InconclusiveResult extends CheckWarning {
  override name = 'InconclusiveResult';
}

/** A failure reported by the service itself, which needs no additional probe to confirm it. */
export class ReportedFailure extends Error {
  override name = 'ReportedFailure';
}

export interface Check {
  readonly probe: Probe;
  /** Time from the start of one probe to the start of the next. */
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Number of consecutive successes required to mark the service `up`. */
  readonly rise: number;
  /** Number of consecutive failures required to mark the service `failing`. */
  readonly fall: number;
  /** Startup grace period during which failures are ignored, unless a probe has already passed. */
  readonly graceMs: number;
  /** Whether the service is considered healthy until the check fails. */
  readonly initiallyUp: boolean;
  /** Called whenever the check's health changes. */
  readonly onHealth?: (health: Health) => void;
}

export const CHECK_INTERVAL_MIN_MS = 100;

export const CHECK_DEFAULTS = {
  intervalMs: 500,
  /** Generous, because an overloaded fleet slows down everywhere at once and must not fail all of its checks. */
  timeoutMs: 5_000,
  rise: 1,
  fall: 2,
  graceMs: 10_000,
  initiallyUp: false,
} as const satisfies Omit<Check, 'probe'>;

/** Describes why a check started failing. */
export interface CheckFailure {
  /** Description of the check. */
  readonly check: string;
  /** Unix time in milliseconds. */
  readonly sinceMs: number;
  /** The probe's output. */
  readonly output: string;
}

export type Health = 'starting' | 'up' | 'failing';

/** Derives health from probe results, using the `rise` and `fall` thresholds. */
export class HealthTracker {
  readonly #riseThreshold: number;
  readonly #fallThreshold: number;
  #streak = 0;
  #isUnconfirmed = false;
  health: Health;

  constructor({ rise, fall, initiallyUp }: Pick<Check, 'rise' | 'fall' | 'initiallyUp'>) {
    this.#riseThreshold = rise;
    this.#fallThreshold = fall;
    this.health = initiallyUp ? 'up' : 'starting';
  }

  /** Whether `health` is a restored `up` that no result has confirmed yet. */
  get isUnconfirmed(): boolean {
    return this.#isUnconfirmed;
  }

  restore(health: CheckState['health']): void {
    this.#isUnconfirmed = health === 'unconfirmed';
    this.health = health === 'unconfirmed' ? 'up' : health;
  }

  /** Records a result. Returns true if it changed or confirmed the health. */
  record(passed: boolean, isReported = false): boolean {
    if (this.#isUnconfirmed || (isReported && !passed && this.health === 'up')) {
      this.#streak = 0;
      this.restore(passed ? 'up' : 'failing');
      return true;
    }
    if (this.health === (passed ? 'up' : 'failing')) {
      this.#streak = 0;
      return false;
    }
    // From `starting` the service can become `up` or `failing`; an opposite result starts a new streak.
    const step = passed ? 1 : -1;
    this.#streak = Math.sign(this.#streak) === step ? this.#streak + step : step;
    if (Math.abs(this.#streak) < (passed ? this.#riseThreshold : this.#fallThreshold)) return false;
    this.#streak = 0;
    this.health = passed ? 'up' : 'failing';
    return true;
  }
}

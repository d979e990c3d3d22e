/** Defines health checks, and how their results determine the health of a service. The probes are in probes.ts. */

/** Tests once per run whether a service is healthy. */
export interface Probe {
  /** Description for people. Probes with equal descriptions and details are the same probe. */
  readonly text: string;
  /** Shorter description, without arguments that may be secret, for readers of the store; default: `text`. */
  readonly title?: string;
  /** Further settings that distinguish the probe. They may be secret, and are never shown. */
  readonly details?: unknown;
  /**
   * Resolves if the service is healthy. Rejects with the reason if it is not, or after `timeoutMs`; with a {@link
   * CheckWarning} if the service stays in use. `signal` fires when the result is no longer needed.
   */
  run(timeoutMs: number, signal?: AbortSignal): Promise<void>;
  /** Calls `listener` when there is news, so that nobody waits for the next run. Returns a function that ends this. */
  onNews?(listener: () => void): () => void;
  /** Returns the health of the check that this one replaces, which holds until the results say otherwise. */
  inheritedHealth?(): Health | undefined;
  /** Returns what the probe itself remembers between runs. */
  save?(): ProbeState;
  /** Called before the first run, with the state of this check in the previous agent process. */
  restore?(state: CheckState): void;
}

export interface Heartbeat {
  /** Milliseconds on the host's monotonic clock, which all processes share until the next boot. */
  readonly atMs: number;
  /** Empty if the service reported that it is healthy. */
  readonly failure: string;
}

export interface ProbeState {
  readonly heartbeat?: Heartbeat | undefined;
  /** The last result that API clients can read. */
  readonly result?: { readonly warning: boolean; readonly output: string } | undefined;
}

/** The state of a check that survives an agent restart. */
export interface CheckState extends ProbeState {
  /** `unconfirmed`: the check was `up`, but possibly long ago, so the next result alone decides. */
  readonly health: Health | 'unconfirmed';
  readonly failure?: CheckFailure | undefined;
}

/** A problem that does not make the service fail. */
export class CheckWarning extends Error {
  override name = 'CheckWarning';
}

/** A failure that the service has reported itself, so no additional probe needs to confirm it. */
export class ReportedFailure extends Error {
  override name = 'ReportedFailure';
}

export interface Check {
  readonly probe: Probe;
  /** Time from the start of one probe to the start of the next. */
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Successes in a row that make the service `up`. */
  readonly rise: number;
  /** Failures in a row that make the service `failing`. */
  readonly fall: number;
  /** Time after the start in which failures do not count, unless a probe has already passed. */
  readonly graceMs: number;
  /** The service counts as healthy until the check has failed. */
  readonly initiallyUp: boolean;
  /** Called after every change of the check's health. */
  readonly onHealth?: (health: Health) => void;
}

export const CHECK_INTERVAL_MIN_MS = 100;

export const CHECK_DEFAULTS = {
  intervalMs: 500,
  /** An overloaded fleet is slow everywhere at once, and must not fail all its checks. */
  timeoutMs: 5_000,
  rise: 1,
  fall: 2,
  graceMs: 10_000,
  initiallyUp: false,
} as const satisfies Omit<Check, 'probe'>;

/** Why a check has begun to fail. */
export interface CheckFailure {
  /** What is tested. */
  readonly check: string;
  /** Milliseconds since 1970. */
  readonly sinceMs: number;
  /** What the probe said. */
  readonly output: string;
}

export type Health = 'starting' | 'up' | 'failing';

/** Derives the health from the results, using `rise` and `fall`. */
export class Verdict {
  readonly #rise: number;
  readonly #fall: number;
  #streak = 0;
  #isUnconfirmed = false;
  health: Health;

  constructor({ rise, fall, initiallyUp }: Pick<Check, 'rise' | 'fall' | 'initiallyUp'>) {
    this.#rise = rise;
    this.#fall = fall;
    this.health = initiallyUp ? 'up' : 'starting';
  }

  /** Whether `health` is a restored `up` that still needs a result. */
  get isUnconfirmed(): boolean {
    return this.#isUnconfirmed;
  }

  restore(health: CheckState['health']): void {
    this.#isUnconfirmed = health === 'unconfirmed';
    this.health = health === 'unconfirmed' ? 'up' : health;
  }

  /** Counts one result. Returns true if it changed or confirmed the health. */
  count(passed: boolean, isReported = false): boolean {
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
    if (Math.abs(this.#streak) < (passed ? this.#rise : this.#fall)) return false;
    this.#streak = 0;
    this.health = passed ? 'up' : 'failing';
    return true;
  }
}

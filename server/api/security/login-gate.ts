/**
 * Throttles password checks. Limits concurrent checks per address, so that one client cannot fill the queue, and the
 * rate of failed logins per address and user. Successful logins do not count against that rate.
 */

/** Maximum number of concurrent password checks per address. */
export const LOGINS_PER_ADDRESS_MAX = 16;
/** Burst size for failed logins, and the interval at which one more failure is allowed. */
export const FAILURE_BURST_MAX = 10;
export const FAILURE_INTERVAL_MS = 1000;
/** Maximum number of tracked address and user combinations. */
export const TRACKED_FAILURES_MAX = 10_000;

interface Failures {
  count: number;
  lastFailureMs: number;
}

export class LoginGate {
  readonly #clock: { nowMs(): number };
  readonly #inFlightCounts = new Map<string, number>();
  /** Least recent failure first. */
  readonly #failures = new Map<string, Failures>();

  constructor(clock: { nowMs(): number }) {
    this.#clock = clock;
  }

  /** Returns false if the check is throttled. If it returns true, the caller must call {@link leave}. */
  enter(remote: string, user: string): boolean {
    const address = stripPort(remote);
    const inFlight = this.#inFlightCounts.get(address) ?? 0;
    if (inFlight >= LOGINS_PER_ADDRESS_MAX) return false;
    const failures = this.#failures.get(buildFailureKey(address, user));
    if (failures !== undefined && this.#countRecentFailures(failures) + inFlight >= FAILURE_BURST_MAX) return false;
    this.#inFlightCounts.set(address, inFlight + 1);
    return true;
  }

  leave(remote: string, user: string, failed: boolean): void {
    const address = stripPort(remote);
    const inFlight = this.#inFlightCounts.get(address)! - 1;
    if (inFlight === 0) this.#inFlightCounts.delete(address);
    else this.#inFlightCounts.set(address, inFlight);
    if (failed) this.#recordFailure(buildFailureKey(address, user));
  }

  #recordFailure(key: string): void {
    const known = this.#failures.get(key);
    const count = (known === undefined ? 0 : this.#countRecentFailures(known)) + 1;
    this.#failures.delete(key);
    if (this.#failures.size >= TRACKED_FAILURES_MAX) {
      for (const oldest of this.#failures.keys()) {
        this.#failures.delete(oldest);
        break;
      }
    }
    this.#failures.set(key, { count, lastFailureMs: this.#clock.nowMs() });
  }

  /** Returns the failure count after decay. */
  #countRecentFailures({ count, lastFailureMs }: Failures): number {
    return Math.max(0, count - (this.#clock.nowMs() - lastFailureMs) / FAILURE_INTERVAL_MS);
  }
}

function buildFailureKey(address: string, user: string): string {
  return `${address} ${user}`;
}

/** Removes the port, which differs for each connection. */
function stripPort(remote: string): string {
  if (remote.startsWith('[')) return remote.slice(0, remote.indexOf(']') + 1);
  return remote.replace(/:\d+$/, '');
}

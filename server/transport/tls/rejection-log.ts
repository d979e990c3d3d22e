/**
 * Logs rejected connections. Each combination of reason and address is logged at most once a minute, with a count.
 * Memory use and log volume are bounded so that unknown clients cannot exhaust memory or disk.
 */
import type { Logger } from '../../config/log.ts';

export interface ConnectionRejection {
  readonly remote: string;
  readonly reason: string;
  /** From the client's certificate, if it presented one. */
  readonly subject?: string;
  readonly issuer?: string;
  /** True for benign disconnects, such as port scans and health checks, which are logged at debug level. */
  readonly harmless?: boolean;
}

/** Minimum interval between lines for the same reason and address. */
export const REPEAT_INTERVAL_MS = 60_000;
/** Maximum number of reason and address pairs to track. The oldest is evicted first. */
export const TRACKED_ENTRIES_MAX = 256;
/**
 * Maximum number of log lines per interval, across all reasons. Additional lines are suppressed, and the next line
 * reports how many.
 */
export const LINES_MAX = 100;

export class RejectionLog {
  readonly #log: Logger;
  readonly #message: string;
  readonly #nowMs: () => number;
  /** Last log time and number of occurrences since then, keyed by reason and address. */
  readonly #entries = new Map<string, { loggedMs: number; since: number }>();
  #intervalStartMs = Number.NEGATIVE_INFINITY;
  #lineCount = 0;
  #suppressedCount = 0;

  constructor(log: Logger, endpoint: 'client' | 'peer', nowMs: () => number = () => performance.now()) {
    this.#log = log;
    // Matches etcd's log message.
    this.#message = `rejected connection on ${endpoint} endpoint`;
    this.#nowMs = nowMs;
  }

  add(rejection: ConnectionRejection): void {
    const { harmless = false, ...fields } = rejection;
    if (harmless) {
      this.#log.debug(fields, this.#message);
      return;
    }
    const nowMs = this.#nowMs();
    const key = `${rejection.remote} ${rejection.reason}`;
    const known = this.#entries.get(key);
    if (known !== undefined && nowMs - known.loggedMs < REPEAT_INTERVAL_MS) {
      known.since++;
      return;
    }
    if (nowMs - this.#intervalStartMs >= REPEAT_INTERVAL_MS) {
      this.#intervalStartMs = nowMs;
      this.#lineCount = 0;
    }
    if (this.#lineCount >= LINES_MAX) {
      this.#suppressedCount++;
      return;
    }
    this.#lineCount++;
    const more = { ...(known?.since ? { 'times-before': known.since } : {}), ...this.#takeSuppressedCount() };
    this.#log.warn({ ...fields, ...more }, this.#message);
    this.#entries.delete(key);
    this.#entries.set(key, { loggedMs: nowMs, since: 0 });
    if (this.#entries.size > TRACKED_ENTRIES_MAX) this.#entries.delete(this.#entries.keys().next().value!);
  }

  #takeSuppressedCount(): { 'others-not-logged'?: number } {
    const suppressed = this.#suppressedCount;
    this.#suppressedCount = 0;
    return suppressed === 0 ? {} : { 'others-not-logged': suppressed };
  }
}

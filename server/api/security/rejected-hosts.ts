/**
 * The hosts whose enrollment this member has recently rejected, for `rosterctl doctor`. They are kept in memory, because
 * a caller without a valid token must not cause writes.
 */
import type { RejectedHost } from '../../../core/wire/credentials.ts';

/** At the limit, the host that has been silent the longest is dropped. */
export const REJECTED_HOSTS_MAX = 1000;
/** Hosts retry, so one that has been silent for this long has enrolled or is gone. */
export const REJECTION_TTL_MS = 600_000;

export class RejectedHosts {
  /** Least recent attempt first. */
  readonly #byName = new Map<string, RejectedHost>();

  add(host: RejectedHost): void {
    this.#byName.delete(host.name);
    if (this.#byName.size >= REJECTED_HOSTS_MAX) this.#byName.delete(this.#byName.keys().next().value!);
    this.#byName.set(host.name, host);
  }

  delete(name: string): void {
    this.#byName.delete(name);
  }

  list(nowMs: number): RejectedHost[] {
    return [...this.#byName.values()].filter(({ time_ms }) => nowMs - time_ms < REJECTION_TTL_MS);
  }
}

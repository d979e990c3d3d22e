/** An emulated Redis lease. Renews itself every third of its TTL and reports when its keys may have expired. */
import type { CallOptions, KeepLeaseOptions, KeptLease } from '../../../client/kv/api.ts';
import { withAbortCheck } from '../../../client/kv/checked-signal.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { SleepAwareClock } from '../../../lib/host/sleep-aware-clock.ts';

const RENEWALS_PER_TTL = 3;
/** Maximum delay before retrying a failed renewal. */
const RETRY_MS = 1_000;

export interface RedisLeaseDeps {
  /** Resolves to false if the lease has expired on the server. */
  renew: (timeoutMs: number) => Promise<boolean>;
  revoke: (options?: CallOptions) => Promise<void>;
  onUnreachable: KeepLeaseOptions['onUnreachable'];
}

export class RedisLease implements KeptLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly #deps: RedisLeaseDeps;
  readonly #clock = new SleepAwareClock();
  readonly #lostController = new AbortController();
  /** The earliest time that the lease can expire, because the server's TTL starts only when the renewal arrives. */
  #expiresAtMs: number;
  #timer: NodeJS.Timeout | undefined;
  #closed = false;

  /** Must be constructed before the lease is granted, so that the local TTL starts before the server's. */
  constructor(id: bigint, ttlSeconds: number, deps: RedisLeaseDeps) {
    this.id = id;
    this.ttlSeconds = ttlSeconds;
    this.#deps = deps;
    this.#expiresAtMs = this.#clock.nowMs() + this.#ttlMs;
    withAbortCheck(this.#lostController.signal, () => this.#check());
  }

  get lost(): AbortSignal {
    return this.#lostController.signal;
  }

  get #ttlMs(): number {
    return this.ttlSeconds * 1_000;
  }

  start(): void {
    this.#renewIn(this.#ttlMs / RENEWALS_PER_TTL);
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
  }

  revoke(options?: CallOptions): Promise<void> {
    this.close();
    return this.#deps.revoke(options);
  }

  #renewIn(ms: number): void {
    if (!this.#closed) this.#timer = setTimeout(() => void this.#renew(), ms);
  }

  async #renew(): Promise<void> {
    const periodMs = this.#ttlMs / RENEWALS_PER_TTL;
    const sentAt = this.#clock.nowMs();
    try {
      const exists = await this.#deps.renew(periodMs);
      if (this.#closed) return;
      if (!exists) {
        this.#markLost();
        return;
      }
      this.#expiresAtMs = sentAt + this.#ttlMs;
      this.#renewIn(periodMs);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (this.#closed) return;
      this.#deps.onUnreachable?.(error);
      this.#check();
      this.#renewIn(Math.min(RETRY_MS, periodMs));
    }
  }

  #check(): void {
    if (!this.#closed && this.#clock.nowMs() >= this.#expiresAtMs) this.#markLost();
  }

  #markLost(): void {
    this.close();
    this.#lostController.abort(rosterError('LeaseNotFound'));
  }
}

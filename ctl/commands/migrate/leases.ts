/**
 * Mirrors the source's leases on the target with the same IDs and TTLs. A lease is renewed on the target when its owner
 * renews it on the source, and is no longer kept alive once it expires there. Never modifies the source.
 */

import { RosterError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { withRetries } from './retry.ts';
import type { MigrationSide } from './side.ts';

const CALL_CONCURRENCY = 32;
/** Number of times a lease is checked during its remaining TTL. */
const CHECKS_PER_TTL = 3;
const CHECK_INTERVAL_MS_MAX = 60_000;
/** Interval between scans for leases that are due for a check. */
const SCAN_INTERVAL_MS = 200;

interface MirroredLease {
  ttlSeconds: number;
  /** When the lease would expire on the target, in performance.now() time. */
  expiresAt: number;
  nextCheckAt: number;
}

export class LeaseMirror {
  readonly #source: MigrationSide;
  readonly #target: MigrationSide;
  readonly #leases = new Map<bigint, MirroredLease>();
  /** Number of leases that expired on the target, taking their keys with them. */
  lostLeaseCount = 0;

  constructor(from: MigrationSide, to: MigrationSide) {
    this.#source = from;
    this.#target = to;
  }

  get size(): number {
    return this.#leases.size;
  }

  /** Grants all of the source's leases on the target. Returns the number that were missing. */
  async mirrorAll(): Promise<number> {
    const { leases } = await this.#source.client.leases(this.#source.call);
    return this.mirror(leases.map(({ ID }) => ID));
  }

  /** Grants the given leases on the target. Afterward, `has` returns false for any that have expired on the source. */
  async mirror(ids: Iterable<bigint>): Promise<number> {
    let granted = 0;
    const unknown = [...new Set(ids)].filter((id) => id !== 0n && !this.#leases.has(id));
    await forEachConcurrently(unknown, async (id) => {
      const { client, call } = this.#source;
      const { TTL, grantedTTL } = await withRetries(call.signal, () => client.leaseTimeToLive(id, call));
      if (TTL <= 0) return;
      if (await withRetries(call.signal, () => this.#grant(id, grantedTTL))) granted++;
      this.#leases.set(id, createMirroredLease(grantedTTL));
    });
    return granted;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** Must be called when the target reports a lease as missing, so that `mirror` grants it again. */
  forget(id: bigint): void {
    this.#leases.delete(id);
  }

  /** Keeps the leases in sync until `signal` aborts. Rejects if either store keeps failing for too long. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const now = performance.now();
      const due = [...this.#leases].filter(([, { nextCheckAt }]) => nextCheckAt <= now);
      await forEachConcurrently(due, ([id, lease]) =>
        withRetries(signal, () => this.#checkLease(id, lease), isStoreError),
      );
      await sleep(SCAN_INTERVAL_MS, signal);
    }
  }

  /** Returns the number of leases that are missing on the target or have a shorter TTL there. */
  async countMismatches(): Promise<number> {
    let mismatches = 0;
    await forEachConcurrently([...this.#leases], async ([id, { ttlSeconds }]) => {
      const onTarget = await this.#target.client.leaseTimeToLive(id, this.#target.call);
      if (onTarget.TTL > 0 && onTarget.grantedTTL >= ttlSeconds) return;
      // The lease may have expired on the source too.
      const onSource = await this.#source.client.leaseTimeToLive(id, this.#source.call);
      if (onSource.TTL > 0) mismatches++;
      else this.#leases.delete(id);
    });
    return mismatches;
  }

  /** Returns false if the lease already exists on the target. */
  async #grant(id: bigint, ttlSeconds: number): Promise<boolean> {
    try {
      await this.#target.client.leaseGrant(ttlSeconds, { id, ...this.#target.call });
      return true;
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'LeaseExist') throw error;
      await this.#target.client.leaseKeepAliveOnce(id, this.#target.call);
      return false;
    }
  }

  async #checkLease(id: bigint, lease: MirroredLease): Promise<void> {
    const onSource = await this.#source.client.leaseTimeToLive(id, this.#source.call);
    if (onSource.TTL <= 0) {
      // Delete events for the lease's keys will arrive through the watch. The target keeps the keys until then.
      this.#leases.delete(id);
      return;
    }
    const now = performance.now();
    if (now + onSource.TTL * 1_000 <= lease.expiresAt) {
      lease.nextCheckAt = computeNextCheck(onSource.TTL);
      return;
    }
    const { TTL } = await this.#target.client.leaseKeepAliveOnce(id, this.#target.call);
    if (TTL > 0) this.#leases.set(id, createMirroredLease(lease.ttlSeconds));
    else {
      this.lostLeaseCount++;
      this.#leases.delete(id);
    }
  }
}

/** Includes authentication failures, because a password rotation may be in progress. */
const isStoreError = (error: unknown): boolean => error instanceof RosterError;

const computeNextCheck = (seconds: number): number =>
  performance.now() + Math.min((seconds * 1_000) / CHECKS_PER_TTL, CHECK_INTERVAL_MS_MAX);

const createMirroredLease = (ttlSeconds: number): MirroredLease => ({
  ttlSeconds,
  expiresAt: performance.now() + ttlSeconds * 1_000,
  nextCheckAt: computeNextCheck(ttlSeconds),
});

async function forEachConcurrently<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < items.length) await work(items[next++]!);
  };
  await Promise.all(Array.from({ length: Math.min(CALL_CONCURRENCY, items.length) }, worker));
}

/**
 * Mirrors the source's leases on the target with the same IDs and TTLs. A lease is renewed on the target when its owner
 * renews it on the source, and is no longer kept alive once it expires there. Never modifies the source.
 */

import { RosterError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/host/wait.ts';
import { patiently } from './retry.ts';
import type { Side } from './side.ts';

const CALLS_AT_ONCE = 32;
/** Number of times a lease is checked during its remaining TTL. */
const LOOKS_PER_TTL = 3;
const LOOK_MS_MAX = 60_000;
/** Interval between scans for leases that are due for a check. */
const ROUND_MS = 200;

interface Held {
  ttlSeconds: number;
  /** When the lease would expire on the target, in performance.now() time. */
  endsAt: number;
  dueAt: number;
}

export class LeaseMirror {
  readonly #from: Side;
  readonly #to: Side;
  readonly #held = new Map<bigint, Held>();
  /** Number of leases that expired on the target, taking their keys with them. */
  lost = 0;

  constructor(from: Side, to: Side) {
    this.#from = from;
    this.#to = to;
  }

  get size(): number {
    return this.#held.size;
  }

  /** Grants all of the source's leases on the target. Returns the number that were missing. */
  async adoptAll(): Promise<number> {
    const { leases } = await this.#from.client.leases(this.#from.call);
    return this.adopt(leases.map(({ ID }) => ID));
  }

  /** Grants the given leases on the target. Afterward, `has` returns false for any that have expired on the source. */
  async adopt(ids: Iterable<bigint>): Promise<number> {
    let granted = 0;
    const unknown = [...new Set(ids)].filter((id) => id !== 0n && !this.#held.has(id));
    await inParallel(unknown, async (id) => {
      const { client, call } = this.#from;
      const { TTL, grantedTTL } = await patiently(call.signal, () => client.leaseTimeToLive(id, call));
      if (TTL <= 0) return;
      if (await patiently(call.signal, () => this.#grant(id, grantedTTL))) granted++;
      this.#held.set(id, heldFor(grantedTTL));
    });
    return granted;
  }

  has(id: bigint): boolean {
    return this.#held.has(id);
  }

  /** Must be called when the target reports a lease as missing, so that `adopt` grants it again. */
  forget(id: bigint): void {
    this.#held.delete(id);
  }

  /** Keeps the leases in sync until `signal` aborts. Rejects if either store keeps failing for too long. */
  async follow(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const now = performance.now();
      const due = [...this.#held].filter(([, { dueAt }]) => dueAt <= now);
      await inParallel(due, ([id, held]) => patiently(signal, () => this.#look(id, held), isStoreError));
      await sleep(ROUND_MS, signal);
    }
  }

  /** Returns the number of leases that are missing on the target or have a shorter TTL there. */
  async differences(): Promise<number> {
    let different = 0;
    await inParallel([...this.#held], async ([id, { ttlSeconds }]) => {
      const there = await this.#to.client.leaseTimeToLive(id, this.#to.call);
      if (there.TTL > 0 && there.grantedTTL >= ttlSeconds) return;
      // The lease may have expired on the source too.
      const here = await this.#from.client.leaseTimeToLive(id, this.#from.call);
      if (here.TTL > 0) different++;
      else this.#held.delete(id);
    });
    return different;
  }

  /** Returns false if the lease already exists on the target. */
  async #grant(id: bigint, ttlSeconds: number): Promise<boolean> {
    try {
      await this.#to.client.leaseGrant(ttlSeconds, { id, ...this.#to.call });
      return true;
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'LeaseExist') throw error;
      await this.#to.client.leaseKeepAliveOnce(id, this.#to.call);
      return false;
    }
  }

  async #look(id: bigint, held: Held): Promise<void> {
    const here = await this.#from.client.leaseTimeToLive(id, this.#from.call);
    if (here.TTL <= 0) {
      // Delete events for the lease's keys will arrive through the watch. The target keeps the keys until then.
      this.#held.delete(id);
      return;
    }
    const now = performance.now();
    if (now + here.TTL * 1_000 <= held.endsAt) {
      held.dueAt = dueAfter(here.TTL);
      return;
    }
    const { TTL } = await this.#to.client.leaseKeepAliveOnce(id, this.#to.call);
    if (TTL > 0) this.#held.set(id, heldFor(held.ttlSeconds));
    else {
      this.lost++;
      this.#held.delete(id);
    }
  }
}

/** Includes authentication failures, because a password rotation may be in progress. */
const isStoreError = (error: unknown): boolean => error instanceof RosterError;

const dueAfter = (seconds: number): number =>
  performance.now() + Math.min((seconds * 1_000) / LOOKS_PER_TTL, LOOK_MS_MAX);

const heldFor = (ttlSeconds: number): Held => ({
  ttlSeconds,
  endsAt: performance.now() + ttlSeconds * 1_000,
  dueAt: dueAfter(ttlSeconds),
});

async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < items.length) await work(items[next++]!);
  };
  await Promise.all(Array.from({ length: Math.min(CALLS_AT_ONCE, items.length) }, worker));
}

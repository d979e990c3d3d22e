/**
 * Manages leases, their TTLs, and their attached keys. Grants and revocations are replicated and persisted; renewal and
 * expiry happen only in the leader's memory. core/apply deletes the keys. A lease never expires early: when in doubt,
 * its holder gets more time.
 */

import { GrpcStatus, otherError, type RosterError, rosterError } from '../errors.ts';
import type { Backend } from '../mvcc/backend.ts';
import type { KeyLeases } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import { Heap, NOT_IN_HEAP } from '../util/heap.ts';
import type { LeaseCheckpoint } from '../wire/stored.ts';
import { CHECKPOINT_INTERVAL_MS, Checkpoints } from './checkpoints.ts';
import { decodeLease, encodeLeaseKey, encodeLeaseValue } from './lease-record.ts';
import { ReconnectGrace } from './reconnect-grace.ts';
import { spreadExpiries } from './spread.ts';

/** etcd's limit: about 285 years. */
export const LEASE_TTL_SECONDS_MAX = 9_000_000_000n;
/** An expired lease that has not been revoked is reported again after this interval. Matches etcd's request timeout. */
export const EXPIRED_RETRY_INTERVAL_MS = 7_000;
/** Maximum number of leases examined per `takeExpiredLeases` call. Most of them might have been renewed. */
export const EXPIRY_SCAN_MAX = 2_000;
/** Leases read per step of `restore`. */
const RESTORE_STEP_LEASES = 1_000;

export interface LessorOptions {
  backend: Backend;
  /** Must be monotonic and never faster than real time. It can omit process pauses, which only delays expiry. */
  clock: { nowMs(): number };
  /** Minimum TTL; shorter TTLs are raised to it. Must be the same on every replica. */
  minTtlSeconds: number;
  /** Default: {@link EXPIRED_RETRY_INTERVAL_MS}. */
  expiredRetryIntervalMs?: number;
  /** Default: {@link CHECKPOINT_INTERVAL_MS}. */
  checkpointIntervalMs?: number;
}

export interface GrantedLease {
  id: bigint;
  ttlSeconds: number;
}

/** The data for a LeaseTimeToLive response. */
export interface LeaseTtlInfo {
  /**
   * Whole seconds remaining; 0 or less if the lease has expired and is being revoked. On a follower, this is the TTL
   * that a new leader would grant.
   */
  remainingSeconds: number;
  /** The originally granted TTL. */
  ttlSeconds: number;
  /** The attached keys, unordered. */
  keys(): ByteString[];
}

const NO_KEYS: ReadonlySet<ByteString> = new Set();

class Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** Remaining seconds as of the last applied checkpoint; 0 means the full TTL. */
  checkpointSeconds: number;
  readonly keys = new Set<ByteString>();
  /** Expiry time on the leader's clock; Infinity on followers. */
  expiresAtMs = Number.POSITIVE_INFINITY;
  /** Whether the lease predates this node's leadership and has not been renewed since. */
  isInherited = false;
  /** When to check the lease next: no later than its expiry, and then once per retry interval after it has expired. */
  nextCheckAtMs = Number.POSITIVE_INFINITY;
  heapIndex = NOT_IN_HEAP;

  constructor(id: bigint, ttlSeconds: number, checkpointSeconds: number) {
    this.id = id;
    this.ttlSeconds = ttlSeconds;
    this.checkpointSeconds = checkpointSeconds;
  }

  /** The TTL, in seconds, that the lease gets when a new leader starts tracking it. */
  get initialTtlSeconds(): number {
    return this.checkpointSeconds > 0 ? this.checkpointSeconds : this.ttlSeconds;
  }
}

export class Lessor implements KeyLeases {
  readonly #backend: Backend;
  readonly #clock: LessorOptions['clock'];
  readonly #minTtlSeconds: number;
  readonly #retryIntervalMs: number;
  readonly #leases = new Map<bigint, Lease>();
  readonly #leaseByKey = new Map<ByteString, Lease>();
  readonly #expiryHeap = new Heap<Lease>((a, b) => a.nextCheckAtMs < b.nextCheckAtMs);
  readonly #checkpoints: Checkpoints<Lease>;
  #primary = false;
  #grace = new ReconnectGrace();

  constructor(options: LessorOptions) {
    this.#backend = options.backend;
    this.#clock = options.clock;
    this.#minTtlSeconds = options.minTtlSeconds;
    this.#retryIntervalMs = options.expiredRetryIntervalMs ?? EXPIRED_RETRY_INTERVAL_MS;
    assert(this.#retryIntervalMs > 0, 'the retry interval must be above 0');
    this.#checkpoints = new Checkpoints(options.checkpointIntervalMs ?? CHECKPOINT_INTERVAL_MS);
  }

  /** The number of leases. */
  get size(): number {
    return this.#leases.size;
  }

  /** Whether this node is the leader and therefore tracks remaining TTLs. */
  get primary(): boolean {
    return this.#primary;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /**
   * Creates a lease. `id` must be nonzero; the proposer chooses it so that all replicas agree. Errors are checked in
   * etcd's order: LeaseTTLTooLarge, then LeaseExist. A TTL below the minimum, even a negative one, is raised to the
   * minimum.
   */
  grant(id: bigint, ttlSeconds: bigint, minTtlSeconds: number = this.#minTtlSeconds): GrantedLease | RosterError {
    // Matches the error that etcd returns for ID 0 at this stage.
    if (id === 0n) return rosterError('LeaseNotFound');
    if (ttlSeconds > LEASE_TTL_SECONDS_MAX) return rosterError('LeaseTTLTooLarge');
    if (this.#leases.has(id)) return rosterError('LeaseExist');
    const lease = new Lease(id, Math.max(Number(ttlSeconds), minTtlSeconds), 0);
    this.#leases.set(id, lease);
    if (this.#primary) this.#startCountdown(lease, this.#clock.nowMs());
    this.#persist(lease);
    return { id, ttlSeconds: lease.ttlSeconds };
  }

  /** Revokes a lease. Returns its keys in byte order, for the caller to delete, or LeaseNotFound. */
  revoke(id: bigint): ByteString[] | RosterError {
    const lease = this.#leases.get(id);
    if (lease === undefined) return rosterError('LeaseNotFound');
    this.#leases.delete(id);
    if (this.#expiryHeap.has(lease)) this.#expiryHeap.remove(lease);
    this.#checkpoints.untrack(lease);
    this.#backend.delete('lease', encodeLeaseKey(id));
    const keys = [...lease.keys].sort();
    for (const key of keys) this.#leaseByKey.delete(key);
    return keys;
  }

  /**
   * Leader only (see {@link primary}). Resets a lease to its full TTL. Returns the TTL, in seconds, that can be
   * guaranteed: the full TTL, unless the log still has a shorter checkpoint (see {@link checkpoints}). Returns
   * `undefined` if the lease does not exist, or has expired and is being revoked.
   */
  renew(id: bigint): number | undefined {
    assert(this.#primary, 'only the leader renews leases');
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    const now = this.#clock.nowMs();
    if (this.#computeExpiryMs(lease) <= now) return undefined;
    if (lease.isInherited) this.#grace.recordFirstRenewal(now);
    lease.isInherited = false;
    lease.expiresAtMs = now + lease.ttlSeconds * 1000;
    // Usually leave the lease's queue position alone: checking it early is cheaper than moving it on every renewal.
    // After a leader change, however, the full TTL can expire before the extended deadline.
    if (lease.expiresAtMs < lease.nextCheckAtMs) {
      lease.nextCheckAtMs = lease.expiresAtMs;
      this.#expiryHeap.update(lease);
    }
    return this.#checkpoints.onRenewed(lease, now);
  }

  /**
   * Leader only. Returns up to `limit` checkpoints to propose, at most one per lease per interval. Renewed leases for
   * which the log records less than the full TTL come first, with a remaining TTL of 0.
   */
  checkpoints(limit: number): LeaseCheckpoint[] {
    return this.#primary ? this.#checkpoints.take(limit, this.#clock.nowMs()) : [];
  }

  /**
   * Applies a checkpoint from the log, which sets the TTL that a future leader grants the lease. Does not affect the
   * current leader.
   */
  checkpoint({ ID, remaining_TTL: seconds }: LeaseCheckpoint): void {
    const lease = this.#leases.get(ID);
    if (lease === undefined) return;
    lease.checkpointSeconds = Math.min(Math.max(0, seconds), lease.ttlSeconds);
    this.#persist(lease);
    if (this.#primary) this.#checkpoints.onApplied(lease, seconds);
  }

  /** The keys attached to a lease, unordered; empty if it does not exist. Do not keep a reference. */
  getKeys(id: bigint): ReadonlySet<ByteString> {
    return this.#leases.get(id)?.keys ?? NO_KEYS;
  }

  /** Returns `undefined` if the lease does not exist. */
  timeToLive(id: bigint): LeaseTtlInfo | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    return {
      remainingSeconds: this.#remainingSeconds(lease),
      ttlSeconds: lease.ttlSeconds,
      keys: () => [...lease.keys],
    };
  }

  #remainingSeconds(lease: Lease): number {
    if (!this.#primary) return lease.initialTtlSeconds;
    const seconds = toWholeSeconds(this.#computeExpiryMs(lease) - this.#clock.nowMs());
    const guaranteed = this.#checkpoints.guaranteedSeconds(lease);
    return guaranteed < lease.ttlSeconds ? Math.min(seconds, guaranteed) : seconds;
  }

  /** Returns all lease IDs, soonest expiry first. */
  list(): bigint[] {
    return [...this.#leases.values()].sort(byExpiry).map((lease) => lease.id);
  }

  // ---- KeyLeases

  attach(lease: bigint, key: ByteString): void {
    const to = this.#leases.get(lease);
    assert(to !== undefined, 'a key is attached to a lease that exists');
    const from = this.#leaseByKey.get(key);
    if (from === to) return;
    from?.keys.delete(key);
    to.keys.add(key);
    this.#leaseByKey.set(key, to);
  }

  detach(key: ByteString): void {
    const from = this.#leaseByKey.get(key);
    if (from === undefined) return;
    from.keys.delete(key);
    this.#leaseByKey.delete(key);
  }

  /** Returns the ID of the lease that `key` is attached to, or 0n if there is none. */
  getLeaseId(key: ByteString): bigint {
    return this.#leaseByKey.get(key)?.id ?? 0n;
  }

  // ---- expiry

  /**
   * Starts expiry tracking when this node becomes the leader. Every lease gets its full time according to the log (its
   * TTL, or the remaining TTL at its last checkpoint) plus `extraMs`, because this node does not know about renewals on
   * the previous leader. Stops all expiry when this node loses leadership, in which case `extraMs` is ignored.
   */
  setPrimary(primary: boolean, extraMs = 0): void {
    if (!primary && !this.#primary) return;
    this.#primary = primary;
    this.#grace = new ReconnectGrace();
    const now = this.#clock.nowMs();
    for (const lease of this.#leases.values()) {
      lease.isInherited = primary;
      lease.expiresAtMs = primary ? now + lease.initialTtlSeconds * 1000 + extraMs : Number.POSITIVE_INFINITY;
    }
    if (primary) spreadExpiries([...this.#leases.values()].sort(byExpiry));
    this.#checkpoints.clear();
    for (const lease of this.#leases.values()) {
      if (this.#expiryHeap.has(lease)) this.#expiryHeap.remove(lease);
      lease.nextCheckAtMs = lease.expiresAtMs;
      if (!primary) continue;
      this.#expiryHeap.push(lease);
      this.#checkpoints.track(lease, now);
    }
  }

  /**
   * Returns up to `limit` expired leases, most overdue first, or none on a follower. Each lease is returned once per
   * retry interval until it is revoked.
   */
  takeExpiredLeases(limit: number): bigint[] {
    const ids: bigint[] = [];
    if (!this.#primary) return ids;
    const now = this.#clock.nowMs();
    for (let scanned = 0; scanned < EXPIRY_SCAN_MAX && ids.length < limit; scanned++) {
      const lease = this.#expiryHeap.peek();
      if (lease === undefined || lease.nextCheckAtMs > now) break;
      const expiryMs = this.#computeExpiryMs(lease);
      if (expiryMs > now) lease.nextCheckAtMs = expiryMs;
      else {
        ids.push(lease.id);
        lease.nextCheckAtMs = now + this.#retryIntervalMs;
      }
      this.#expiryHeap.update(lease);
    }
    return ids;
  }

  #computeExpiryMs({ expiresAtMs, ttlSeconds, isInherited }: Lease): number {
    return isInherited ? this.#grace.postpone(expiresAtMs, ttlSeconds) : expiresAtMs;
  }

  // ---- restart

  /**
   * Loads the leases from the backend in steps, yielding the number loaded so far. Must run before the store is
   * restored, because that attaches the keys.
   */
  *restore(): Generator<number, void> {
    assert(this.#leases.size === 0, 'leases are restored once, into an empty lessor');
    let from: ByteString | undefined = '';
    while (from !== undefined) {
      let left = RESTORE_STEP_LEASES;
      let next: ByteString | undefined;
      this.#backend.scan('lease', from, undefined, (key, value) => {
        if (left-- === 0) {
          next = key;
          return false;
        }
        const { ID, TTL, remaining_TTL } = decodeLease(value);
        if (encodeLeaseKey(ID) !== key)
          throw otherError(GrpcStatus.DATA_LOSS, 'the store is damaged: corrupt lease record');
        this.#leases.set(ID, new Lease(ID, TTL, remaining_TTL));
        return true;
      });
      from = next;
      if (from !== undefined) yield this.#leases.size;
    }
  }

  #startCountdown(lease: Lease, now: number): void {
    lease.expiresAtMs = now + lease.initialTtlSeconds * 1000;
    lease.nextCheckAtMs = lease.expiresAtMs;
    this.#expiryHeap.push(lease);
    this.#checkpoints.track(lease, now);
  }

  #persist({ id, ttlSeconds, checkpointSeconds }: Lease): void {
    const stored = { ID: id, TTL: ttlSeconds, remaining_TTL: checkpointSeconds };
    this.#backend.put('lease', encodeLeaseKey(id), encodeLeaseValue(stored));
  }
}

function byExpiry(a: Lease, b: Lease): number {
  if (a.expiresAtMs !== b.expiresAtMs) return a.expiresAtMs - b.expiresAtMs;
  if (a.id === b.id) return 0;
  return a.id < b.id ? -1 : 1;
}

/** Truncates toward zero, as etcd does, so less than a second overdue is still 0. */
function toWholeSeconds(ms: number): number {
  return Math.trunc(ms / 1000) + 0;
}

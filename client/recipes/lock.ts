/**
 * Distributed locks. The holder of a plain lock has the oldest key under `<name>/`, and loses the lock with its lease.
 * That is compatible with `etcdctl lock`, etcd's Go package `concurrency` and the v3lock service. A read-write lock has
 * its readers under `<name>/read/` and its writers under `<name>/write/`.
 */

import type { AnyClient, CallOptions, CallTarget, KeptLease } from '../kv/api.ts';
import { CALL_NAMES, checkWork, namesCheck } from '../kv/call-options.ts';
import { lostOr } from '../kv/checked-signal.ts';
import { untilAnswered } from '../kv/until-answered.ts';
import { etcdOf, nameOf } from './any-client.ts';
import { firstInLine, type Place, takePlace, untilFirst, waitOnLease, whileKept } from './line.ts';

export interface LockOptions extends CallOptions {
  /** The lock passes on after this many seconds without a renewal. Default 10. */
  ttlSeconds?: number;
}

/** A lock that is held. `await using` releases it at the end of the block. */
export interface HeldLock extends AsyncDisposable {
  /**
   * The key of the holder. A transaction that compares its create revision with `revision` succeeds only while the lock
   * is held.
   */
  readonly key: string;
  /**
   * Grows from holder to holder. A protected resource should reject a smaller value than it has seen (fencing token).
   */
  readonly revision: number;
  /**
   * Fires when the lock is lost, because its lease expired or was revoked, and before another client can get it. After
   * a pause of the process, `lost.aborted` is right at once, while listeners run with the next timers. Stop whatever
   * needs the lock.
   */
  readonly lost: AbortSignal;
  release(): Promise<void>;
}

export const LOCK_TTL_SECONDS = 10;

const checkLock = namesCheck<LockOptions & CallTarget>({ ttlSeconds: 'call', ...CALL_NAMES });

/**
 * Waits for the lock. If `signal` fires, rejects with its reason and leaves the queue. A client that loses its place,
 * because the store was away for longer than `ttlSeconds`, takes the last one. A lock that was held and lost is never
 * taken again.
 */
export function acquireLock(client: AnyClient, name: string, options?: LockOptions): Promise<HeldLock> {
  return acquire(client, 'acquireLock', name, (path) => ({ own: path, before: path }), options);
}

/** Waits until no writer holds the lock or has asked for it earlier. Several readers hold it at the same time. */
export function acquireReadLock(client: AnyClient, name: string, options?: LockOptions): Promise<HeldLock> {
  const places = (path: string) => ({ own: `${path}read/`, before: `${path}write/` });
  return acquire(client, 'acquireReadLock', name, places, options);
}

/** Waits until nobody else holds the lock or has asked for it earlier. */
export function acquireWriteLock(client: AnyClient, name: string, options?: LockOptions): Promise<HeldLock> {
  return acquire(client, 'acquireWriteLock', name, (path) => ({ own: `${path}write/`, before: path }), options);
}

/** Returns the lock if no client holds it or waits for it, else `undefined`, without waiting. */
export async function tryLock(
  anyClient: AnyClient,
  name: string,
  options: LockOptions = {},
): Promise<HeldLock | undefined> {
  const client = etcdOf(anyClient);
  const prefix = `${nameOf(name)}/`;
  checkLock('tryLock', options);
  const lease = await client.keepLease(options.ttlSeconds ?? LOCK_TTL_SECONDS, options);
  const signal = whileKept(lease, options);
  let held = false;
  try {
    const place = await takePlace(client, prefix, lease, new Uint8Array(0), signal);
    const { first } = await untilAnswered(signal, () => firstInLine(client, prefix, { signal }));
    held = first?.create_revision === place.revision;
    return held ? heldLock(place, lease) : undefined;
  } finally {
    if (!held) await lease.revoke().catch(() => {});
  }
}

/** Runs `work` while the lock is held. Its signal fires when the lock is lost or the caller aborts. */
export async function withLock<T>(
  client: AnyClient,
  name: string,
  work: (lock: HeldLock, signal: AbortSignal) => Promise<T>,
  options: LockOptions = {},
): Promise<T> {
  checkWork(work);
  const lock = await acquireLock(client, name, options);
  try {
    return await work(lock, lostOr(lock.lost, options.signal));
  } finally {
    await lock.release();
  }
}

/** Takes a place under `own`, and waits until there is no earlier one under `before`. */
async function acquire(
  anyClient: AnyClient,
  call: string,
  name: string,
  places: (path: string) => { own: string; before: string },
  options: LockOptions = {},
): Promise<HeldLock> {
  const client = etcdOf(anyClient);
  const { own, before } = places(`${nameOf(name)}/`);
  checkLock(call, options);
  return waitOnLease(client, options.ttlSeconds ?? LOCK_TTL_SECONDS, options, async (lease, signal) => {
    const place = await takePlace(client, own, lease, new Uint8Array(0), signal);
    await untilFirst(client, before, place, signal);
    return heldLock(place, lease);
  });
}

function heldLock(place: Place, lease: KeptLease): HeldLock {
  const release = () => lease.revoke();
  return { ...place, lost: lease.lost, release, [Symbol.asyncDispose]: release };
}

/**
 * Distributed locks. The holder of a plain lock owns the oldest key under `<name>/` and loses the lock when its lease
 * expires. This is compatible with `etcdctl lock`, etcd's Go `concurrency` package and the v3lock service. A read-write
 * lock keeps readers under `<name>/read/` and writers under `<name>/write/`.
 */

import type { AnyClient, CallOptions, CallTarget, KeptLease } from '../kv/api.ts';
import { CALL_OPTION_NAMES, checkCallback, createOptionNameCheck } from '../kv/call-options.ts';
import { combineWithLostSignal } from '../kv/checked-signal.ts';
import { retryTransient } from '../kv/retry-transient.ts';
import { toEtcdClient, toRecipeName } from './any-client.ts';
import {
  createLeaseSignal,
  joinQueue,
  type QueueEntry,
  readQueueHead,
  waitOnLease,
  waitUntilFirst,
} from './wait-queue.ts';

/** Options for acquiring any kind of lock. */
export interface LockOptions extends CallOptions {
  /** The lock passes to the next waiter after this many seconds without a lease renewal. Default 10. */
  ttlSeconds?: number;
}

/** An acquired lock. `await using` releases it at the end of the block. */
export interface HeldLock extends AsyncDisposable {
  /**
   * The holder's key. A transaction that compares the key's create revision with `revision` succeeds only while the
   * lock is held.
   */
  readonly key: string;
  /**
   * Fencing token that increases with each new holder. A protected resource should reject any token lower than the
   * highest it has seen.
   */
  readonly revision: number;
  /**
   * Fires when the lease expires or is revoked, before another client can acquire the lock. Stop any work that depends
   * on the lock at that point. After a process pause, `lost.aborted` is accurate immediately, but listeners do not run
   * until the next timers fire.
   */
  readonly lost: AbortSignal;
  /** Gives up the lock, so that the next waiter acquires it. */
  release(): Promise<void>;
}

export const LOCK_TTL_SECONDS = 10;

const checkLockOptions = createOptionNameCheck<LockOptions & CallTarget>({ ttlSeconds: 'call', ...CALL_OPTION_NAMES });

/**
 * Waits for the lock. If `signal` aborts, leaves the queue and rejects with the abort reason. A client that loses its
 * place because the store was unreachable for longer than `ttlSeconds` rejoins at the back of the queue. A lock that is
 * lost after being acquired is never reacquired automatically.
 */
export function acquireLock(client: AnyClient, name: string, options?: LockOptions): Promise<HeldLock> {
  return queueForLock(client, 'acquireLock', name, (path) => ({ own: path, before: path }), options);
}

/** Waits until no writer holds the lock or is ahead in the queue. Multiple readers can hold it at the same time. */
export function acquireReadLock(client: AnyClient, name: string, options?: LockOptions): Promise<HeldLock> {
  const toPrefixes = (path: string) => ({ own: `${path}read/`, before: `${path}write/` });
  return queueForLock(client, 'acquireReadLock', name, toPrefixes, options);
}

/** Waits until no other client holds the lock or is ahead in the queue. */
export function acquireWriteLock(client: AnyClient, name: string, options?: LockOptions): Promise<HeldLock> {
  return queueForLock(client, 'acquireWriteLock', name, (path) => ({ own: `${path}write/`, before: path }), options);
}

/** Acquires the lock without waiting. Returns `undefined` if another client holds it or is waiting for it. */
export async function tryLock(
  anyClient: AnyClient,
  name: string,
  options: LockOptions = {},
): Promise<HeldLock | undefined> {
  const client = toEtcdClient(anyClient);
  const prefix = `${toRecipeName(name)}/`;
  checkLockOptions('tryLock', options);
  const lease = await client.keepLease(options.ttlSeconds ?? LOCK_TTL_SECONDS, options);
  const signal = createLeaseSignal(lease, options);
  let held = false;
  try {
    const entry = await joinQueue(client, prefix, lease, new Uint8Array(0), signal);
    const { first } = await retryTransient(signal, () => readQueueHead(client, prefix, { signal }));
    held = first?.create_revision === entry.revision;
    return held ? createHeldLock(entry, lease) : undefined;
  } finally {
    if (!held) await lease.revoke().catch(() => {});
  }
}

/** Runs `work` while holding the lock. The signal passed to `work` fires when the lock is lost or the caller aborts. */
export async function withLock<T>(
  client: AnyClient,
  name: string,
  work: (lock: HeldLock, signal: AbortSignal) => Promise<T>,
  options: LockOptions = {},
): Promise<T> {
  checkCallback(work);
  const lock = await acquireLock(client, name, options);
  try {
    return await work(lock, combineWithLostSignal(lock.lost, options.signal));
  } finally {
    await lock.release();
  }
}

/** Joins the queue under the `own` prefix and waits until no earlier entry remains under the `before` prefix. */
async function queueForLock(
  anyClient: AnyClient,
  call: string,
  name: string,
  toPrefixes: (path: string) => { own: string; before: string },
  options: LockOptions = {},
): Promise<HeldLock> {
  const client = toEtcdClient(anyClient);
  const { own, before } = toPrefixes(`${toRecipeName(name)}/`);
  checkLockOptions(call, options);
  return waitOnLease(client, options.ttlSeconds ?? LOCK_TTL_SECONDS, options, async (lease, signal) => {
    const entry = await joinQueue(client, own, lease, new Uint8Array(0), signal);
    await waitUntilFirst(client, before, entry, signal);
    return createHeldLock(entry, lease);
  });
}

function createHeldLock(entry: QueueEntry, lease: KeptLease): HeldLock {
  const release = () => lease.revoke();
  return { ...entry, lost: lease.lost, release, [Symbol.asyncDispose]: release };
}

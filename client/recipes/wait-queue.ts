/**
 * A queue of waiting clients, each with a key `<prefix><lease id in hex>`, ordered oldest first. Locks and elections
 * use the same layout as etcd's `concurrency` package, so Go clients, `etcdctl lock` and `etcdctl elect` share the
 * queue.
 */
import { RosterError, rosterError } from '../../core/errors.ts';
import { EventType, type KeyValue, SortOrder, SortTarget } from '../../core/wire/messages.ts';
import type { CallOptions, EtcdClient, KeptLease } from '../kv/api.ts';
import { combineWithLostSignal } from '../kv/checked-signal.ts';
import { prefixRange } from '../kv/key.ts';
import { retryTransient, toAbortError } from '../kv/retry-transient.ts';
import { absent, get, getKeyValueAt, put } from '../kv/txn.ts';

/** A client's entry in the queue. */
export interface QueueEntry {
  readonly key: string;
  /** The key's create revision. It increases with each new holder, so it can serve as a fencing token. */
  readonly revision: number;
}

/** Returns the queue key for the client that holds `lease`. */
export function formatEntryKey(prefix: string, lease: KeptLease): string {
  return `${prefix}${lease.id.toString(16)}`;
}

/** Joins the queue, or finds this lease's existing entry. Retries until the store responds or `signal` aborts. */
export async function joinQueue(
  client: EtcdClient,
  prefix: string,
  lease: KeptLease,
  value: Uint8Array,
  signal: AbortSignal,
): Promise<QueueEntry> {
  const key = formatEntryKey(prefix, lease);
  // The key shows whether an earlier attempt succeeded, so it is safe to try again.
  const response = await retryTransient(signal, () =>
    client.txn({ compare: [absent(key)], success: [put(key, value, lease.id)], failure: [get(key)] }, { signal }),
  );
  const revision = response.succeeded ? response.header!.revision : getKeyValueAt(response, 0)!.create_revision;
  return { key, revision };
}

/**
 * Resolves when `entry` reaches the head of the queue. Watches only its immediate predecessor, so a long queue wakes
 * one client at a time. Rejects with LeaseNotFound if the entry no longer exists, or with the abort reason if `signal`
 * aborts.
 */
export async function waitUntilFirst(
  client: EtcdClient,
  prefix: string,
  entry: QueueEntry,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    const { kvs, header } = await retryTransient(signal, () =>
      client.range(
        {
          ...prefixRange(prefix),
          limit: 1,
          max_create_revision: entry.revision - 1,
          sort_order: SortOrder.values.DESCEND,
          sort_target: SortTarget.values.CREATE,
        },
        { signal },
      ),
    );
    const predecessor = kvs[0];
    if (predecessor === undefined) break;
    await waitForDeletion(client, Buffer.from(predecessor.key, 'latin1'), header!.revision + 1, signal);
  }
  const stored = await retryTransient(signal, () => client.get(entry.key, { signal }));
  if (stored?.create_revision !== entry.revision) throw rosterError('LeaseNotFound');
}

/** Reads the oldest entry under `prefix`, if any, along with the store revision. */
export async function readQueueHead(
  client: EtcdClient,
  prefix: string,
  options?: CallOptions,
): Promise<{ first: KeyValue | undefined; revision: number }> {
  const order = { sort_order: SortOrder.values.ASCEND, sort_target: SortTarget.values.CREATE };
  const { kvs, header } = await client.range({ ...prefixRange(prefix), limit: 1, ...order }, options);
  return { first: kvs[0], revision: header!.revision };
}

/** Resolves when `key` has been deleted at `fromRevision` or later, or when that revision is compacted. */
export async function waitForDeletion(
  client: EtcdClient,
  key: string | Uint8Array,
  fromRevision: number,
  signal: AbortSignal,
): Promise<void> {
  for await (const item of client.watch(key, { start_revision: fromRevision, signal })) {
    if (item.kind === 'compacted') return;
    if (item.kind === 'events' && item.events.some(({ type }) => type === EventType.values.DELETE)) return;
  }
  throw toAbortError(signal);
}

/**
 * Runs `wait` with a dedicated lease. If the lease is lost during the wait because the store was unreachable for too
 * long, starts over with a new lease. Only for resources that are not yet held.
 */
export async function waitOnLease<T>(
  client: EtcdClient,
  ttlSeconds: number,
  options: CallOptions,
  wait: (lease: KeptLease, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { signal: callerSignal = new AbortController().signal } = options;
  let lease = await client.keepLease(ttlSeconds, options);
  for (;;) {
    try {
      return await wait(lease, createLeaseSignal(lease, options));
    } catch (error) {
      await lease.revoke().catch(() => {
        // The server is unreachable: the key disappears when the lease expires.
      });
      if (callerSignal.aborted || !(error instanceof RosterError) || error.code !== 'LeaseNotFound') throw error;
    }
    lease = await retryTransient(callerSignal, () => client.keepLease(ttlSeconds, options));
  }
}

/** Returns a signal that fires when the lease is lost or the caller aborts. */
export function createLeaseSignal(lease: KeptLease, options: CallOptions | undefined): AbortSignal {
  return combineWithLostSignal(lease.lost, options?.signal);
}

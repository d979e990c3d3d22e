/**
 * A queue of waiting clients, each with a key `<prefix><lease id in hex>`; the oldest key is first. Locks and elections
 * use it with the layout of etcd's own `concurrency` package, so that Go clients, `etcdctl lock` and `etcdctl elect`
 * wait in the same queue.
 */
import { RosterError, rosterError } from '../../core/errors.ts';
import { EventType, type KeyValue, SortOrder, SortTarget } from '../../core/wire/messages.ts';
import type { CallOptions, EtcdClient, KeptLease } from '../kv/api.ts';
import { lostOr } from '../kv/checked-signal.ts';
import { prefixRange } from '../kv/key.ts';
import { absent, get, pairAt, put } from '../kv/txn.ts';
import { reasonOf, untilAnswered } from '../kv/until-answered.ts';

/** A place in the queue. */
export interface Place {
  readonly key: string;
  /** The create revision of the key. It grows from holder to holder and can serve as a fencing token. */
  readonly revision: number;
}

/** The key of the client with `lease` in the queue under `prefix`. */
export function placeKey(prefix: string, lease: KeptLease): string {
  return `${prefix}${lease.id.toString(16)}`;
}

/** Takes a place, or finds the one that this lease already has. Retries until there is a response or `signal` fires. */
export async function takePlace(
  client: EtcdClient,
  prefix: string,
  lease: KeptLease,
  value: Uint8Array,
  signal: AbortSignal,
): Promise<Place> {
  const key = placeKey(prefix, lease);
  // The key shows whether an earlier attempt succeeded, so it is safe to try again.
  const response = await untilAnswered(signal, () =>
    client.txn({ compare: [absent(key)], success: [put(key, value, lease.id)], failure: [get(key)] }, { signal }),
  );
  const revision = response.succeeded ? response.header!.revision : pairAt(response, 0)!.create_revision;
  return { key, revision };
}

/**
 * Resolves when `place` is first. Watches only the place right before it, so that a long queue wakes one client at a
 * time. Rejects with LeaseNotFound if the place no longer exists, and with the reason of `signal`.
 */
export async function untilFirst(client: EtcdClient, prefix: string, place: Place, signal: AbortSignal): Promise<void> {
  for (;;) {
    const { kvs, header } = await untilAnswered(signal, () =>
      client.range(
        {
          ...prefixRange(prefix),
          limit: 1,
          max_create_revision: place.revision - 1,
          sort_order: SortOrder.values.DESCEND,
          sort_target: SortTarget.values.CREATE,
        },
        { signal },
      ),
    );
    const before = kvs[0];
    if (before === undefined) break;
    await untilDeleted(client, Buffer.from(before.key, 'latin1'), header!.revision + 1, signal);
  }
  const own = await untilAnswered(signal, () => client.get(place.key, { signal }));
  if (own?.create_revision !== place.revision) throw rosterError('LeaseNotFound');
}

/** The first place under `prefix`, if any, at the revision of the response. */
export async function firstInLine(
  client: EtcdClient,
  prefix: string,
  options?: CallOptions,
): Promise<{ first: KeyValue | undefined; revision: number }> {
  const order = { sort_order: SortOrder.values.ASCEND, sort_target: SortTarget.values.CREATE };
  const { kvs, header } = await client.range({ ...prefixRange(prefix), limit: 1, ...order }, options);
  return { first: kvs[0], revision: header!.revision };
}

/** Resolves when `key` has been deleted at `fromRevision` or later, or when that revision is compacted. */
export async function untilDeleted(
  client: EtcdClient,
  key: string | Uint8Array,
  fromRevision: number,
  signal: AbortSignal,
): Promise<void> {
  for await (const item of client.watch(key, { start_revision: fromRevision, signal })) {
    if (item.kind === 'compacted') return;
    if (item.kind === 'events' && item.events.some(({ type }) => type === EventType.values.DELETE)) return;
  }
  throw reasonOf(signal);
}

/**
 * Runs `wait` on a lease of its own, for something that is not held yet. If the lease is lost during the wait, because
 * the store was away for too long, begins again with another one.
 */
export async function waitOnLease<T>(
  client: EtcdClient,
  ttlSeconds: number,
  options: CallOptions,
  wait: (lease: KeptLease, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { signal: own = new AbortController().signal } = options;
  let lease = await client.keepLease(ttlSeconds, options);
  for (;;) {
    try {
      return await wait(lease, whileKept(lease, options));
    } catch (error) {
      await lease.revoke().catch(() => {
        // The server is unreachable: the key disappears when the lease expires.
      });
      if (own.aborted || !(error instanceof RosterError) || error.code !== 'LeaseNotFound') throw error;
    }
    lease = await untilAnswered(own, () => client.keepLease(ttlSeconds, options));
  }
}

/** Fires when the lease is lost or the caller aborts. */
export function whileKept(lease: KeptLease, options: CallOptions | undefined): AbortSignal {
  return lostOr(lease.lost, options?.signal);
}

/**
 * Leader election. The client with the oldest key under `<name>/` is the leader, and the key holds its proclaimed
 * value. Compatible with `etcdctl elect`, etcd's Go `concurrency` package and the v3election service.
 */
import { rosterError } from '../../core/errors.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import type { AnyClient, CallOptions, CallTarget, EtcdClient } from '../kv/api.ts';
import {
  CALL_OPTION_NAMES,
  checkCallback,
  checkCallOptionNames,
  checkSignal,
  createOptionNameCheck,
} from '../kv/call-options.ts';
import { combineWithLostSignal } from '../kv/checked-signal.ts';
import { encodeValue } from '../kv/key.ts';
import { retryTransient, toAbortError } from '../kv/retry-transient.ts';
import { created, put } from '../kv/txn.ts';
import { toEtcdClient, toRecipeName } from './any-client.ts';
import { joinQueue, readQueueHead, waitOnLease, waitUntilFirst } from './wait-queue.ts';

/** Options for `campaign` and `lead`. */
export interface CampaignOptions extends CallOptions {
  /** The next candidate takes over after this many seconds without a lease renewal. Default 10. */
  ttlSeconds?: number;
}

/** A handle held by the elected leader. */
export interface Leadership {
  /** The leader's key under `<name>/`, which holds its proclaimed value. */
  readonly key: string;
  /** Fencing token that increases with each new leader. */
  readonly revision: number;
  /** Fires when leadership is lost. */
  readonly lost: AbortSignal;
  /** Changes the value that observers see. Rejects with LeaseNotFound if this client is no longer the leader. */
  proclaim(value: string | Uint8Array, options?: CallOptions): Promise<void>;
  /** Gives up leadership. The next candidate takes over immediately. */
  resign(options?: CallOptions): Promise<void>;
}

export const CAMPAIGN_TTL_SECONDS = 10;

const checkCampaignOptions = createOptionNameCheck<CampaignOptions & CallTarget>({
  ttlSeconds: 'call',
  ...CALL_OPTION_NAMES,
});

/**
 * Waits until this client is elected. If `signal` aborts, withdraws the candidacy and rejects with the abort reason. A
 * candidate that loses its place because the store was unreachable for longer than `ttlSeconds` rejoins at the back of
 * the queue.
 */
export async function campaign(
  anyClient: AnyClient,
  name: string,
  value: string | Uint8Array,
  options: CampaignOptions = {},
): Promise<Leadership> {
  const client = toEtcdClient(anyClient);
  const prefix = `${toRecipeName(name)}/`;
  checkCampaignOptions('campaign', options);
  return waitOnLease(client, options.ttlSeconds ?? CAMPAIGN_TTL_SECONDS, options, async (lease, signal) => {
    const { key, revision } = await joinQueue(client, prefix, lease, encodeValue(value), signal);
    await waitUntilFirst(client, prefix, { key, revision }, signal);
    return {
      key,
      revision,
      lost: lease.lost,
      proclaim: async (next, call) => {
        checkCallOptionNames('proclaim', call);
        const updateIfLeader = { compare: [created(key, revision)], success: [put(key, encodeValue(next), lease.id)] };
        if (!(await client.txn(updateIfLeader, call)).succeeded) throw rosterError('LeaseNotFound');
      },
      resign: (call) => lease.revoke(call),
    };
  });
}

/**
 * Runs `work` whenever this client is the leader. The signal passed to `work` fires when leadership is lost. The client
 * then campaigns again, so `work` can run more than once. Settles with the outcome of `work` if it finishes while the
 * client is still the leader. Rejects with the abort reason if `signal` aborts.
 */
export async function lead<T>(
  client: AnyClient,
  name: string,
  value: string | Uint8Array,
  work: (leadership: Leadership, signal: AbortSignal) => Promise<T>,
  options: CampaignOptions = {},
): Promise<T> {
  checkCallback(work);
  const { signal: callerSignal = new AbortController().signal } = options;
  let leadership = await campaign(client, name, value, options);
  for (;;) {
    const { lost } = leadership;
    try {
      const result = await work(leadership, combineWithLostSignal(lost, options.signal));
      if (!lost.aborted) return result;
    } catch (error) {
      if (!lost.aborted) throw error;
    } finally {
      await leadership.resign().catch(() => {
        // The server is unreachable. Leadership ends when the lease expires.
      });
    }
    if (callerSignal.aborted) throw toAbortError(callerSignal);
    leadership = await retryTransient(callerSignal, () => campaign(client, name, value, options));
  }
}

/** Returns the current leader's key-value pair, if any. */
export async function leaderOf(client: AnyClient, name: string, options?: CallOptions): Promise<KeyValue | undefined> {
  checkCallOptionNames('leaderOf', options);
  return (await readQueueHead(toEtcdClient(client), `${toRecipeName(name)}/`, options)).first;
}

/**
 * Yields the current leader's key-value pair, then every change of leader or value, in order. Yields `undefined` while
 * there is no leader. Stops when `signal` aborts.
 */
export async function* observe(
  anyClient: AnyClient,
  name: string,
  signal: AbortSignal,
): AsyncGenerator<KeyValue | undefined, void, void> {
  const client = toEtcdClient(anyClient);
  const prefix = `${toRecipeName(name)}/`;
  checkSignal(signal);
  let lastYielded: { modRevision: number } | undefined;
  while (!signal.aborted) {
    const { first: leader, revision } = await retryTransient(signal, () => readQueueHead(client, prefix, { signal }));
    const modRevision = leader?.mod_revision ?? 0;
    if (lastYielded?.modRevision !== modRevision) {
      lastYielded = { modRevision };
      yield leader;
    }
    if (leader === undefined) {
      await waitForCandidate(client, prefix, revision + 1, signal);
      continue;
    }
    const key = Buffer.from(leader.key, 'latin1');
    for await (const item of client.watch(key, { start_revision: revision + 1, signal })) {
      if (item.kind === 'compacted') break;
      if (item.kind !== 'events') continue;
      const { type, kv } = item.events.at(-1)!;
      if (type === EventType.values.DELETE) break;
      lastYielded = { modRevision: kv!.mod_revision };
      yield kv;
    }
  }
}

async function waitForCandidate(
  client: EtcdClient,
  prefix: string,
  fromRevision: number,
  signal: AbortSignal,
): Promise<void> {
  for await (const item of client.watch(prefix, { prefix: true, start_revision: fromRevision, signal })) {
    if (item.kind === 'compacted') return;
    if (item.kind === 'events' && item.events.some(({ type }) => type === EventType.values.PUT)) return;
  }
}

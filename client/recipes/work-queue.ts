/**
 * A queue whose items remain until they are completed. A worker claims an item by writing a key attached to its lease.
 * If the worker dies, the claim expires and another worker gets the item. Lower priority numbers come first, and items
 * of equal priority are served in insertion order.
 *
 * Keys: `<name>/items/<priority>/<position>` and `<name>/claims/<priority>/<position>`.
 */
import { randomBytes } from 'node:crypto';
import { GrpcStatus, otherError, RosterError, rosterError } from '../../core/errors.ts';
import { asBuffer, byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import type { AnyClient, CallOptions, CallTarget, EtcdClient, KeptLease, WatchEvent } from '../kv/api.ts';
import { CALL_OPTION_NAMES, checkCallOptionNames, createOptionNameCheck } from '../kv/call-options.ts';
import { prefixRange } from '../kv/key.ts';
import { retryTransient, toAbortError } from '../kv/retry-transient.ts';
import { absent, created, del, get, getKeyValueAt, put, unchanged } from '../kv/txn.ts';
import { toEtcdClient, toRecipeName } from './any-client.ts';
import { appendItem } from './queue.ts';
import { createLeaseSignal } from './wait-queue.ts';

/** Options for the `WorkQueue` constructor. */
export interface WorkQueueOptions {
  /** A worker's items become available to other workers after this many seconds without a lease renewal. Default 10. */
  ttlSeconds?: number;
}

/** An item that this worker has claimed. */
export interface Job {
  /** The ID that `WorkQueue.put` returned for the item. */
  readonly id: string;
  /** The payload, decoded as UTF-8. */
  readonly value: string;
  /** The payload exactly as stored. */
  readonly bytes: Uint8Array;
  /** Fires when the claim is lost, before another worker can get the item. Stop processing at that point. */
  readonly lost: AbortSignal;
  /**
   * Marks the item as done and removes it. Only one worker can complete an item. Rejects with LeaseNotFound for any
   * other worker, or if the claim has been lost.
   */
  done(options?: CallOptions): Promise<void>;
  /** Returns the item to the queue for any worker to claim. */
  release(options?: CallOptions): Promise<void>;
}

export const CLAIM_TTL_SECONDS = 10;
export const PRIORITY_MAX = 999;
const PRIORITY_DEFAULT = 500;
const PRIORITY_DIGITS = 3;
/** Maximum number of unclaimed items that a worker tries before rereading the queue. */
const CANDIDATES_MAX = 16;
/** Size of the random token that distinguishes one worker's claims from each other. */
const TOKEN_BYTES = 8;

const checkQueueOptions = createOptionNameCheck<WorkQueueOptions>({ ttlSeconds: 'call' });
const checkPutOptions = createOptionNameCheck<CallTarget & { priority?: number }>({
  priority: 'data',
  ...CALL_OPTION_NAMES,
});

/** A priority queue whose items remain stored until a worker marks them as done, even if workers crash. */
export class WorkQueue implements AsyncDisposable {
  readonly #client: EtcdClient;
  readonly #name: string;
  readonly #itemsPrefix: string;
  readonly #claimsPrefix: string;
  readonly #ttlSeconds: number;
  readonly #closing = new AbortController();
  #lease: Promise<KeptLease> | undefined;

  /** Stores the items under `<name>/items/` and the workers' claims under `<name>/claims/`. */
  constructor(client: AnyClient, name: string, options: WorkQueueOptions = {}) {
    this.#client = toEtcdClient(client);
    this.#name = toRecipeName(name);
    checkQueueOptions('WorkQueue', options);
    this.#itemsPrefix = `${name}/items/`;
    this.#claimsPrefix = `${name}/claims/`;
    this.#ttlSeconds = options.ttlSeconds ?? CLAIM_TTL_SECONDS;
  }

  /** Resolves with the item's ID once it is enqueued. `priority` ranges from 0 (highest) to 999 and defaults to 500. */
  async put(value: string | Uint8Array, options: CallOptions & { priority?: number } = {}): Promise<string> {
    checkPutOptions('put', options);
    const { priority = PRIORITY_DEFAULT, ...call } = options;
    if (!Number.isInteger(priority) || priority < 0 || priority > PRIORITY_MAX) {
      throw otherError(GrpcStatus.INVALID_ARGUMENT, `priority must be an integer from 0 to 999, not ${priority}`);
    }
    const prefix = `${this.#itemsPrefix}${String(priority).padStart(PRIORITY_DIGITS, '0')}/`;
    return (await appendItem(this.#client, prefix, value, call)).slice(this.#itemsPrefix.length);
  }

  /** Waits for an unclaimed item and claims it. Rejects if `signal` aborts (with its reason) or the queue is closed. */
  async take(callerOptions: CallOptions = {}): Promise<Job> {
    checkCallOptionNames('take', callerOptions);
    const { signal: own, ...call } = callerOptions;
    const signal = AbortSignal.any([this.#closing.signal, ...(own ? [own] : [])]);
    const options = { ...call, signal };
    for (;;) {
      if (signal.aborted) throw toAbortError(signal);
      const lease = await retryTransient(signal, () => this.#ensureLease(options));
      const { unclaimed, revision } = await retryTransient(signal, () => this.#listUnclaimed(options));
      if (unclaimed.length === 0) await this.#waitForItem(revision + 1, signal);
      for (
        let next = 0;
        unclaimed.length > 0 && !lease.lost.aborted;
        next = Math.floor(Math.random() * unclaimed.length)
      ) {
        const [item] = unclaimed.splice(next, 1);
        const job = await this.#claim(item!, lease, signal);
        if (job !== undefined) return job;
        // Another worker won the race. The same workers would compete for the next item too, so pick one at random.
      }
    }
  }

  /** The number of items, including those being worked on. */
  async size(options?: CallOptions): Promise<number> {
    checkCallOptionNames('size', options);
    return (await this.#client.range({ ...prefixRange(this.#itemsPrefix), count_only: true }, options)).count;
  }

  /** Stops taking items and releases all of this worker's unfinished claims. */
  async close(): Promise<void> {
    this.#closing.abort(otherError(GrpcStatus.CANCELLED, 'the queue is closed'));
    const lease = this.#lease;
    this.#lease = undefined;
    await (await lease)?.revoke();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Returns the lease for this worker's claims, granting a new one if needed. */
  async #ensureLease(options: CallOptions): Promise<KeptLease> {
    for (;;) {
      const current = this.#lease;
      const lease = await current?.catch(() => undefined);
      if (lease !== undefined && !lease.lost.aborted) return lease;
      // Another call may have requested a lease in the meantime, and may be aborted before it is granted.
      if (this.#lease !== current) continue;
      const granted = this.#client.keepLease(this.#ttlSeconds, options);
      this.#lease = granted;
      return granted;
    }
  }

  async #listUnclaimed(options: CallOptions): Promise<{ unclaimed: KeyValue[]; revision: number }> {
    const claims = await this.#client.getPrefix(this.#claimsPrefix, options);
    const taken = new Set(claims.kvs.map((kv) => this.#parseItemId(kv)));
    const { kvs } = await this.#client.range(
      { ...prefixRange(this.#itemsPrefix), limit: taken.size + CANDIDATES_MAX },
      options,
    );
    return { unclaimed: kvs.filter((kv) => !taken.has(this.#parseItemId(kv))), revision: claims.revision };
  }

  async #claim(item: KeyValue, lease: KeptLease, signal: AbortSignal): Promise<Job | undefined> {
    const id = this.#parseItemId(item);
    const claim = `${this.#claimsPrefix}${id}`;
    const token = randomBytes(TOKEN_BYTES);
    const attempt = {
      compare: [unchanged(`${this.#itemsPrefix}${id}`, item.mod_revision), absent(claim)],
      success: [put(claim, token, lease.id)],
      failure: [get(claim)],
    };
    try {
      const response = await retryTransient(signal, () => this.#client.txn(attempt, { signal }));
      if (response.succeeded) return this.#createJob(item, response.header!.revision, lease);
      // An earlier attempt may have succeeded even though its response was lost.
      const existingClaim = getKeyValueAt(response, 0);
      const isOwn = existingClaim !== undefined && token.equals(existingClaim.value);
      return isOwn ? this.#createJob(item, existingClaim.create_revision, lease) : undefined;
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'LeaseNotFound') throw error;
      this.#lease = undefined;
      return undefined;
    }
  }

  #createJob(item: KeyValue, claimRevision: number, lease: KeptLease): Job {
    const id = this.#parseItemId(item);
    const [key, claim] = [`${this.#itemsPrefix}${id}`, `${this.#claimsPrefix}${id}`];
    const compare = [created(claim, claimRevision)];
    return {
      id,
      value: asBuffer(item.value).toString('utf8'),
      bytes: item.value,
      lost: AbortSignal.any([lease.lost, this.#closing.signal]),
      done: async (options) => {
        checkCallOptionNames('done', options);
        const signal = createLeaseSignal(lease, options);
        const success = [del(key), del(claim)];
        const response = await retryTransient(signal, () =>
          this.#client.txn({ compare, success, failure: [get(key)] }, { ...options, signal }),
        );
        // While the claim is valid, no other worker can remove the item, so an earlier attempt must have removed it.
        const wasDone = getKeyValueAt(response, 0) === undefined && !lease.lost.aborted;
        if (!response.succeeded && !wasDone) throw rosterError('LeaseNotFound');
      },
      release: async (options) => {
        checkCallOptionNames('release', options);
        await this.#client.txn({ compare, success: [del(claim)] }, options);
      },
    };
  }

  /** Resolves when an item is enqueued or released at or after `fromRevision`. */
  async #waitForItem(fromRevision: number, signal: AbortSignal): Promise<void> {
    const watch = this.#client.watch(`${this.#name}/`, { prefix: true, start_revision: fromRevision, signal });
    for await (const item of watch) {
      if (item.kind === 'compacted' || (item.kind === 'events' && this.#makesItemAvailable(item.events))) return;
    }
    throw toAbortError(signal);
  }

  #makesItemAvailable(events: readonly WatchEvent[]): boolean {
    const isDeletion = ({ type }: WatchEvent) => type === EventType.values.DELETE;
    const isItem = ({ kv }: WatchEvent) => byteStringToUtf8(kv.key).startsWith(this.#itemsPrefix);
    // Completing a job also deletes a claim, but deletes the item along with it.
    return (
      events.some((event) => isItem(event) !== isDeletion(event)) &&
      !events.some((event) => isItem(event) && isDeletion(event))
    );
  }

  #parseItemId({ key }: KeyValue): string {
    const text = byteStringToUtf8(key);
    return text.slice(text.startsWith(this.#itemsPrefix) ? this.#itemsPrefix.length : this.#claimsPrefix.length);
  }
}

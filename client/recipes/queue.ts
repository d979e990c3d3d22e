/**
 * A FIFO queue. Items are keys under `<name>/` that sort in insertion order, and each is taken by exactly one consumer.
 * If one item is acknowledged before another is enqueued, they are dequeued in that order.
 */
import { randomBytes } from 'node:crypto';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import type { AnyClient, CallOptions, EtcdClient } from '../kv/api.ts';
import { checkCallOptionNames } from '../kv/call-options.ts';
import { encodeValue, prefixRange } from '../kv/key.ts';
import { retryTransient, runWithDeadline, toAbortError } from '../kv/retry-transient.ts';
import { absent, del, put, unchanged } from '../kv/txn.ts';
import { toEtcdClient, toRecipeName } from './any-client.ts';

/** Width of the zero-padded revision in a key, enough for 2^63. */
const REVISION_DIGITS = 20;
/** Random bytes that distinguish items enqueued at the same revision. */
const RANDOM_SUFFIX_BYTES = 8;
/** Maximum number of items that a consumer tries per read, in case other consumers take the first ones. */
const CANDIDATES_MAX = 16;

/** A FIFO queue that delivers each item at most once. To survive consumer crashes, use a `WorkQueue`. */
export class Queue {
  readonly #client: EtcdClient;
  readonly #prefix: string;

  /** Stores the items under `<name>/`. */
  constructor(client: AnyClient, name: string) {
    this.#client = toEtcdClient(client);
    this.#prefix = `${toRecipeName(name)}/`;
  }

  /** Enqueues an item exactly once, even across reconnects, and resolves with its key. */
  async put(value: string | Uint8Array, options?: CallOptions): Promise<string> {
    checkCallOptionNames('put', options);
    return appendItem(this.#client, this.#prefix, value, options);
  }

  /**
   * Waits for the first item and removes it. Rejects with the abort reason if `signal` aborts. Rejects with UNAVAILABLE
   * if the response is lost, in which case the item may have been removed without being delivered.
   */
  async take(options: CallOptions = {}): Promise<KeyValue> {
    checkCallOptionNames('take', options);
    const signal = options.signal ?? new AbortController().signal;
    for (;;) {
      const read = () => this.#client.range({ ...prefixRange(this.#prefix), limit: CANDIDATES_MAX }, options);
      const { kvs, header } = await retryTransient(signal, read);
      for (const item of kvs) if (await this.#claim(item, options)) return item;
      if (kvs.length === 0) await this.#waitForPut(header!.revision + 1, signal);
    }
  }

  /** The number of items in the queue. */
  async size(options?: CallOptions): Promise<number> {
    checkCallOptionNames('size', options);
    return (await this.#client.range({ ...prefixRange(this.#prefix), count_only: true }, options)).count;
  }

  async #claim({ key, mod_revision }: KeyValue, options: CallOptions): Promise<boolean> {
    const bytes = Buffer.from(key, 'latin1');
    return (await this.#client.txn({ compare: [unchanged(bytes, mod_revision)], success: [del(bytes)] }, options))
      .succeeded;
  }

  async #waitForPut(fromRevision: number, signal: AbortSignal): Promise<void> {
    for await (const item of this.#client.watch(this.#prefix, { prefix: true, start_revision: fromRevision, signal })) {
      if (item.kind === 'compacted') return;
      if (item.kind === 'events' && item.events.some(({ type }) => type === EventType.values.PUT)) return;
    }
    throw toAbortError(signal);
  }
}

/**
 * Enqueues an item after all previously acknowledged items under `prefix`, and resolves with its key. The item is
 * written exactly once, even across reconnects, unless the response is lost and the item is consumed before the retry,
 * in which case it is enqueued again.
 */
export async function appendItem(
  client: EtcdClient,
  prefix: string,
  value: string | Uint8Array,
  options: CallOptions = {},
): Promise<string> {
  return runWithDeadline(options, async (signal) => {
    const read = () => client.range({ ...prefixRange(prefix), limit: 1, keys_only: true }, { signal });
    const { header } = await retryTransient(signal, read);
    const sequence = String(header!.revision).padStart(REVISION_DIGITS, '0');
    const key = `${prefix}${sequence}-${randomBytes(RANDOM_SUFFIX_BYTES).toString('hex')}`;
    // No other client uses this key, so if it exists, an earlier attempt succeeded and its response was lost.
    await retryTransient(signal, () =>
      client.txn({ compare: [absent(key)], success: [put(key, encodeValue(value))] }, { signal }),
    );
    return key;
  });
}

/** Consul's KV store on top of etcd v3. Runs transactions and releases the locks of invalidated sessions. */

import type { Client } from '../../../../client/etcd/client.ts';
import type { DelegatedCall } from '../../../../client/kv/api.ts';
import { absent, del, get, getKeyValueAt, put, unchanged } from '../../../../client/kv/txn.ts';
import { RosterError } from '../../../../core/errors.ts';
import { byteStringToUtf8 } from '../../../../core/util/bytes.ts';
import type { RequestOp } from '../../../../core/wire/messages.ts';
import { Backoff, sleep } from '../../../../lib/async/wait.ts';
import { RequestError } from '../../../request-error.ts';
import { packOps } from '../access/transactions.ts';
import { buildCommit } from './commit.ts';
import { type KeyListing, listDirectory } from './directory.ts';
import { type ConsulKvEntry, delayKey, encodeKeyState, lockKey, parseKeyState, stateKey } from './entry.ts';
import type { InvalidRecordHandler } from './invalid-records.ts';
import { type ConsulKvOperation, type ConsulKvResult, evaluate, type OperationFailure } from './operations.ts';
import { type ConsulKvSnapshot, joinEntries, readSnapshot } from './snapshot.ts';

/** Maximum attempts for a transaction that conflicts with concurrent writes. */
const ATTEMPTS_MAX = 50;

export interface TxnOutcome {
  readonly results: readonly ConsulKvResult[];
  /** If non-empty, nothing was written. */
  readonly failures: readonly OperationFailure[];
  /** The store revision that the results reflect. */
  readonly revision: number;
}

export class ConsulKvStore {
  readonly #client: Client;
  readonly #onDamaged: InvalidRecordHandler;

  constructor(client: Client, onDamaged: InvalidRecordHandler) {
    this.#client = client;
    this.#onDamaged = onDamaged;
  }

  /** Runs the operations atomically. `options` apply to the write. */
  async run(operations: readonly ConsulKvOperation[], options?: DelegatedCall): Promise<TxnOutcome> {
    const backoff = new Backoff(1, 100);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (attempt > 0) await sleep(backoff.next());
      const snapshot = await readSnapshot(this.#client, operations, this.#onDamaged);
      if (snapshot === undefined) throw tooManyOperationsError();
      const abandoned = snapshot.findAbandonedLocks();
      if (abandoned.length > 0) {
        for (const key of abandoned) await this.releaseLock(key);
        continue;
      }
      if (await this.#clearUnleasedDelays(operations, snapshot)) continue;
      const { draft, results, failures } = evaluate(operations, snapshot);
      const { compare, writes } = buildCommit(draft, snapshot);
      if (failures.length > 0 || writes.length === 0) return { results, failures, revision: snapshot.revision };
      const success = packOps(writes, compare.length);
      if (success === undefined) throw tooManyOperationsError();
      try {
        const { succeeded, header } = await this.#client.txn({ compare: [...compare], success }, options);
        if (succeeded) return { results, failures, revision: header!.revision };
      } catch (error) {
        // A session expired after the keys were read, so retry.
        if (!(error instanceof RosterError) || error.code !== 'LeaseNotFound') throw error;
      }
    }
    throw new RequestError(500, 'too many concurrent changes to the same keys; try again');
  }

  async read(key: string): Promise<{ entry: ConsulKvEntry | undefined; revision: number }> {
    const { header, responses } = await this.#client.txn({ success: [get(key), get(stateKey(key))] });
    const [values, states] = responses.map(({ response_range: range }) => range?.kvs ?? []);
    return { entry: joinEntries(values!, states!, this.#onDamaged)[0]?.[1], revision: header!.revision };
  }

  /** Returns all entries under the prefix, sorted by key. */
  async list(prefix: string): Promise<{ entries: [key: string, ConsulKvEntry][]; revision: number }> {
    const { kvs, revision } = await this.#client.getPrefix(prefix);
    const states = kvs.length === 0 ? [] : (await this.#client.getPrefix(stateKey(prefix), { revision })).kvs;
    return { entries: joinEntries(kvs, states, this.#onDamaged), revision };
  }

  /** Returns the key names under the prefix. With a separator, returns only one level. */
  async listNames(prefix: string, separator: string): Promise<KeyListing> {
    if (separator !== '') return listDirectory(this.#client, prefix, separator);
    const { kvs, revision } = await this.#client.getPrefix(prefix, { keysOnly: true });
    return { names: kvs.map(({ key }) => byteStringToUtf8(key)), revision };
  }

  /**
   * Releases the lock of an invalidated session: unlocks or deletes the key and applies the session's lock delay. Does
   * nothing if the lock is still held or another agent has already released it. With `node`, releases only locks whose
   * session belongs to that node.
   */
  async releaseLock(key: string, node?: string): Promise<void> {
    const found = await this.#client.txn({ success: [get(key), get(stateKey(key)), get(lockKey(key))] });
    const [value, state, lock] = [0, 1, 2].map((at) => getKeyValueAt(found, at));
    const { held, ...rest } = parseKeyState(state, this.#onDamaged);
    if (held === undefined || lock !== undefined || (node !== undefined && node !== held.node)) return;
    const isKept = value !== undefined && !held.deletes;
    const text = isKept ? encodeKeyState(rest) : undefined;
    const lease = held.delaySeconds > 0 ? (await this.#client.leaseGrant(held.delaySeconds)).ID : undefined;
    const { succeeded } = await this.#client.txn({
      compare: [
        unchanged(stateKey(key), state!.mod_revision),
        unchanged(key, value?.mod_revision ?? 0),
        absent(lockKey(key)),
      ],
      success: [
        ...(value === undefined ? [] : [isKept ? touch(key) : del(key)]),
        text === undefined ? del(stateKey(key)) : put(stateKey(key), Buffer.from(text)),
        ...(lease === undefined ? [] : [put(delayKey(key), undefined, lease)]),
      ],
    });
    if (!succeeded && lease !== undefined) await this.#client.leaseRevoke(lease);
  }

  /** Clears lock-delay keys without a lease, which would never expire. Returns whether any were cleared. */
  async #clearUnleasedDelays(operations: readonly ConsulKvOperation[], snapshot: ConsulKvSnapshot): Promise<boolean> {
    let hasCleared = false;
    for (const { verb, key } of operations) {
      const { delay } = snapshot.getRecords(key);
      if (verb !== 'lock' || delay?.lease !== 0n) continue;
      this.#onDamaged(delay, 'the lock-delay key is not attached to a lease');
      await this.#client.txn({
        compare: [unchanged(delayKey(key), delay.mod_revision)],
        success: [del(delayKey(key))],
      });
      hasCleared = true;
    }
    return hasCleared;
  }
}

function tooManyOperationsError(): RequestError {
  return new RequestError(413, 'Transaction contains too many operations for the store');
}

/** Bumps a key's revision without changing its value. */
function touch(key: string): RequestOp {
  return put(key, undefined, 0n, { ignore_value: true });
}

/**
 * Writes changes in compare-and-swap transactions, so a key that was modified after the plan was made is never
 * overwritten. Counts written and skipped keys.
 */
import type { Client, RequestOp } from '../../client/index.ts';
import { del, get, put, unchanged } from '../../client/kv/txn.ts';
import { RosterError } from '../../core/errors.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import { BATCH_BYTES, Batches, OP_BYTES, type Sized } from './batches.ts';
import type { Change } from './changes.ts';

/** Maximum number of skipped keys to report by name. */
const NAMED_MAX = 10;

/** Each change affects a different key, so transactions can run in any order. */
const TRANSACTIONS_AT_ONCE = 4;

type Item = Sized & { change: Change };

export type Steps = AsyncIterable<Written> | Iterable<Written>;

interface Written {
  changes: readonly Change[];
}

export class ChangeWriter {
  written = 0;
  transactions = 0;
  /** Number of keys skipped because another client modified them. */
  overtaken = 0;
  /** The first few conflicting keys. */
  readonly overtakenKeys: ByteString[] = [];
  /** Number of keys skipped because their lease no longer exists. */
  leaseEnded = 0;
  readonly #client: Client;
  readonly #call: { signal: AbortSignal };
  readonly #changesMax: number;
  readonly #alongside: ((change: Change) => RequestOp) | undefined;
  readonly #batches: Batches<Item>;
  #whole = false;

  /** `extraOp` returns an additional operation to run in the same transaction as a change. */
  constructor(
    client: Client,
    call: { signal: AbortSignal },
    opsMax: number,
    alongside?: (change: Change) => RequestOp,
    transactionsAtOnce: number = TRANSACTIONS_AT_ONCE,
  ) {
    this.#client = client;
    this.#call = call;
    this.#alongside = alongside;
    this.#changesMax = alongside === undefined ? opsMax : Math.floor(opsMax / 2);
    this.#batches = new Batches(this.#changesMax, transactionsAtOnce, (batch) => this.#send(batch));
  }

  /** Whether the changes are written all-or-nothing. */
  get whole(): boolean {
    return this.#whole;
  }

  /**
   * Switches to a single all-or-nothing transaction. `changes` must be the complete set of changes to write. Returns
   * false if they exceed the operation or size limit.
   */
  joinAll(changes: readonly Change[]): boolean {
    const bytes = changes.reduce((sum, change) => sum + this.#bytesOf(change), 0);
    this.#whole = changes.length <= this.#changesMax && bytes <= BATCH_BYTES;
    return this.#whole;
  }

  async write(changes: readonly Change[]): Promise<void> {
    const items = changes.map((change) => {
      return { key: change.key, change, bytes: this.#bytesOf(change), reason: change.after?.reason };
    });
    // Group by reason, because only changes with the same reason can share a transaction.
    await this.#batches.add(items.sort(({ reason: a = '' }, { reason: b = '' }) => (a < b ? -1 : a > b ? 1 : 0)));
  }

  #bytesOf({ key, after }: Change): number {
    // The key occurs three times: in the compare, in the write, and in the read if the compare fails.
    const times = this.#alongside === undefined ? 3 : 5;
    return times * (key.length + OP_BYTES) + (after?.value.length ?? 0);
  }

  /** Flushes all pending changes. Must be called after the last write. */
  async finish(): Promise<void> {
    await this.#batches.flush();
  }

  /** Rejects if the store would reject any of the changes. Writes nothing. */
  async validate(steps: Steps): Promise<void> {
    const batches = new Batches<Item>(this.#changesMax, TRANSACTIONS_AT_ONCE, async (batch) => {
      // The store validates both branches, but the failure branch never runs when there are no comparisons.
      const failure = batch.flatMap(({ change }) => [toOperation(change), ...this.#along(change)]);
      await this.#client.txn({ failure }, this.#call);
    });
    for await (const { changes } of steps)
      await batches.add(changes.map((change) => ({ key: change.key, change, bytes: this.#bytesOf(change) })));
    await batches.flush();
  }

  async #send(batch: readonly Item[]): Promise<void> {
    let changes = batch.map(({ change }) => change);
    while (changes.length > 0) {
      const overtaken = await this.#attempt(changes);
      if (overtaken === undefined) {
        changes = await this.#withLease(changes);
        continue;
      }
      if (overtaken.size === 0) return;
      this.overtaken += overtaken.size;
      this.overtakenKeys.push(...[...overtaken].slice(0, NAMED_MAX - this.overtakenKeys.length));
      if (this.#whole) return;
      changes = changes.filter(({ key }) => !overtaken.has(key));
    }
  }

  /** Returns the conflicting keys (empty if the write succeeded), or undefined if a lease no longer exists. */
  async #attempt(changes: readonly Change[]): Promise<Set<ByteString> | undefined> {
    const request = {
      compare: changes.map(({ key, before }) => unchanged({ key }, before?.mod_revision ?? 0)),
      success: changes.flatMap((change) => [toOperation(change), ...this.#along(change)]),
      failure: changes.map(({ key }) => get({ key }, { keys_only: true })),
    };
    try {
      const reason = changes[0]?.after?.reason;
      const call = reason === undefined ? this.#call : { ...this.#call, reason };
      const { succeeded, responses } = await this.#client.txn(request, call);
      if (succeeded) {
        this.written += changes.length;
        this.transactions++;
        return new Set();
      }
      return new Set(
        changes.flatMap(({ key, before }, i) => {
          const now = responses[i]?.response_range?.kvs[0]?.mod_revision ?? 0;
          return now === (before?.mod_revision ?? 0) ? [] : [key];
        }),
      );
    } catch (error) {
      if (error instanceof RosterError && error.code === 'LeaseNotFound') return undefined;
      throw error;
    }
  }

  #along(change: Change): RequestOp[] {
    return this.#alongside === undefined ? [] : [this.#alongside(change)];
  }

  async #withLease(changes: readonly Change[]): Promise<Change[]> {
    const live = new Set((await this.#client.leases(this.#call)).leases.map(({ ID }) => ID));
    const left = changes.filter(({ after }) => !after?.lease || live.has(after.lease));
    this.leaseEnded += changes.length - left.length;
    return left;
  }
}

function toOperation({ key, before, after }: Change): RequestOp {
  if (after === undefined) return del({ key });
  const keepsLease = after.lease === undefined && before !== undefined;
  return put({ key }, after.value, after.lease, { ignore_lease: keepsLease });
}

/**
 * Writes changes in compare-and-swap transactions, so a key that was modified after the plan was made is never
 * overwritten. Counts written and skipped keys.
 */
import type { Client, RequestOp } from '../../client/index.ts';
import { del, get, put, unchanged } from '../../client/kv/txn.ts';
import { RosterError } from '../../core/errors.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import { BATCH_BYTES_MAX, type BatchItem, OP_OVERHEAD_BYTES } from '../../model/transfer/batches.ts';
import { Batcher } from './batches.ts';
import type { KeyEdit } from './changes.ts';

/** Maximum number of skipped keys to report by name. */
const REPORTED_KEYS_MAX = 10;

/** Each change affects a different key, so transactions can run in any order. */
const TRANSACTION_CONCURRENCY = 4;

type ChangeBatchItem = BatchItem & { change: KeyEdit };

export type WriteSteps = AsyncIterable<WriteStep> | Iterable<WriteStep>;

interface WriteStep {
  changes: readonly KeyEdit[];
}

export class ChangeWriter {
  writtenCount = 0;
  transactionCount = 0;
  /** Number of keys skipped because another client modified them. */
  conflictCount = 0;
  /** The first few conflicting keys. */
  readonly conflictingKeys: ByteString[] = [];
  /** Number of keys skipped because their lease no longer exists. */
  expiredLeaseKeyCount = 0;
  readonly #client: Client;
  readonly #callOptions: { signal: AbortSignal };
  readonly #changesMax: number;
  readonly #extraOp: ((change: KeyEdit) => RequestOp) | undefined;
  readonly #batcher: Batcher<ChangeBatchItem>;
  #atomic = false;

  /** `extraOp` returns an additional operation to run in the same transaction as a change. */
  constructor(
    client: Client,
    call: { signal: AbortSignal },
    opsMax: number,
    extraOp?: (change: KeyEdit) => RequestOp,
    concurrency: number = TRANSACTION_CONCURRENCY,
  ) {
    this.#client = client;
    this.#callOptions = call;
    this.#extraOp = extraOp;
    this.#changesMax = extraOp === undefined ? opsMax : Math.floor(opsMax / 2);
    this.#batcher = new Batcher(this.#changesMax, concurrency, (batch) => this.#send(batch));
  }

  /** Whether the changes are written all-or-nothing. */
  get isAtomic(): boolean {
    return this.#atomic;
  }

  /**
   * Switches to a single all-or-nothing transaction. `changes` must be the complete set of changes to write. Returns
   * false if they exceed the operation or size limit.
   */
  tryMakeAtomic(changes: readonly KeyEdit[]): boolean {
    const bytes = changes.reduce((sum, change) => sum + this.#estimateBytes(change), 0);
    this.#atomic = changes.length <= this.#changesMax && bytes <= BATCH_BYTES_MAX;
    return this.#atomic;
  }

  async write(changes: readonly KeyEdit[]): Promise<void> {
    const items = changes.map((change) => {
      return { key: change.key, change, bytes: this.#estimateBytes(change), reason: change.after?.reason };
    });
    // Group by reason, because only changes with the same reason can share a transaction.
    await this.#batcher.add(items.sort(({ reason: a = '' }, { reason: b = '' }) => (a < b ? -1 : a > b ? 1 : 0)));
  }

  #estimateBytes({ key, after }: KeyEdit): number {
    // The key occurs three times: in the compare, in the write, and in the read if the compare fails.
    const times = this.#extraOp === undefined ? 3 : 5;
    return times * (key.length + OP_OVERHEAD_BYTES) + (after?.value.length ?? 0);
  }

  /** Flushes all pending changes. Must be called after the last write. */
  async finish(): Promise<void> {
    await this.#batcher.flush();
  }

  /** Rejects if the store would reject any of the changes. Writes nothing. */
  async validate(steps: WriteSteps): Promise<void> {
    const batches = new Batcher<ChangeBatchItem>(this.#changesMax, TRANSACTION_CONCURRENCY, async (batch) => {
      // The store validates both branches, but the failure branch never runs when there are no comparisons.
      const failure = batch.flatMap(({ change }) => [toOperation(change), ...this.#buildExtraOps(change)]);
      await this.#client.txn({ failure }, this.#callOptions);
    });
    for await (const { changes } of steps)
      await batches.add(changes.map((change) => ({ key: change.key, change, bytes: this.#estimateBytes(change) })));
    await batches.flush();
  }

  async #send(batch: readonly ChangeBatchItem[]): Promise<void> {
    let changes = batch.map(({ change }) => change);
    while (changes.length > 0) {
      const conflicts = await this.#tryWrite(changes);
      if (conflicts === undefined) {
        changes = await this.#dropExpiredLeases(changes);
        continue;
      }
      if (conflicts.size === 0) return;
      this.conflictCount += conflicts.size;
      this.conflictingKeys.push(...[...conflicts].slice(0, REPORTED_KEYS_MAX - this.conflictingKeys.length));
      if (this.#atomic) return;
      changes = changes.filter(({ key }) => !conflicts.has(key));
    }
  }

  /** Returns the conflicting keys (empty if the write succeeded), or undefined if a lease no longer exists. */
  async #tryWrite(changes: readonly KeyEdit[]): Promise<Set<ByteString> | undefined> {
    const request = {
      compare: changes.map(({ key, before }) => unchanged({ key }, before?.mod_revision ?? 0)),
      success: changes.flatMap((change) => [toOperation(change), ...this.#buildExtraOps(change)]),
      failure: changes.map(({ key }) => get({ key }, { keys_only: true })),
    };
    try {
      const reason = changes[0]?.after?.reason;
      const call = reason === undefined ? this.#callOptions : { ...this.#callOptions, reason };
      const { succeeded, responses } = await this.#client.txn(request, call);
      if (succeeded) {
        this.writtenCount += changes.length;
        this.transactionCount++;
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

  #buildExtraOps(change: KeyEdit): RequestOp[] {
    return this.#extraOp === undefined ? [] : [this.#extraOp(change)];
  }

  async #dropExpiredLeases(changes: readonly KeyEdit[]): Promise<KeyEdit[]> {
    const live = new Set((await this.#client.leases(this.#callOptions)).leases.map(({ ID }) => ID));
    const remaining = changes.filter(({ after }) => !after?.lease || live.has(after.lease));
    this.expiredLeaseKeyCount += changes.length - remaining.length;
    return remaining;
  }
}

function toOperation({ key, before, after }: KeyEdit): RequestOp {
  if (after === undefined) return del({ key });
  const keepsLease = after.lease === undefined && before !== undefined;
  return put({ key }, after.value, after.lease, { ignore_lease: keepsLease });
}

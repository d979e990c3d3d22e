/** Splits reads and writes into transactions that fit within the store's limits. */
import type { KeyValue, RequestOp } from '../../core/wire/messages.ts';
import type { CallOptions, EtcdClient } from './api.ts';
import { get, getKeyValueAt } from './txn.ts';

/** etcd allows 128 operations per transaction, and nested transactions share their parent's budget. */
const BATCH_OPS_MAX = 100;
/** Well below etcd's default request limit of 1.5 MiB. */
const BATCH_BYTES_MAX = 512 * 1024;

export type TxnClient = Pick<EtcdClient, 'txn'>;

/** An oversized item gets its own batch. */
export function* splitIntoBatches<T>(
  items: readonly T[],
  itemsMax: number,
  measureSize: (item: T) => number,
): Generator<T[]> {
  let batch: T[] = [];
  let bytes = 0;
  for (const item of items) {
    const size = measureSize(item);
    if (batch.length === itemsMax || (batch.length > 0 && bytes + size > BATCH_BYTES_MAX)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(item);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}

export async function readInBatches(
  client: TxnClient,
  keys: readonly string[],
  options: CallOptions,
): Promise<(KeyValue | undefined)[]> {
  const found: (KeyValue | undefined)[] = [];
  for (const batch of splitIntoBatches(keys, BATCH_OPS_MAX, ({ length }) => length)) {
    const response = await client.txn({ success: batch.map((key) => get(key)) }, options);
    found.push(...batch.map((_, index) => getKeyValueAt(response, index)));
  }
  return found;
}

/** Resolves with the revision of the last operation. */
export async function commitInBatches(
  client: TxnClient,
  operations: readonly RequestOp[],
  options: CallOptions,
): Promise<number> {
  let revision = 0;
  for (const success of splitIntoBatches(operations, BATCH_OPS_MAX, (op) => op.request_put?.value.length ?? 0)) {
    const { header } = await client.txn({ success }, options);
    revision = header?.revision ?? 0;
  }
  return revision;
}
